//! Records the inputs of a served cluster with their times, and replays them without the clients.
//!
//! # The format
//!
//! Users keep these files, so every later release must read them. A file begins with the line
//! `seedlog served cluster 1`, and a line with a JSON object: `setup` and `booted_ms`. Entries
//! follow. Each has a kind (1 byte), the simulated time in nanoseconds (8), a number (8), the
//! length of its payload (4) and the payload. Numbers are big-endian.
//!
//! | Kind | Number | Payload |
//! |---|---|---|
//! | 1, open | connection | the broker (4 bytes), and the client if the port has one |
//! | 2, frame | connection | the request without its length prefix |
//! | 3, close | connection | |
//! | 4, command | command | the text |
//! | 5, checkpoint | events so far | the digest |
//! | 6, end | events so far | the digest |

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, BufWriter, Read as _, Write as _};
use std::path::Path;

use seedlog::time::{Instant, Timestamp};
use seedlog_recording::Origin;
use serde::{Deserialize, Serialize};

use crate::session::{Input, Session};
use crate::setup::Setup;

const MAGIC: &str = Origin::Serve.magic();
const FORMAT: &str = "1";
const CHECKPOINT: u8 = 5;
const END: u8 = 6;

#[derive(Serialize, Deserialize)]
struct Header {
    setup: Setup,
    /// The wall-clock time at which the cluster had booted.
    booted_ms: i64,
}

/// Writes a recording.
pub struct Recorder(BufWriter<File>);

impl Recorder {
    /// Creates a recording of a session that booted with these arguments.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn create(path: &Path, setup: &Setup, booted: Timestamp) -> io::Result<Recorder> {
        let header = serde_json::to_string(&Header { setup: setup.clone(), booted_ms: booted.0 })?;
        let mut file = BufWriter::new(File::create(path)?);
        writeln!(file, "{MAGIC}{FORMAT}\n{header}")?;
        file.flush().map(|()| Recorder(file))
    }

    /// Appends an input.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn input(&mut self, at: Instant, input: &Input) -> io::Result<()> {
        match input {
            Input::Open { conn, broker, client } => {
                let client = client.as_deref().unwrap_or_default().as_bytes();
                self.entry(1, at, (*conn).into(), &[&broker.to_be_bytes(), client].concat())
            }
            Input::Frame { conn, frame } => self.entry(2, at, (*conn).into(), frame),
            Input::Close { conn } => self.entry(3, at, (*conn).into(), &[]),
            Input::Command { id, text } => self.entry(4, at, (*id).into(), text.as_bytes()),
        }
    }

    /// Appends the digest of a session that has advanced to `at`, and flushes the file.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn checkpoint(&mut self, at: Instant, session: &Session, is_end: bool) -> io::Result<()> {
        let world = &session.run.world;
        let kind = if is_end { END } else { CHECKPOINT };
        self.entry(kind, at, world.events(), world.digest().to_string().as_bytes())?;
        self.0.flush()
    }

    fn entry(&mut self, kind: u8, at: Instant, number: u64, payload: &[u8]) -> io::Result<()> {
        let length = u32::try_from(payload.len()).map_err(io::Error::other)?.to_be_bytes();
        let fields: [&[u8]; 5] =
            [&[kind], &at.as_nanos().to_be_bytes(), &number.to_be_bytes(), &length, payload];
        fields.iter().try_for_each(|field| self.0.write_all(field))
    }
}

/// Returns whether a file is a recording of a served cluster.
#[must_use]
pub fn is_recording(path: &Path) -> bool {
    Origin::of(path) == Some(Origin::Serve)
}

/// The result of a replay.
pub struct Replayed {
    pub session: Session,
    /// The recorded event counts between which the replay diverged, if it did.
    pub divergence: Option<(u64, u64)>,
    /// Whether the recording has its last entry. It does not if the server was killed.
    pub is_complete: bool,
}

struct Entry {
    kind: u8,
    at: Instant,
    number: u64,
    payload: Vec<u8>,
}

/// Reads the next entry. Returns `None` at the end of the file, or within a truncated entry.
fn read_entry(file: &mut BufReader<File>) -> io::Result<Option<Entry>> {
    let mut head = [0; 21];
    match file.read_exact(&mut head) {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
        result => result?,
    }
    let field = |bytes: &[u8]| bytes.iter().fold(0, |all, byte| (all << 8) | u64::from(*byte));
    let mut payload = Vec::new();
    let length = field(&head[17..]);
    let read = file.take(length).read_to_end(&mut payload)?;
    let at = Instant::from_nanos(field(&head[1..9]));
    let number = field(&head[9..17]);
    Ok((read.try_into() == Ok(length)).then_some(Entry { kind: head[0], at, number, payload }))
}

impl Entry {
    fn into_input(self) -> Option<Input> {
        let conn = u32::try_from(self.number).ok()?;
        Some(match self.kind {
            1 => {
                let (broker, client) = self.payload.split_first_chunk()?;
                let client = Some(str::from_utf8(client).ok()?).filter(|it| !it.is_empty());
                Input::Open {
                    conn,
                    broker: u32::from_be_bytes(*broker),
                    client: client.map(Into::into),
                }
            }
            2 => Input::Frame { conn, frame: self.payload.into() },
            3 => Input::Close { conn },
            4 => Input::Command { id: conn, text: String::from_utf8(self.payload).ok()? },
            _ => return None,
        })
    }
}

/// Replays a recording. With `timeline`, the run collects the data for an HTML page.
///
/// # Errors
/// Returns a one-line message if the file cannot be read or is damaged.
pub fn replay(path: &Path, timeline: bool) -> Result<Replayed, String> {
    // A server writes a checkpoint every second, unless its machine is suspended.
    const LONGEST_GAP: std::time::Duration = std::time::Duration::from_secs(7 * 86_400);
    let name = path.display();
    let unreadable = |error: io::Error| format!("{name}: cannot be read: {error}");
    let damaged = || format!("{name}: the recording is damaged; record the cluster again");
    let mut file = BufReader::new(File::open(path).map_err(unreadable)?);
    let mut line = || {
        let mut line = Vec::new();
        file.read_until(b'\n', &mut line).map(|_| line).map_err(unreadable)
    };
    if line()? != format!("{MAGIC}{FORMAT}\n").as_bytes() {
        return Err(format!("{name}: the recording has a newer format; upgrade seedlog"));
    }
    let header: Header = serde_json::from_slice(&line()?).map_err(|_| damaged())?;
    let session = Session::boot(&header.setup, Timestamp(header.booted_ms), timeline)?;
    let booted = session.run.world.now();
    let mut last = Instant::ZERO;
    let mut matched = 0;
    let mut replayed = Replayed { session, divergence: None, is_complete: false };
    while let Some(entry) = read_entry(&mut file).map_err(unreadable)? {
        if entry.at < last || entry.at.since(last) > LONGEST_GAP {
            return Err(damaged());
        }
        last = entry.at;
        // Another release may take longer to boot.
        let session = &mut replayed.session;
        let now = entry.at.max(booted);
        if entry.kind == CHECKPOINT || entry.kind == END {
            session.advance(now, &mut |_| {});
            if session.run.world.digest().to_string().as_bytes() != entry.payload {
                replayed.divergence.get_or_insert((matched, entry.number));
            }
            matched = entry.number;
            replayed.is_complete = entry.kind == END;
        } else {
            session.input(now, entry.into_input().ok_or_else(damaged)?);
        }
        session.take_outputs();
    }
    Ok(replayed)
}
