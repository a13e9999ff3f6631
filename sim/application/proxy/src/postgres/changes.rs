//! Reads the output of logical decoding plugins, and finds the changes that a position confirms.

use std::collections::VecDeque;

use super::message::Reader;
use super::values::{Values, decode};

/// The number of bytes of unconfirmed changes that are kept for a connection. Older ones are
/// missing from the report of their confirmation.
const MAX_UNCONFIRMED: usize = 32 << 20;
/// The position, the end of the WAL and the time in an XLogData message.
const HEADER_SIZE: usize = 24;

/// What one message of a plugin says.
#[derive(Debug, Default, PartialEq, Eq)]
struct Output {
    change: Option<Values>,
    /// The lowest position that confirms the transaction which it ends.
    commit: Option<u64>,
}

struct Unconfirmed {
    values: Values,
    commit: Option<u64>,
}

impl Unconfirmed {
    fn size(&self) -> usize {
        size_of::<Self>()
            + self.values.iter().map(|value| size_of::<Vec<u8>>() + value.len()).sum::<usize>()
    }
}

/// The changes of one replication stream.
#[derive(Default)]
pub struct Changes {
    is_pgoutput: bool,
    /// Whether pgoutput is sending a part of a transaction that is still open.
    is_in_progress: bool,
    unconfirmed: VecDeque<Unconfirmed>,
    size: usize,
}

impl Changes {
    /// Takes the text of START_REPLICATION, in which only pgoutput has this option.
    pub fn new(command: &[u8]) -> Changes {
        let command = String::from_utf8_lossy(command).to_lowercase();
        Changes { is_pgoutput: command.contains("publication_names"), ..Changes::default() }
    }

    /// Returns the values of the change in a CopyData message of the server, if it has one.
    pub fn receive(&mut self, body: &[u8]) -> Option<Values> {
        let (header, data) = body.strip_prefix(b"w")?.split_at_checked(HEADER_SIZE)?;
        let output = if self.is_pgoutput {
            self.read_pgoutput(data)
        } else {
            read_text(data, Reader(header).u64()?)
        };
        // The next commit need not be that of an open transaction.
        if let Some(values) = output.change.clone().filter(|_| !self.is_in_progress) {
            let change = Unconfirmed { values, commit: None };
            self.size += change.size();
            self.unconfirmed.push_back(change);
            while self.size > MAX_UNCONFIRMED {
                self.pop();
            }
        }
        if output.commit.is_some() {
            let open =
                self.unconfirmed.iter_mut().rev().take_while(|change| change.commit.is_none());
            open.for_each(|change| change.commit = output.commit);
        }
        output.change
    }

    /// Returns the changes that a CopyData message of the client confirms for the first time.
    pub fn confirm(&mut self, body: &[u8]) -> Vec<Values> {
        let mut confirmed = Vec::new();
        let Some(flushed) = flushed_position(body) else { return confirmed };
        while let Some(Unconfirmed { commit: Some(commit), .. }) = self.unconfirmed.front()
            && *commit <= flushed
        {
            confirmed.extend(self.pop());
        }
        confirmed
    }

    fn pop(&mut self) -> Option<Values> {
        let change = self.unconfirmed.pop_front()?;
        self.size -= change.size();
        Some(change.values)
    }

    fn read_pgoutput(&mut self, data: &[u8]) -> Output {
        let mut output = Output::default();
        match data {
            // The server skips a transaction if its commit record starts before the position.
            [b'C', _flags, rest @ ..] => {
                output.commit = Reader(rest).u64().map(|start| start.saturating_add(1));
            }
            [kind @ (b'S' | b'E'), ..] => self.is_in_progress = *kind == b'S',
            [b'I' | b'U' | b'D' | b'M', ..] => {
                output.change = pgoutput_values(data, self.is_in_progress)
                    .or_else(|| Some(vec![data.to_vec()]));
            }
            _ => {}
        }
        output
    }
}

/// Reads a standby status update.
fn flushed_position(body: &[u8]) -> Option<u64> {
    let mut reader = Reader(body.strip_prefix(b"r")?);
    let _written = reader.u64()?;
    reader.u64()
}

/// Returns the columns of an Insert, Update or Delete, or the content of a logical Message.
pub fn pgoutput_values(data: &[u8], has_transaction_id: bool) -> Option<Values> {
    let mut reader = Reader(data);
    let kind = reader.take(1).filter(|kind| b"IUDM".contains(&kind[0]))?;
    reader.take(if has_transaction_id { 4 } else { 0 })?;
    if kind == b"M" {
        let _flags = reader.take(1)?;
        let _position = reader.u64()?;
        return Some(vec![reader.string()?.to_vec(), reader.field()??.to_vec()]);
    }
    let _table = reader.u32()?;
    let mut values = Values::new();
    // An update may have the old row before the new one.
    while matches!(reader.take(1)?, b"K" | b"O" | b"N") {
        for _ in 0..reader.u16()? {
            match reader.take(1)? {
                b"n" | b"u" => {}
                b"t" | b"b" => values.extend(decode(reader.field()??)),
                _ => return None,
            }
        }
        if reader.0.is_empty() {
            return Some(values);
        }
    }
    None
}

/// Knows where test_decoding and wal2json begin and end a transaction. Each message of another
/// plugin is a change that is never known to be confirmed.
fn read_text(data: &[u8], position: u64) -> Output {
    let is_begin = data.starts_with(b"BEGIN") || data.starts_with(br#"{"action":"B""#);
    let is_commit = data.starts_with(b"COMMIT") || data.starts_with(br#"{"action":"C""#);
    // In its first format, wal2json sends a whole transaction, or ends it with a chunk.
    let is_end_of_list = (data.trim_ascii_start().starts_with(b"]") || has_list_of_changes(data))
        && data.trim_ascii_end().ends_with(b"}");
    Output {
        change: (!is_begin && !is_commit).then(|| decode(data)),
        commit: (is_commit || is_end_of_list).then_some(position),
    }
}

fn has_list_of_changes(data: &[u8]) -> bool {
    let before_list = data.split(|byte| *byte == b'[').next().unwrap_or_default();
    data.starts_with(b"{") && before_list.trim_ascii_end().ends_with(br#""change":"#)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const PGOUTPUT: &[u8] = b"START_REPLICATION SLOT s LOGICAL 0/0 (publication_names 'p')";
    const UPDATE: &[u8] = b"U\0\0\x40\0K\0\x02t\0\0\0\x011nN\0\x02t\0\0\0\x012u";

    fn data(position: u64, data: &[u8]) -> Vec<u8> {
        [b"w", &position.to_be_bytes()[..], &[0; 16], data].concat()
    }

    fn status(flushed: u64) -> Vec<u8> {
        [b"r", &[0xff; 8][..], &flushed.to_be_bytes(), &[0; 17]].concat()
    }

    #[test]
    fn only_a_flushed_position_after_the_commit_confirms_a_change() {
        let mut changes = Changes::new(PGOUTPUT);
        assert_eq!(changes.receive(&data(5, UPDATE)).unwrap(), [b"1", b"2"]);
        assert!(changes.confirm(&status(5)).is_empty());
        assert_eq!(changes.receive(&data(12, b"C\0\0\0\0\0\0\0\0\x09")), None);
        changes.receive(&data(6, UPDATE));
        assert_eq!([9, 10, 12].map(|position| changes.confirm(&status(position)).len()), [0, 1, 0]);
    }

    #[test]
    fn text_plugins_end_their_transactions() {
        for messages in [
            &["BEGIN 7", "table public.t: INSERT: id[integer]:1", "COMMIT 7"][..],
            &[r#"{"action":"B"}"#, r#"{"action":"I","columns":[]}"#, r#"{"action":"C"}"#],
            &[r#"{"xid":7,"change":[{"kind":"insert"}]}"#],
        ] {
            let mut changes = Changes::default();
            for message in messages {
                assert!(changes.confirm(&status(9)).is_empty());
                changes.receive(&data(9, message.as_bytes()));
            }
            assert_eq!([8, 9].map(|position| changes.confirm(&status(position)).len()), [0, 1]);
        }
    }

    proptest! {
        #[test]
        fn fuzz_changes(
            edits in prop::collection::vec((0..50_usize, any::<u8>()), 0..4),
            length in 0..=50_usize,
        ) {
            let mut bytes = data(1, UPDATE);
            edits.into_iter().for_each(|(index, byte)| bytes[index] = byte);
            for mut changes in [Changes::new(PGOUTPUT), Changes::default()] {
                changes.receive(&bytes[..length]);
                changes.confirm(&status(1)[..length % 35]);
            }
        }
    }
}
