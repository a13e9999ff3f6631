//! A record that the test writes, and the way in which it is written.

use super::Header;
use crate::history::Partition;

/// The headers that the test adds begin with this. They have no token, and are not compared.
pub const HEADER_PREFIX: &str = "seedlog-";
/// The most bytes that the lengths of a header's name and value take.
const HEADER_OVERHEAD: usize = 6;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Input {
    /// `None` for a record that has no trace in the history.
    pub number: Option<usize>,
    pub kind: RecordKind,
    pub partition: Partition,
    pub key: Option<Vec<u8>>,
    pub value: Option<Vec<u8>>,
    pub headers: Vec<Header<Vec<u8>>>,
    /// `None` means the time at which it is written.
    pub timestamp: Option<i64>,
    pub format: BatchFormat,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordKind {
    /// An input or a preloaded record.
    Regular,
    /// An input whose transaction is aborted.
    Aborted,
    /// A second copy of the input with this number.
    Repeated(usize),
    /// A bad record that is derived from the input with this number, without its token.
    Bad(usize),
    /// Compaction or retention removes it before a consumer can read it.
    Superseded,
}

/// How records are written to a topic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BatchFormat {
    /// Whether a batch may be as large as the topic allows.
    pub is_large: bool,
    /// Whether each record has its own batch.
    pub is_small: bool,
    pub is_compressed: bool,
    pub is_transactional: bool,
    /// Whether the offsets have the gaps that compaction leaves.
    pub is_compacted: bool,
}

/// What all input topics accept.
#[derive(Clone, Copy, Debug)]
pub struct TopicLimits {
    pub max_batch_bytes: usize,
    pub needs_keys: bool,
}

impl Input {
    /// Returns a record for the same partition that no consumer gets to read.
    pub fn superseded(&self) -> Input {
        Input {
            number: None,
            kind: RecordKind::Superseded,
            key: Some(seedlog_serve::SUPERSEDED_KEY.into()),
            value: Some(Vec::new()),
            headers: Vec::new(),
            ..self.clone()
        }
    }

    /// Returns the most bytes that its key, its value and its headers take.
    pub fn size(&self) -> usize {
        let values = self.headers.iter().flat_map(|header| &header.value);
        let names = self.headers.iter().map(|header| header.name.len() + HEADER_OVERHEAD);
        self.key.iter().chain(&self.value).chain(values).map(Vec::len).chain(names).sum()
    }

    pub fn add_header(&mut self, name: &str, value: Option<Vec<u8>>) {
        self.headers.push(Header { name: format!("{HEADER_PREFIX}{name}"), value });
    }

    /// Raises its size to `bytes` with a header of plain text.
    pub fn pad(&mut self, bytes: usize) {
        let name = format!("{HEADER_PREFIX}padding");
        let missing = bytes.saturating_sub(self.size());
        let padding = self.headers.iter_mut().find(|header| header.name == name);
        if let Some(value) = padding.and_then(|header| header.value.as_mut()) {
            value.append(&mut vec![b'x'; missing]);
        } else if let Some(length @ 1..) = missing.checked_sub(name.len() + HEADER_OVERHEAD) {
            self.headers.push(Header { name, value: Some(vec![b'x'; length]) });
        }
    }
}
