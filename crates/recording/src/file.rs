//! The file: a line that names it, then blocks.
//!
//! A block is the length of what it holds, the CRC-32C of that, and that: whole entries, each what
//! a server was started with ([`Start`]) or one step of it ([`Step`]). Whoever writes may die at
//! any byte, so a block that is cut off or damaged ends the file. A server that is started again
//! goes on behind the last whole block.

use std::io::{self, ErrorKind, Read, Seek, SeekFrom};
use std::sync::Arc;

use bytes::Bytes;
use seedlog::broker::BrokerSetup;
use seedlog::config::ServerConfig;
use seedlog::controller::ControllerSetup;
use seedlog::ids::NodeId;
use seedlog::machine::{Effect, Input, Survived};
use seedlog::record::crc32c;
use seedlog::time::{Instant, Now, Timestamp};

use crate::did::Did;
use crate::form::{Form, Result, Sink, Source, Unreadable, enums};

/// The first line of the file.
pub const HEAD: &[u8] = b"seedlog recording\n";

/// The newest format. It is said with each start, since another release may go on in the file.
pub const FORMAT: u32 = 1;

/// A length and a sum.
const BLOCK_HEAD: usize = 8;

/// What makes a broker or a controller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Setup {
    Broker(Arc<BrokerSetup>),
    Controller(Arc<ControllerSetup>),
}

impl Setup {
    #[must_use]
    pub fn server(&self) -> &ServerConfig {
        match self {
            Setup::Broker(setup) => &setup.server,
            Setup::Controller(setup) => &setup.server,
        }
    }

    /// As people call it: `broker 1`.
    #[must_use]
    pub fn name(&self) -> String {
        let NodeId(number) = self.server().node;
        match self {
            Setup::Broker(_) => format!("broker {number}"),
            Setup::Controller(_) => format!("controller {number}"),
        }
    }
}

/// What a server is started with, besides the time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Start {
    /// The release of seedlog.
    pub release: String,
    pub setup: Setup,
    /// Of its random numbers.
    pub seed: [u8; 32],
    /// What it found on its disk.
    pub survived: Survived,
}

/// One step: what a server was given, and what it did.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    pub now: Now,
    /// None: it was started.
    pub input: Option<Input>,
    /// None: it panicked.
    pub did: Option<Vec<Did>>,
}

/// What a block holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Entry {
    Start(Box<Start>),
    Step(Step),
}

enums! {
    Setup { 0 Broker(setup), 1 Controller(setup) }
}

const START: u8 = 0;
const STEP: u8 = 1;

/// Makes the blocks of a file.
#[derive(Debug)]
pub struct Writer {
    block: Sink,
    last: Now,
}

impl Default for Writer {
    fn default() -> Self {
        let block = Sink { bytes: vec![0; BLOCK_HEAD], format: FORMAT };
        Writer { block, last: Now::default() }
    }
}

impl Writer {
    pub fn start(&mut self, start: &Start) {
        let Start { release, setup, seed, survived } = start;
        let format = self.block.format;
        self.block.bytes.push(START);
        format.write(&mut self.block);
        release.write(&mut self.block);
        setup.write(&mut self.block);
        seed.write(&mut self.block);
        survived.write(&mut self.block);
        self.last = Now::default();
    }

    /// Adds a step; no effects: it panicked.
    pub fn step(&mut self, now: Now, input: &Option<Input>, effects: Option<&[Effect]>) {
        let to = &mut self.block;
        to.bytes.push(STEP);
        let (mono, wall) = (now.mono.as_nanos(), now.wall.0);
        // A clock that goes on makes a small number.
        mono.wrapping_sub(self.last.mono.as_nanos()).write(to);
        wall.wrapping_sub(self.last.wall.0).write(to);
        input.write(to);
        effects.map(|effects| Did::all(effects, to.format)).write(to);
        self.last = now;
    }

    /// How large the block has become.
    #[must_use]
    pub fn size(&self) -> usize {
        self.block.bytes.len()
    }

    /// Ends the block, and gives it to `write`.
    ///
    /// # Errors
    /// Those of `write`, or the block has more than 4 GiB.
    pub fn end(&mut self, write: impl FnOnce(&[u8]) -> io::Result<()>) -> io::Result<()> {
        let (head, held) = self.block.bytes.split_at_mut(BLOCK_HEAD);
        let length = u32::try_from(held.len()).map_err(io::Error::other)?;
        head[..4].copy_from_slice(&length.to_be_bytes());
        head[4..].copy_from_slice(&crc32c(held).to_be_bytes());
        write(&self.block.bytes)?;
        self.block.bytes.truncate(BLOCK_HEAD);
        Ok(())
    }
}

/// Reads a file from its beginning.
#[derive(Debug)]
pub struct Reader<R> {
    from: R,
    block: Source,
    last: Now,
    is_torn: bool,
}

impl<R: Read> Reader<R> {
    /// # Errors
    /// It is no recording.
    pub fn new(mut from: R) -> Result<Self> {
        let mut head = [0; HEAD.len()];
        let is_one = from.read_exact(&mut head).is_ok() && head == *HEAD;
        let block = Source::new(Bytes::new(), FORMAT);
        let reader = Reader { from, block, last: Now::default(), is_torn: false };
        if is_one { Ok(reader) } else { Err(Unreadable::new("it is no recording of a node")) }
    }

    /// The format of what was read last.
    #[must_use]
    pub fn format(&self) -> u32 {
        self.block.format
    }

    /// Whether something stands behind the last whole block, which is then not read.
    #[must_use]
    pub fn is_torn(&self) -> bool {
        self.is_torn
    }

    /// The next entry; none at the end.
    ///
    /// # Errors
    /// The file cannot be read, or a newer release has written it.
    pub fn entry(&mut self) -> Result<Option<Entry>> {
        while self.block.is_empty() {
            let Some(held) = self.block()? else { return Ok(None) };
            self.block = Source::new(held, self.block.format);
        }
        match self.block.byte()? {
            START => self.start().map(|start| Some(Entry::Start(Box::new(start)))),
            STEP => self.step().map(|step| Some(Entry::Step(step))),
            other => Err(Unreadable::new(format!("{other} is no entry"))),
        }
    }

    /// What the next block holds; none if there is no whole one.
    fn block(&mut self) -> Result<Option<Bytes>> {
        if self.is_torn {
            return Ok(None);
        }
        let failed = |error: io::Error| Unreadable::new(error.to_string());
        let mut block = Vec::new();
        let mut more = |block: &mut Vec<u8>, length: u32| {
            (&mut self.from).take(length.into()).read_to_end(block).map_err(failed)
        };
        more(&mut block, 8)?;
        let Some(&[a, b, c, d, ref sum @ ..]) = block.first_chunk::<BLOCK_HEAD>() else {
            self.is_torn = !block.is_empty();
            return Ok(None);
        };
        let (length, sum) = (u32::from_be_bytes([a, b, c, d]), u32::from_be_bytes(*sum));
        block.clear();
        more(&mut block, length)?;
        let is_whole = length > 0 && u32::try_from(block.len()) == Ok(length);
        self.is_torn = !is_whole || crc32c(&block) != sum;
        Ok((!self.is_torn).then(|| block.into()))
    }

    fn start(&mut self) -> Result<Start> {
        let from = &mut self.block;
        let format = u32::read(from)?;
        let release = Form::read(from)?;
        if format > FORMAT {
            return Err(Unreadable::new(format!(
                "it has format {format}, and this version reads up to {FORMAT}: seedlog {release} \
                 wrote it"
            )));
        }
        from.format = format;
        self.last = Now::default();
        Ok(Start {
            release,
            setup: Form::read(from)?,
            seed: Form::read(from)?,
            survived: Form::read(from)?,
        })
    }

    fn step(&mut self) -> Result<Step> {
        let from = &mut self.block;
        let (mono, wall): (u64, i64) = Form::read(from)?;
        let mono = Instant::from_nanos(self.last.mono.as_nanos().wrapping_add(mono));
        self.last = Now { mono, wall: Timestamp(self.last.wall.0.wrapping_add(wall)) };
        Ok(Step { now: self.last, input: Form::read(from)?, did: Form::read(from)? })
    }
}

/// Where a recording ends, by the lengths of its blocks: whoever goes on in it begins there. None
/// if the file is something else.
///
/// # Errors
/// It cannot be read.
pub fn end_of(mut file: impl Read + Seek) -> io::Result<Option<u64>> {
    let size = file.seek(SeekFrom::End(0))?;
    file.rewind()?;
    let mut head = [0; HEAD.len()];
    match file.read_exact(&mut head) {
        Err(error) if error.kind() != ErrorKind::UnexpectedEof => return Err(error),
        Ok(()) if head == *HEAD => {}
        Ok(()) | Err(_) => return Ok(None),
    }
    let mut end = file.stream_position()?;
    let mut head = [0; BLOCK_HEAD];
    while end + 8 <= size {
        file.read_exact(&mut head)?;
        let [a, b, c, d, ..] = head;
        let length = u32::from_be_bytes([a, b, c, d]);
        let next = end + 8 + u64::from(length);
        if length == 0 || next > size {
            break;
        }
        end = file.seek(SeekFrom::Start(next))?;
    }
    Ok(Some(end))
}
