//! D9: a client sends the requests that its calls and its received responses allow and require, and
//! reports the results to its application.
//!
//! Each submodule keeps a small model that observes only the client's inputs and effects. Calls to
//! the clients inside an application are not observable. Those clients are checked by their
//! requests alone, and the application is checked by its journal.

/// Reports a D9 violation unless `$holds` is true. The message is prefixed with the name of the
/// process.
macro_rules! must {
    ($turn:expr, $holds:expr, $($words:tt)+) => {
        rule!($turn.court, JustClient, $holds, $($words)+)
    };
}

mod admin;
mod application;
mod consumer;
mod coordinators;
mod engine;
mod leaders;
mod links;
mod producer;
mod store;
mod trial;
mod turn;

use std::collections::BTreeMap;

use seedlog::client::SPACE;
use seedlog::config::{ConsumerConfig, ProducerConfig};
use seedlog::event::Event;
use seedlog::ids::ConnId;
use seedlog::machine::{Effect, Input, Machine as _};
use seedlog::time::Instant;
use seedlog_sim_cluster::app::AppTable;
use seedlog_sim_cluster::cluster::Process;
use seedlog_sim_cluster::cluster::stray::{self, Operator};
use seedlog_sim_cluster::scenario::script::{Role, Who};

use self::admin::Admin;
use self::application::Application;
use self::consumer::Consumer;
use self::coordinators::Coordinators;
use self::engine::Engine;
use self::leaders::Leaders;
use self::links::Links;
use self::producer::Producer;
use self::store::Tokens;
use self::trial::Memories;
use self::turn::{Deed, Kind, Settings, Turn};
use super::calls::Calls;
use super::court::{Court, Step};

/// The clients of one process.
#[derive(Clone, Default)]
pub struct Clients {
    /// The clients, by the id space of their connections.
    spaces: BTreeMap<u8, Client>,
    application: Application,
    engine: Engine,
    tokens: Tokens,
    memories: Memories,
}

#[derive(Clone, Default)]
struct Client {
    known: Known,
    producer: Producer,
    /// Set only if the consumer is the only client in its process.
    consumer: Option<Consumer>,
    admin: Admin,
}

/// The state that clients of all kinds keep.
#[derive(Clone, Default)]
struct Known {
    links: Links,
    leaders: Leaders,
    coordinators: Coordinators,
}

/// One step of a process with clients.
struct Scene<'a> {
    step: &'a Step<'a>,
    role: Role,
    app: Option<&'a AppTable>,
    producer: &'a ProducerConfig,
    consumer: &'a ConsumerConfig,
    wake: Instant,
}

impl Scene<'_> {
    fn kind(&self, space: u8) -> Kind {
        match (self.role, space) {
            (Role::Producer | Role::Feed, _) | (Role::App, 16..) => Kind::Producer,
            (Role::Consumer, _) | (Role::App, 2 | 3) => Kind::Consumer,
            (Role::App, 4) => Kind::Store,
            (_other, _) => Kind::Admin,
        }
    }

    fn turn<'t, 'c>(&'t self, space: u8, court: &'t mut Court<'c>) -> Turn<'t, 'c> {
        let (kind, step) = (self.kind(space), self.step);
        let settings = Settings::of(kind, self.producer, self.consumer, step.scenario, self.app);
        Turn { court, step, now: step.now.mono, wake: self.wake, kind, role: self.role, settings }
    }
}

impl Clients {
    pub fn step(
        &mut self,
        step: &Step<'_>,
        (who, machine): (Who, &Process),
        calls: &Calls,
        court: &mut Court<'_>,
    ) {
        if who.role == Role::Store {
            return self.tokens.step(step, court);
        }
        let scenario = step.scenario;
        let app = (who.role == Role::App).then(|| scenario.cast(who)).flatten();
        let app = app.map(|(app, _)| &**app);
        let scene = Scene {
            step,
            role: who.role,
            app,
            producer: app.map_or(&scenario.producer, |app| &app.producer),
            consumer: app.map_or(&scenario.consumer, |app| &app.consumer),
            wake: machine.deadline().unwrap_or(Instant::FAR),
        };
        if let Process::Consumer(consumer) = machine {
            let model = &mut self.spaces.entry(SPACE).or_default().consumer;
            model.get_or_insert_with(|| Consumer::new(consumer.setup()));
        }
        self.follow(&scene, calls, court);
        if let (Some(app), Process::App(hosted)) = (app, machine)
            && let Some(journal) = hosted.journal()
        {
            self.engine.step(app, journal, &mut scene.turn(SPACE, court));
        }
        self.try_copy((&scene, calls), machine, court);
    }

    /// Checks each client against its model.
    fn follow(&mut self, scene: &Scene<'_>, calls: &Calls, court: &mut Court<'_>) {
        let step = scene.step;
        self.take(scene, court);
        let (first, rest) = step.effects.split_at(self.timeouts(step));
        first.iter().for_each(|effect| self.effect(effect, scene, calls, court));
        if scene.role == Role::Consumer {
            self.dispatch(SPACE, Deed::Woken, scene, court);
        }
        rest.iter().for_each(|effect| self.effect(effect, scene, calls, court));
        for (space, client) in &mut self.spaces {
            client.settled(&mut scene.turn(*space, court));
        }
    }

    /// Returns how many timed-out connections a wake-up closes before it does anything else.
    fn timeouts(&self, step: &Step<'_>) -> usize {
        let (Input::Wake, Some(client)) = (step.input, self.spaces.get(&SPACE)) else { return 0 };
        let is_overdue = |conn: ConnId| client.known.links.is_overdue(conn, step.now.mono);
        let effects = step.effects.iter();
        effects.take_while(|it| matches!(it, Effect::Close { conn } if is_overdue(*conn))).count()
    }

    fn take(&mut self, scene: &Scene<'_>, court: &mut Court<'_>) {
        let input = scene.step.input;
        if let Input::Response { conn, correlation, response } = input {
            if scene.app.is_some() {
                self.memories.take(response);
            }
            let flight = self.links(*conn).and_then(|links| links.answered(*conn, *correlation));
            if let Some(flight) = flight {
                self.dispatch(conn.space(), Deed::Answered(&flight, response), scene, court);
            }
        } else if let Input::Opened { conn } = input {
            self.links(*conn).into_iter().for_each(|links| links.opened(*conn));
        } else if let Input::Closed { conn } = input {
            self.closed(*conn, scene, court);
        } else if let (Input::Call { call, op }, None) = (input, scene.app)
            && !Operator::is_of_stray(op)
        {
            self.dispatch(SPACE, Deed::Called(*call, op), scene, court);
        }
    }

    fn effect(&mut self, effect: &Effect, scene: &Scene<'_>, calls: &Calls, court: &mut Court<'_>) {
        let now = scene.step.now.mono;
        if let Effect::Send { conn, correlation, request } = effect {
            let turn = &mut scene.turn(conn.space(), court);
            let links = self.links(*conn);
            let flight = links.and_then(|links| links.sent((*conn, *correlation), request, turn));
            if let Some(flight) = flight {
                self.dispatch(conn.space(), Deed::Sent(&flight), scene, court);
            }
        } else if let Effect::Connect { conn, to } = effect {
            // Fuzzing clients belong to the simulator and break the rules on purpose.
            if scene.role == Role::Admin && conn.space() == stray::SPACE {
                return;
            }
            // An application has one producer at a time.
            if scene.kind(conn.space()) == Kind::Producer {
                let is_old = |it: u8| it != conn.space() && scene.kind(it) == Kind::Producer;
                for (_, old) in self.spaces.extract_if(.., |it, _| is_old(*it)) {
                    let is_shut = old.known.links.is_shut();
                    rule!(court, JustClient, is_shut, "kept a connection of its previous producer");
                }
            }
            self.spaces.entry(conn.space()).or_default().known.links.dials(*conn, to, now);
        } else if let Effect::Close { conn } = effect {
            let turn = &mut scene.turn(conn.space(), court);
            self.links(*conn).into_iter().for_each(|links| links.hangs_up(*conn, turn));
            self.closed(*conn, scene, court);
        } else if let Effect::Return { call, outcome } = effect {
            match (calls.get(*call), scene.app) {
                (Some(call), None) => {
                    self.dispatch(SPACE, Deed::Returned(call, outcome), scene, court)
                }
                (Some(_), Some(_)) => {
                    let is_shut = self.spaces.values().all(|it| it.known.links.is_shut());
                    rule!(court, JustClient, is_shut, "kept a connection after it was closed");
                }
                (None, _) => {}
            }
        } else if let Effect::Note(Event::Application(note)) = effect {
            self.application.noted(note, court);
        }
    }

    fn links(&mut self, conn: ConnId) -> Option<&mut Links> {
        self.spaces.get_mut(&conn.space()).map(|client| &mut client.known.links)
    }

    fn closed(&mut self, conn: ConnId, scene: &Scene<'_>, court: &mut Court<'_>) {
        let Some(flights) = self.links(conn).and_then(|links| links.closed(conn)) else { return };
        self.dispatch(conn.space(), Deed::Disconnected, scene, court);
        for flight in &flights {
            self.dispatch(conn.space(), Deed::Unanswered(flight), scene, court);
        }
    }

    fn dispatch(&mut self, space: u8, deed: Deed<'_>, scene: &Scene<'_>, court: &mut Court<'_>) {
        let (client, turn) = (self.spaces.entry(space).or_default(), &mut scene.turn(space, court));
        client.take(deed, turn);
        if let Some(app) = scene.app {
            self.application.take(deed, app, &client.known.leaders, turn);
        }
        // The admin client has the first id space. It requests epochs from the leaders that the
        // producer uses.
        let changelog = scene.app.and_then(|app| app.changelog.as_ref());
        let mut all = self.spaces.iter_mut();
        if let (Some(changelog), Deed::Answered(..), Some((&SPACE, admin))) =
            (changelog, deed, all.next())
        {
            for (_, producer) in all.filter(|(space, _)| scene.kind(**space) == Kind::Producer) {
                admin.known.leaders.overhears(&producer.known.leaders, changelog);
            }
        }
    }
}

impl Client {
    fn take(&mut self, deed: Deed<'_>, turn: &mut Turn<'_, '_>) {
        let known = &mut self.known;
        known.links.take(deed, turn);
        match (turn.kind, &mut self.consumer) {
            (_, Some(consumer)) => consumer.take(deed, &known.links, turn),
            (Kind::Producer, _) => {
                known.leaders.take(deed, turn);
                known.coordinators.take(deed, turn);
                self.producer.take(deed, known, turn);
            }
            (Kind::Admin, _) if turn.shows_calls() => self.admin.take(deed, turn),
            (Kind::Consumer | Kind::Admin, _) => known.leaders.take(deed, turn),
            (Kind::Store, _) => {}
        }
    }

    /// Checks, at the end of a step, that the client has a wake-up scheduled for its remaining
    /// work.
    fn settled(&mut self, turn: &mut Turn<'_, '_>) {
        let known = &self.known;
        known.links.settled(turn);
        known.leaders.settled(&known.links, turn);
        match turn.kind {
            Kind::Producer if turn.shows_calls() => self.producer.settled(known, turn),
            Kind::Consumer => {
                self.consumer.iter_mut().for_each(|it| it.settled(&known.links, turn))
            }
            Kind::Admin if turn.shows_calls() => self.admin.settled(turn),
            Kind::Producer | Kind::Admin | Kind::Store => {}
        }
    }
}
