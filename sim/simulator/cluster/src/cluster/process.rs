//! One type for all kinds of processes in a cluster.

use std::sync::Arc;

use seedlog::broker::{Broker, BrokerSetup};
use seedlog::client::{AdminSetup, Consumer, ConsumerSetup, Producer, ProducerSetup};
use seedlog::controller::{Controller, ControllerSetup};
use seedlog::machine::{Effect, Effects, Input, Machine, Survived};
use seedlog::op::Outcome;
use seedlog::record::Compression;
use seedlog::time::{Instant, Now};
use seedlog_invariants::codecs::CODECS;
use seedlog_world::Node;

use crate::app::{Application, Begin, HostSetup, HostedApp};
use crate::cluster::compression::{Compressing, compress, decompress};
use crate::cluster::fuzz::Operator;

/// The state machine of a process. The variants are boxed to keep the process table small.
pub enum Process {
    Broker(Box<Broker>),
    Controller(Box<Controller>),
    Producer(Box<Producer>),
    Consumer(Box<Consumer>),
    Admin(Box<Operator>),
    /// An application, or the store that applications use.
    App(Box<dyn HostedApp>),
}

/// A derived method would be compiled in each crate that forks a run.
impl Clone for Process {
    #[inline(never)]
    fn clone(&self) -> Self {
        match self {
            Process::Broker(broker) => Process::Broker(broker.clone()),
            Process::Controller(controller) => Process::Controller(controller.clone()),
            Process::Producer(producer) => Process::Producer(producer.clone()),
            Process::Consumer(consumer) => Process::Consumer(consumer.clone()),
            Process::Admin(admin) => Process::Admin(admin.clone()),
            Process::App(application) => Process::App(application.clone()),
        }
    }
}

/// The configuration of a process.
#[derive(Clone, Debug)]
pub enum Setup {
    Broker(Arc<BrokerSetup>),
    Controller(Arc<ControllerSetup>),
    Producer(Arc<ProducerSetup>),
    Consumer(Arc<ConsumerSetup>),
    Admin(Arc<AdminSetup>),
    App(Arc<HostSetup>),
    /// An application that keeps a journal for conformance checks.
    WatchedApp(Arc<HostSetup>),
    /// A client outside the simulation. The driver of the world relays its messages.
    External,
}

impl Setup {
    /// Returns a server's static settings that topics use as defaults, or `None` for a client.
    #[must_use]
    pub fn static_settings(&self) -> Option<&seedlog::config::ExtraSettings> {
        match self {
            Setup::Broker(setup) => Some(&setup.broker.others),
            Setup::Controller(setup) => Some(&setup.controller.others),
            Setup::Producer(_)
            | Setup::Consumer(_)
            | Setup::Admin(_)
            | Setup::App(_)
            | Setup::WatchedApp(_)
            | Setup::External => None,
        }
    }
}

/// The state machine of [`Setup::External`], which only completes the call that shuts it down.
#[derive(Clone)]
struct External;

impl Machine for External {
    fn step(&mut self, _now: Now, input: Input, out: &mut Effects) {
        if let Input::Call { call, .. } = input {
            out.push(Effect::Return { call, outcome: Outcome::Done });
        }
    }

    fn deadline(&self) -> Option<Instant> {
        None
    }
}

impl Application for External {}

impl Machine for Process {
    fn step(&mut self, now: Now, input: Input, out: &mut Effects) {
        match self {
            Process::Broker(machine) => machine.step(now, input, out),
            Process::Controller(machine) => machine.step(now, input, out),
            Process::Producer(machine) => {
                machine.step(now, input, out);
                compress(machine.setup().config.compression_type.into(), out);
            }
            Process::Consumer(machine) => machine.step(now, decompress(input), out),
            Process::Admin(machine) => machine.step(now, input, out),
            Process::App(machine) => machine.step(now, decompress(input), out),
        }
    }

    fn deadline(&self) -> Option<Instant> {
        match self {
            Process::Broker(machine) => machine.deadline(),
            Process::Controller(machine) => machine.deadline(),
            Process::Producer(machine) => machine.deadline(),
            Process::Consumer(machine) => machine.deadline(),
            Process::Admin(machine) => machine.deadline(),
            Process::App(machine) => machine.deadline(),
        }
    }

    fn listens(&self) -> bool {
        match self {
            Process::Broker(machine) => machine.listens(),
            Process::Controller(machine) => machine.listens(),
            Process::Producer(machine) => machine.listens(),
            Process::Consumer(machine) => machine.listens(),
            Process::Admin(machine) => machine.listens(),
            Process::App(machine) => machine.listens(),
        }
    }
}

impl Node for Process {
    type Config = Setup;

    fn start(
        setup: &Setup,
        seed: [u8; 32],
        now: Now,
        disk_state: Survived,
        out: &mut Effects,
    ) -> Self {
        match setup {
            Setup::Broker(setup) => {
                let broker = Broker::start(setup, seed, now, disk_state, out);
                Process::Broker(Box::new(broker.with_codecs(CODECS)))
            }
            Setup::Controller(setup) => {
                Process::Controller(Box::new(Controller::start(setup, seed, now, disk_state, out)))
            }
            Setup::Producer(setup) => {
                Process::Producer(Box::new(Producer::start(setup, seed, now, out)))
            }
            Setup::Consumer(setup) => {
                Process::Consumer(Box::new(Consumer::start(setup, seed, now, out)))
            }
            Setup::Admin(setup) => Process::Admin(Box::new(Operator::start(setup, seed, now, out))),
            Setup::External => Process::App(Box::new(External)),
            Setup::App(host) | Setup::WatchedApp(host) => {
                let begin = Begin { seed, now, survived: disk_state };
                let mut app = host.table.kind.start(host, begin, out);
                if matches!(setup, Setup::WatchedApp(_)) {
                    app.keep_journal();
                }
                let compression = host.table.producer.compression_type.into();
                if compression == Compression::None {
                    return Process::App(app);
                }
                Process::App(Box::new(Compressing { app, compression }))
            }
        }
    }

    fn check(&self) {
        match self {
            Process::Broker(machine) => machine.check(),
            Process::Controller(machine) => machine.check(),
            Process::Producer(machine) => machine.check(),
            Process::Consumer(machine) => machine.check(),
            Process::Admin(machine) => machine.check(),
            Process::App(machine) => machine.check(),
        }
    }
}

impl Process {
    #[must_use]
    pub fn broker(&self) -> Option<&Broker> {
        if let Process::Broker(broker) = self { Some(broker) } else { None }
    }

    #[must_use]
    pub fn controller(&self) -> Option<&Controller> {
        if let Process::Controller(controller) = self { Some(controller) } else { None }
    }
}
