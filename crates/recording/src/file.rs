//! The file format: a header line followed by blocks.
//!
//! A block has the payload length, the payload's CRC-32C, and the payload. The payload consists of
//! complete entries, each a [`Start`] or a [`Step`]. The writer can crash at any byte, so reading
//! stops at a truncated or corrupt block. A restarted server appends after the last complete block.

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

use crate::effect::RecordedEffect;
use crate::encoding::{Recordable, Result, Sink, Source, Unreadable, enums};

/// The first line of the file.
pub const HEAD: &[u8] = b"seedlog recording\n";

/// The latest format. Each start records its format, because a later release may append to a file.
pub const FORMAT: u32 = 3;

/// The size of a block's length and checksum.
const BLOCK_HEADER_LEN: usize = 8;

/// The configuration of a broker or controller.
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

    /// Returns a display name such as `broker 1`.
    #[must_use]
    pub fn name(&self) -> String {
        let NodeId(number) = self.server().node;
        match self {
            Setup::Broker(_) => format!("broker {number}"),
            Setup::Controller(_) => format!("controller {number}"),
        }
    }
}

/// The initial state of a server, except for the time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Start {
    /// The seedlog version that wrote the recording.
    pub release: String,
    pub setup: Setup,
    /// The seed of the server's random number generator.
    pub seed: [u8; 32],
    /// The state that the server recovered from its disk.
    pub survived: Survived,
}

/// The input and effects of one step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    pub now: Now,
    /// The input, or `None` for the step that starts the server.
    pub input: Option<Input>,
    /// The effects, or `None` if the step panicked.
    pub did: Option<Vec<RecordedEffect>>,
}

/// An entry in a block.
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

/// Encodes entries into blocks.
#[derive(Debug)]
pub struct Writer {
    block: Sink,
    last: Now,
}

impl Default for Writer {
    fn default() -> Self {
        let block = Sink { bytes: vec![0; BLOCK_HEADER_LEN], format: FORMAT };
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

    /// Adds a step. `effects` is `None` if the step panicked.
    pub fn step(&mut self, now: Now, input: &Option<Input>, effects: Option<&[Effect]>) {
        let to = &mut self.block;
        to.bytes.push(STEP);
        let mono = now.mono.as_nanos();
        let wall = now.wall.0;
        // Times are stored as deltas, which are small.
        mono.wrapping_sub(self.last.mono.as_nanos()).write(to);
        wall.wrapping_sub(self.last.wall.0).write(to);
        input.write(to);
        effects.map(|effects| RecordedEffect::all(effects, to.format)).write(to);
        self.last = now;
    }

    /// Returns the size of the current block.
    #[must_use]
    pub fn size(&self) -> usize {
        self.block.bytes.len()
    }

    /// Finishes the current block and passes it to `write`.
    ///
    /// # Errors
    /// Returns an error if `write` fails or the block exceeds 4 GiB.
    pub fn end(&mut self, write: impl FnOnce(&[u8]) -> io::Result<()>) -> io::Result<()> {
        let (head, payload) = self.block.bytes.split_at_mut(BLOCK_HEADER_LEN);
        let length = u32::try_from(payload.len()).map_err(io::Error::other)?;
        head[..4].copy_from_slice(&length.to_be_bytes());
        head[4..].copy_from_slice(&crc32c(payload).to_be_bytes());
        write(&self.block.bytes)?;
        self.block.bytes.truncate(BLOCK_HEADER_LEN);
        Ok(())
    }
}

/// Reads the entries of a recording in order.
#[derive(Debug)]
pub struct Reader<R> {
    input: R,
    block: Source,
    last: Now,
    is_torn: bool,
}

impl<R: Read> Reader<R> {
    /// Reads the header.
    ///
    /// # Errors
    /// Returns an error if the input is not a recording.
    pub fn new(mut input: R) -> Result<Self> {
        let mut head = [0; HEAD.len()];
        let is_recording = input.read_exact(&mut head).is_ok() && head == *HEAD;
        let block = Source::new(Bytes::new(), FORMAT);
        let reader = Reader { input, block, last: Now::default(), is_torn: false };
        if is_recording { Ok(reader) } else { Err(Unreadable::new("not a recording of a node")) }
    }

    /// Returns the format of the last entry read.
    #[must_use]
    pub fn format(&self) -> u32 {
        self.block.format
    }

    /// Returns whether reading stopped at a truncated or corrupt block.
    #[must_use]
    pub fn is_torn(&self) -> bool {
        self.is_torn
    }

    /// Returns the next entry, or `None` at the end.
    ///
    /// # Errors
    /// Returns an error if the file cannot be read or has a newer format.
    pub fn entry(&mut self) -> Result<Option<Entry>> {
        while self.block.is_empty() {
            let Some(payload) = self.block()? else { return Ok(None) };
            self.block = Source::new(payload, self.block.format);
        }
        match self.block.byte()? {
            START => self.start().map(|start| Some(Entry::Start(Box::new(start)))),
            STEP => self.step().map(|step| Some(Entry::Step(step))),
            other => Err(Unreadable::new(format!("unknown entry type {other}"))),
        }
    }

    /// Returns the payload of the next block, or `None` if there is no valid one.
    fn block(&mut self) -> Result<Option<Bytes>> {
        if self.is_torn {
            return Ok(None);
        }
        let failed = |error: io::Error| Unreadable::new(error.to_string());
        let mut block = Vec::new();
        let mut read_up_to = |block: &mut Vec<u8>, length: u32| {
            (&mut self.input).take(length.into()).read_to_end(block).map_err(failed)
        };
        read_up_to(&mut block, 8)?;
        let Some(&[a, b, c, d, ref checksum @ ..]) = block.first_chunk::<BLOCK_HEADER_LEN>() else {
            self.is_torn = !block.is_empty();
            return Ok(None);
        };
        let length = u32::from_be_bytes([a, b, c, d]);
        let checksum = u32::from_be_bytes(*checksum);
        block.clear();
        read_up_to(&mut block, length)?;
        let is_whole = length > 0 && u32::try_from(block.len()) == Ok(length);
        self.is_torn = !is_whole || crc32c(&block) != checksum;
        Ok((!self.is_torn).then(|| block.into()))
    }

    fn start(&mut self) -> Result<Start> {
        let input = &mut self.block;
        let format = u32::read(input)?;
        let release = Recordable::read(input)?;
        if format > FORMAT {
            return Err(Unreadable::new(format!(
                "the recording has format {format}, but this version supports up to {FORMAT}; \
                 use seedlog {release}"
            )));
        }
        input.format = format;
        self.last = Now::default();
        Ok(Start {
            release,
            setup: Recordable::read(input)?,
            seed: Recordable::read(input)?,
            survived: Recordable::read(input)?,
        })
    }

    fn step(&mut self) -> Result<Step> {
        let input = &mut self.block;
        let (mono, wall): (u64, i64) = Recordable::read(input)?;
        let mono = Instant::from_nanos(self.last.mono.as_nanos().wrapping_add(mono));
        self.last = Now { mono, wall: Timestamp(self.last.wall.0.wrapping_add(wall)) };
        Ok(Step { now: self.last, input: Recordable::read(input)?, did: Recordable::read(input)? })
    }
}

/// Returns the position after the last complete block, where new blocks can be appended. Checks
/// only block lengths. Returns `None` if the file is not a recording.
///
/// # Errors
/// Returns an error if the file cannot be read.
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
    let mut head = [0; BLOCK_HEADER_LEN];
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
