//! The machine of a recorded server, over what that was given.

use std::fs::File;
use std::io::{BufReader, Read};
use std::path::Path;

use seedlog::broker::Broker;
use seedlog::controller::Controller;
use seedlog::machine::{Effect, Effects, Input, Machine};
use seedlog::time::Now;

use crate::codecs::CODECS;
use crate::did::Did;
use crate::file::{Entry, Reader, Setup, Start, Step};
use crate::form::{Result, Unreadable};

/// A server that runs again. Boxed, as they are large.
enum Server {
    Broker(Box<Broker>),
    Controller(Box<Controller>),
}

impl Server {
    fn start(start: Start, now: Now, out: &mut Effects) -> Server {
        let Start { setup, seed, survived, .. } = start;
        match &setup {
            Setup::Broker(setup) => {
                let broker = Broker::start(setup, seed, now, survived, out);
                Server::Broker(Box::new(broker.with_codecs(CODECS)))
            }
            Setup::Controller(setup) => {
                let controller = Controller::start(setup, seed, now, survived, out);
                Server::Controller(Box::new(controller))
            }
        }
    }

    /// Takes one input, and checks itself as in the simulator.
    fn step(&mut self, now: Now, input: Input, out: &mut Effects) {
        match self {
            Server::Broker(broker) => {
                broker.step(now, input, out);
                broker.check();
            }
            Server::Controller(controller) => {
                controller.step(now, input, out);
                controller.check();
            }
        }
    }
}

/// Goes through a recording: from start to start of the server, and from step to step.
pub struct Replay<R> {
    reader: Reader<R>,
    next: Option<Box<Start>>,
    /// Made anew by the first step after a start.
    starts: Option<Box<Start>>,
    server: Option<Server>,
    out: Effects,
}

/// Whether a file begins as a recording does.
#[must_use]
pub fn is_recording(file: &Path) -> bool {
    File::open(file).is_ok_and(|file| Reader::new(file).is_ok())
}

impl Replay<BufReader<File>> {
    /// # Errors
    /// The file cannot be read, or is no recording.
    pub fn open(file: &Path) -> Result<Self> {
        let opened = File::open(file).map_err(|error| Unreadable::new(error.to_string()))?;
        Replay::new(BufReader::new(opened))
    }
}

impl<R: Read> Replay<R> {
    /// # Errors
    /// It is no recording.
    pub fn new(from: R) -> Result<Self> {
        let reader = Reader::new(from)?;
        Ok(Replay { reader, next: None, starts: None, server: None, out: Effects::new() })
    }

    /// Goes on to the next start of the server, and leaves out what is left of the last one. None
    /// at the end.
    ///
    /// # Errors
    /// The file cannot be read on.
    pub fn start(&mut self) -> Result<Option<&Start>> {
        while self.next.is_none() && self.read()?.is_some() {}
        self.starts = self.next.take();
        self.server = None;
        Ok(self.starts.as_deref())
    }

    /// What the server was given next. None at its end.
    ///
    /// # Errors
    /// The file cannot be read on.
    pub fn read(&mut self) -> Result<Option<Step>> {
        if self.next.is_some() {
            return Ok(None);
        }
        match self.reader.entry()? {
            Some(Entry::Step(step)) => Ok(Some(step)),
            Some(Entry::Start(start)) => {
                self.next = Some(start);
                Ok(None)
            }
            None => Ok(None),
        }
    }

    /// Gives it that again. If not the same comes of it: the place of the first effect that is
    /// another one, without the notes.
    ///
    /// # Panics
    /// If the server does.
    pub fn take(&mut self, step: &Step) -> Option<usize> {
        self.out = Effects::new();
        match (&mut self.server, &step.input) {
            (Some(server), Some(input)) => server.step(step.now, input.clone(), &mut self.out),
            (server, _) => {
                let start = self.starts.take().expect("a start comes first");
                *server = Some(Server::start(*start, step.now, &mut self.out));
            }
        }
        let did = Did::all(self.out.as_slice(), self.reader.format());
        let Some(then) = &step.did else { return Some(0) };
        let same = then.iter().zip(&did).take_while(|(then, now)| then == now).count();
        (same < then.len().max(did.len())).then_some(same)
    }

    /// What it did, and noted, in the last step.
    #[must_use]
    pub fn effects(&self) -> &[Effect] {
        self.out.as_slice()
    }

    /// Whether the recording ends in the middle of something.
    #[must_use]
    pub fn is_torn(&self) -> bool {
        self.reader.is_torn()
    }
}

/// How much a recording holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Replayed {
    pub starts: u64,
    pub steps: u64,
}

/// Gives a server all that was recorded of it once more, in a `#[test]`.
///
/// # Panics
/// If the file cannot be read, if the server panics, or if it does anything else than recorded.
pub fn replay(file: impl AsRef<Path>) -> Replayed {
    let name = file.as_ref().display();
    again(file.as_ref()).unwrap_or_else(|error| panic!("{name}: {error}"))
}

fn again(file: &Path) -> Result<Replayed> {
    let mut replay = Replay::open(file)?;
    let mut all = Replayed::default();
    while replay.start()?.is_some() {
        all.starts += 1;
        while let Some(step) = replay.read()? {
            all.steps += 1;
            if replay.take(&step).is_some() {
                let (at, name) = (all.steps, file.display());
                let what = format!("step {at} does something else: `sim replay {name}` shows it");
                return Err(Unreadable::new(what));
            }
        }
    }
    Ok(all)
}
