//! Runs a server's state machine on its recorded inputs.

use std::fs::File;
use std::io::{BufReader, Read};
use std::path::Path;

use seedlog::broker::Broker;
use seedlog::controller::Controller;
use seedlog::machine::{Effect, Effects, Input, Machine};
use seedlog::time::Now;

use crate::codecs::CODECS;
use crate::effect::RecordedEffect;
use crate::encoding::{Result, Unreadable};
use crate::file::{Entry, Reader, Setup, Start, Step};

/// The replayed machine. Both variants are large, so they are boxed.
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

    /// Handles one input, then runs the machine's self-checks as the simulator does.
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

/// Iterates over the incarnations in a recording, and over the steps of each.
pub struct Replay<R> {
    reader: Reader<R>,
    next: Option<Box<Start>>,
    /// The initial state, from which the next step creates the server.
    starts: Option<Box<Start>>,
    server: Option<Server>,
    out: Effects,
}

/// Returns whether a file starts with the header of a recording.
#[must_use]
pub fn is_recording(file: &Path) -> bool {
    File::open(file).is_ok_and(|file| Reader::new(file).is_ok())
}

impl Replay<BufReader<File>> {
    /// Opens a recording.
    ///
    /// # Errors
    /// Returns an error if the file cannot be read or is not a recording.
    pub fn open(file: &Path) -> Result<Self> {
        let opened = File::open(file).map_err(|error| Unreadable::new(error.to_string()))?;
        Replay::new(BufReader::new(opened))
    }
}

impl<R: Read> Replay<R> {
    /// Reads a recording from `from`.
    ///
    /// # Errors
    /// Returns an error if the input is not a recording.
    pub fn new(from: R) -> Result<Self> {
        let reader = Reader::new(from)?;
        Ok(Replay { reader, next: None, starts: None, server: None, out: Effects::new() })
    }

    /// Advances to the next incarnation, skipping the rest of the current one. Returns `None` at
    /// the end of the recording.
    ///
    /// # Errors
    /// Returns an error if an entry cannot be read.
    pub fn start(&mut self) -> Result<Option<&Start>> {
        while self.next.is_none() && self.read()?.is_some() {}
        self.starts = self.next.take();
        self.server = None;
        Ok(self.starts.as_deref())
    }

    /// Returns the next step, or `None` at the end of the incarnation.
    ///
    /// # Errors
    /// Returns an error if an entry cannot be read.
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

    /// Replays a step. Returns the index of the first effect that differs from the recording, not
    /// counting notes, or `None` if all match.
    ///
    /// # Panics
    /// Panics if the server panics.
    pub fn take(&mut self, step: &Step) -> Option<usize> {
        self.out = Effects::new();
        match (&mut self.server, &step.input) {
            (Some(server), Some(input)) => server.step(step.now, input.clone(), &mut self.out),
            (server, _) => {
                let start = self.starts.take().expect("`start` should be called first");
                *server = Some(Server::start(*start, step.now, &mut self.out));
            }
        }
        let did = RecordedEffect::all(self.out.as_slice(), self.reader.format());
        let Some(then) = &step.did else { return Some(0) };
        let same = then.iter().zip(&did).take_while(|(then, now)| then == now).count();
        (same < then.len().max(did.len())).then_some(same)
    }

    /// Returns the effects of the last step, including notes.
    #[must_use]
    pub fn effects(&self) -> &[Effect] {
        self.out.as_slice()
    }

    /// Returns whether the recording ends with a truncated or corrupt block.
    #[must_use]
    pub fn is_torn(&self) -> bool {
        self.reader.is_torn()
    }
}

/// The number of starts and steps that were replayed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Replayed {
    pub starts: u64,
    pub steps: u64,
}

/// Replays a whole recording, for use in a `#[test]`.
///
/// # Panics
/// Panics if the file cannot be read, the server panics, or an effect differs from the recording.
pub fn replay(file: impl AsRef<Path>) -> Replayed {
    let name = file.as_ref().display();
    replay_all(file.as_ref()).unwrap_or_else(|error| panic!("{name}: {error}"))
}

fn replay_all(file: &Path) -> Result<Replayed> {
    let mut replay = Replay::open(file)?;
    let mut all = Replayed::default();
    while replay.start()?.is_some() {
        all.starts += 1;
        while let Some(step) = replay.read()? {
            all.steps += 1;
            if replay.take(&step).is_some() {
                let at = all.steps;
                let name = file.display();
                let message = format!(
                    "step {at} differs from the recording; run `sim replay {name}` for details"
                );
                return Err(Unreadable::new(message));
            }
        }
    }
    Ok(all)
}
