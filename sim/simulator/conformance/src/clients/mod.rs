//! Conformance check D9: a client sends the requests that its calls and its received responses
//! allow and require, and reports the results to its application.
//!
//! Each submodule keeps a small model that observes only the client's inputs and effects. Calls to
//! the clients inside an application are not observable. Those clients are checked by their
//! requests alone, and the application is checked by its journal.

/// Reports a D9 violation unless `$holds` is true. The message is prefixed with the name of the
/// process.
macro_rules! must {
    ($ctx:expr, $holds:expr, $($text:tt)+) => {
        rule!($ctx.cx, JustClient, $holds, $($text)+)
    };
}

mod admin;
mod application;
mod consumer;
mod context;
mod coordinators;
mod engine;
mod leaders;
mod links;
mod probe;
mod producer;
mod store;

use std::collections::BTreeMap;

use seedlog::client::SPACE;
use seedlog::config::{ConsumerConfig, ProducerConfig};
use seedlog::event::Event;
use seedlog::ids::ConnId;
use seedlog::machine::{Effect, Input, Machine as _};
use seedlog::time::Instant;
use seedlog_cluster::app::AppTable;
use seedlog_cluster::cluster::Process;
use seedlog_cluster::cluster::fuzz::{self, Operator};
use seedlog_cluster::scenario::script::{ProcessName, Role};

use self::admin::Admin;
use self::application::Application;
use self::consumer::Consumer;
use self::context::{ClientContext, ClientEvent, Kind, Settings};
use self::coordinators::Coordinators;
use self::engine::Engine;
use self::leaders::Leaders;
use self::links::Links;
use self::probe::ResponseCache;
use self::producer::Producer;
use self::store::Tokens;
use super::calls::Calls;
use super::context::{CheckContext, Step};

/// The clients of one process.
#[derive(Clone, Default)]
pub struct Clients {
    /// The clients, by the id space of their connections.
    spaces: BTreeMap<u8, Client>,
    application: Application,
    engine: Engine,
    tokens: Tokens,
    response_cache: ResponseCache,
}

#[derive(Clone, Default)]
struct Client {
    known: ClusterState,
    producer: Producer,
    /// Set only if the consumer is the only client in its process.
    consumer: Option<Consumer>,
    admin: Admin,
}

/// The state that clients of all kinds keep.
#[derive(Clone, Default)]
struct ClusterState {
    links: Links,
    leaders: Leaders,
    coordinators: Coordinators,
}

/// One step of a process with clients.
struct ClientStep<'a> {
    step: &'a Step<'a>,
    role: Role,
    app: Option<&'a AppTable>,
    producer: &'a ProducerConfig,
    consumer: &'a ConsumerConfig,
    wake: Instant,
}

impl ClientStep<'_> {
    fn kind(&self, space: u8) -> Kind {
        match (self.role, space) {
            (Role::Producer | Role::Feed, _) | (Role::App, 16..) => Kind::Producer,
            (Role::Consumer, _) | (Role::App, 2 | 3) => Kind::Consumer,
            (Role::App, 4) => Kind::Store,
            (_other, _) => Kind::Admin,
        }
    }

    fn context<'t, 'c>(&'t self, space: u8, cx: &'t mut CheckContext<'c>) -> ClientContext<'t, 'c> {
        let kind = self.kind(space);
        let step = self.step;
        let settings = Settings::of(kind, self.producer, self.consumer, step.scenario, self.app);
        ClientContext {
            cx,
            step,
            now: step.now.mono,
            wake: self.wake,
            kind,
            role: self.role,
            settings,
        }
    }
}

impl Clients {
    pub fn step(
        &mut self,
        step: &Step<'_>,
        name: ProcessName,
        machine: &Process,
        calls: &Calls,
        cx: &mut CheckContext<'_>,
    ) {
        if name.role == Role::Store {
            return self.tokens.step(step, cx);
        }
        let scenario = step.scenario;
        let app = (name.role == Role::App).then(|| scenario.cast(name)).flatten();
        let app = app.map(|(app, _)| &**app);
        let at = ClientStep {
            step,
            role: name.role,
            app,
            producer: app.map_or(&scenario.producer, |app| &app.producer),
            consumer: app.map_or(&scenario.consumer, |app| &app.consumer),
            wake: machine.deadline().unwrap_or(Instant::FAR),
        };
        if let Process::Consumer(consumer) = machine {
            let model = &mut self.spaces.entry(SPACE).or_default().consumer;
            model.get_or_insert_with(|| Consumer::new(consumer.setup()));
        }
        self.follow(&at, calls, cx);
        if let (Some(app), Process::App(hosted)) = (app, machine)
            && let Some(journal) = hosted.journal()
        {
            self.engine.step(app, journal, &mut at.context(SPACE, cx));
        }
        self.probe_clone(&at, calls, machine, cx);
    }

    /// Checks each client against its model.
    fn follow(&mut self, at: &ClientStep<'_>, calls: &Calls, cx: &mut CheckContext<'_>) {
        let step = at.step;
        self.take(at, cx);
        let (first, rest) = step.effects.split_at(self.timeouts(step));
        first.iter().for_each(|effect| self.effect(effect, at, calls, cx));
        if at.role == Role::Consumer {
            self.dispatch(SPACE, ClientEvent::Woken, at, cx);
        }
        rest.iter().for_each(|effect| self.effect(effect, at, calls, cx));
        for (space, client) in &mut self.spaces {
            client.settled(&mut at.context(*space, cx));
        }
    }

    /// Returns how many timed-out connections a wake-up closes before it does anything else.
    fn timeouts(&self, step: &Step<'_>) -> usize {
        let (Input::Wake, Some(client)) = (step.input, self.spaces.get(&SPACE)) else { return 0 };
        let is_overdue = |conn: ConnId| client.known.links.is_overdue(conn, step.now.mono);
        let effects = step.effects.iter();
        effects.take_while(|it| matches!(it, Effect::Close { conn } if is_overdue(*conn))).count()
    }

    fn take(&mut self, at: &ClientStep<'_>, cx: &mut CheckContext<'_>) {
        let input = at.step.input;
        if let Input::Response { conn, correlation, response } = input {
            if at.app.is_some() {
                self.response_cache.take(response);
            }
            let flight = self.links(*conn).and_then(|links| links.complete(*conn, *correlation));
            if let Some(flight) = flight {
                self.dispatch(conn.space(), ClientEvent::Response(&flight, response), at, cx);
            }
        } else if let Input::Opened { conn } = input {
            if let Some(links) = self.links(*conn) {
                links.opened(*conn);
            }
        } else if let Input::Closed { conn } = input {
            self.closed(*conn, at, cx);
        } else if let (Input::Call { call, op }, None) = (input, at.app)
            && !Operator::is_of_stray(op)
        {
            self.dispatch(SPACE, ClientEvent::Called(*call, op), at, cx);
        }
    }

    fn effect(
        &mut self,
        effect: &Effect,
        at: &ClientStep<'_>,
        calls: &Calls,
        cx: &mut CheckContext<'_>,
    ) {
        let now = at.step.now.mono;
        if let Effect::Send { conn, correlation, request } = effect {
            let ctx = &mut at.context(conn.space(), cx);
            let links = self.links(*conn);
            let flight = links.and_then(|links| links.sent(*conn, *correlation, request, ctx));
            if let Some(flight) = flight {
                self.dispatch(conn.space(), ClientEvent::Sent(&flight), at, cx);
            }
        } else if let Effect::Connect { conn, to } = effect {
            // Fuzzing clients belong to the simulator and break the rules on purpose.
            if at.role == Role::Admin && conn.space() == fuzz::SPACE {
                return;
            }
            // An application has one producer at a time.
            if at.kind(conn.space()) == Kind::Producer {
                let is_old = |it: u8| it != conn.space() && at.kind(it) == Kind::Producer;
                for (_, old) in self.spaces.extract_if(.., |it, _| is_old(*it)) {
                    let is_closed = old.known.links.is_closed();
                    rule!(cx, JustClient, is_closed, "kept a connection of its previous producer");
                }
            }
            self.spaces.entry(conn.space()).or_default().known.links.on_connect(*conn, to, now);
        } else if let Effect::Close { conn } = effect {
            let ctx = &mut at.context(conn.space(), cx);
            if let Some(links) = self.links(*conn) {
                links.check_close(*conn, ctx);
            }
            self.closed(*conn, at, cx);
        } else if let Effect::Return { call, outcome } = effect {
            match (calls.get(*call), at.app) {
                (Some(call), None) => {
                    self.dispatch(SPACE, ClientEvent::Returned(call, outcome), at, cx)
                }
                (Some(_), Some(_)) => {
                    let is_closed = self.spaces.values().all(|it| it.known.links.is_closed());
                    rule!(cx, JustClient, is_closed, "kept a connection after it was closed");
                }
                (None, _) => {}
            }
        } else if let Effect::Note(Event::Application(note)) = effect {
            self.application.noted(note, cx);
        }
    }

    fn links(&mut self, conn: ConnId) -> Option<&mut Links> {
        self.spaces.get_mut(&conn.space()).map(|client| &mut client.known.links)
    }

    fn closed(&mut self, conn: ConnId, at: &ClientStep<'_>, cx: &mut CheckContext<'_>) {
        let Some(flights) = self.links(conn).and_then(|links| links.closed(conn)) else { return };
        self.dispatch(conn.space(), ClientEvent::Disconnected, at, cx);
        for flight in &flights {
            self.dispatch(conn.space(), ClientEvent::NoResponse(flight), at, cx);
        }
    }

    fn dispatch(
        &mut self,
        space: u8,
        event: ClientEvent<'_>,
        at: &ClientStep<'_>,
        cx: &mut CheckContext<'_>,
    ) {
        let client = self.spaces.entry(space).or_default();
        let ctx = &mut at.context(space, cx);
        client.take(event, ctx);
        if let Some(app) = at.app {
            self.application.take(event, app, &client.known.leaders, ctx);
        }
        // The admin client has the first id space. It requests epochs from the leaders that the
        // producer uses.
        let changelog = at.app.and_then(|app| app.changelog.as_ref());
        let mut all = self.spaces.iter_mut();
        if let (Some(changelog), ClientEvent::Response(..), Some((&SPACE, admin))) =
            (changelog, event, all.next())
        {
            for (_, producer) in all.filter(|(space, _)| at.kind(**space) == Kind::Producer) {
                admin.known.leaders.share_leaders(&producer.known.leaders, changelog);
            }
        }
    }
}

impl Client {
    fn take(&mut self, event: ClientEvent<'_>, ctx: &mut ClientContext<'_, '_>) {
        let known = &mut self.known;
        known.links.take(event, ctx);
        match (ctx.kind, &mut self.consumer) {
            (_, Some(consumer)) => consumer.take(event, &known.links, ctx),
            (Kind::Producer, _) => {
                known.leaders.take(event, ctx);
                known.coordinators.take(event, ctx);
                self.producer.take(event, known, ctx);
            }
            (Kind::Admin, _) if ctx.shows_calls() => self.admin.take(event, ctx),
            (Kind::Consumer | Kind::Admin, _) => known.leaders.take(event, ctx),
            (Kind::Store, _) => {}
        }
    }

    /// Checks, at the end of a step, that the client has a wake-up scheduled for its remaining
    /// work.
    fn settled(&mut self, ctx: &mut ClientContext<'_, '_>) {
        let known = &self.known;
        known.links.settled(ctx);
        known.leaders.settled(&known.links, ctx);
        match ctx.kind {
            Kind::Producer if ctx.shows_calls() => self.producer.settled(known, ctx),
            Kind::Consumer => {
                if let Some(consumer) = &mut self.consumer {
                    consumer.settled(&known.links, ctx);
                }
            }
            Kind::Admin if ctx.shows_calls() => self.admin.settled(ctx),
            Kind::Producer | Kind::Admin | Kind::Store => {}
        }
    }
}
