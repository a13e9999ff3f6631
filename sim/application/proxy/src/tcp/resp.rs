//! Parses versions 2 and 3 of RESP, the protocol of Redis.

use std::io;

use crate::socket::{MAX_MESSAGE, invalid, too_large};

/// The most aggregates that can contain each other.
const MAX_DEPTH: usize = 128;
const LINE_END: &[u8] = b"\r\n";

#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Value {
    Null,
    /// Also a Boolean.
    Integer(i64),
    /// A string, or the text of a double or a big number.
    Text(Vec<u8>),
    Error(Vec<u8>),
    /// Also a set, and a map with alternating keys and values.
    Array(Vec<Value>),
    /// A message that responds to no request.
    Push(Vec<Value>),
}

impl Value {
    pub fn text(&self) -> Option<&[u8]> {
        if let Value::Text(text) = self { Some(text) } else { None }
    }

    pub const fn integer(&self) -> Option<i64> {
        if let Value::Integer(number) = self { Some(*number) } else { None }
    }

    pub fn items(&self) -> &[Value] {
        if let Value::Array(items) | Value::Push(items) = self { items } else { &[] }
    }

    /// Returns the strings and the numbers at any depth.
    pub fn leaves(&self) -> Vec<Vec<u8>> {
        match self {
            Value::Null | Value::Error(_) => Vec::new(),
            Value::Integer(number) => vec![number.to_string().into_bytes()],
            Value::Text(text) => vec![text.clone()],
            Value::Array(items) | Value::Push(items) => {
                items.iter().flat_map(Value::leaves).collect()
            }
        }
    }

    /// Returns the name and the arguments, if it is a command.
    pub fn words(&self) -> Option<Vec<Vec<u8>>> {
        let Value::Array(items) = self else { return None };
        items.iter().map(|item| item.text().map(<[u8]>::to_vec)).collect()
    }
}

/// Appends a command to a buffer.
pub fn encode(words: &[impl AsRef<[u8]>], buffer: &mut Vec<u8>) {
    buffer.extend_from_slice(format!("*{}\r\n", words.len()).as_bytes());
    for word in words.iter().map(AsRef::as_ref) {
        buffer.extend_from_slice(format!("${}\r\n", word.len()).as_bytes());
        buffer.extend_from_slice(word);
        buffer.extend_from_slice(LINE_END);
    }
}

/// The first line of a string or an aggregate.
#[derive(Clone, Copy)]
struct Header {
    kind: u8,
    length: usize,
}

struct Aggregate {
    header: Header,
    items: Vec<Value>,
}

impl Aggregate {
    fn finish(mut self) -> Value {
        match self.header.kind {
            b'>' => Value::Push(self.items),
            b'|' => self.items.pop().unwrap_or(Value::Null),
            _ => Value::Array(self.items),
        }
    }
}

/// One direction of a connection. It must not be used after an error.
#[derive(Default)]
pub struct Parser {
    /// The incomplete line or string.
    pending: Vec<u8>,
    string: Option<Header>,
    open: Vec<Aggregate>,
    message_size: usize,
}

impl Parser {
    pub const fn is_within_message(&self) -> bool {
        self.message_size > 0
    }

    /// Consumes bytes until a message is complete or none are left.
    pub fn parse(&mut self, bytes: &mut &[u8]) -> io::Result<Option<Value>> {
        while !bytes.is_empty() {
            let missing = match self.string {
                Some(header) => Some(header.length + LINE_END.len() - self.pending.len()),
                None => bytes.iter().position(|byte| *byte == b'\n').map(|end| end + 1),
            };
            let end = missing.filter(|missing| *missing <= bytes.len());
            let (part, rest) = bytes.split_at(end.unwrap_or(bytes.len()));
            *bytes = rest;
            self.message_size += part.len();
            if self.message_size > MAX_MESSAGE {
                return Err(too_large());
            }
            self.pending.extend_from_slice(part);
            if end.is_some()
                && let Some(value) = self.finish_pending()?
                && let Some(message) = self.add(value)
            {
                self.message_size = 0;
                return Ok(Some(message));
            }
        }
        Ok(None)
    }

    /// Returns the messages that the next bytes complete.
    pub fn parse_all(&mut self, mut bytes: &[u8]) -> io::Result<Vec<Value>> {
        std::iter::from_fn(|| self.parse(&mut bytes).transpose()).collect()
    }

    fn finish_pending(&mut self) -> io::Result<Option<Value>> {
        let pending = std::mem::take(&mut self.pending);
        let content = pending.strip_suffix(LINE_END).ok_or_else(malformed)?;
        if let Some(header) = self.string.take() {
            let wrap = if header.kind == b'!' { Value::Error } else { Value::Text };
            return Ok(Some(wrap(content.to_vec())));
        }
        Ok(Some(match content {
            b"_" | b"$-1" | b"*-1" => Value::Null,
            [b'+' | b',' | b'(', text @ ..] => Value::Text(text.to_vec()),
            [b'-', text @ ..] => Value::Error(text.to_vec()),
            [b':', digits @ ..] => Value::Integer(number(digits).ok_or_else(malformed)?),
            [b'#', flag @ (b't' | b'f')] => Value::Integer(i64::from(*flag == b't')),
            [kind, digits @ ..] => return self.begin(*kind, number(digits).ok_or_else(malformed)?),
            [] => return Err(malformed()),
        }))
    }

    fn begin(&mut self, kind: u8, count: usize) -> io::Result<Option<Value>> {
        let length = match kind {
            _ if count > MAX_MESSAGE => return Err(too_large()),
            b'$' | b'!' | b'=' => {
                self.string = Some(Header { kind, length: count });
                return Ok(None);
            }
            b'*' | b'~' | b'>' => count,
            b'%' => 2 * count,
            // Attributes precede the value that they describe.
            b'|' => 2 * count + 1,
            _ => return Err(malformed()),
        };
        let aggregate = Aggregate { header: Header { kind, length }, items: Vec::new() };
        if length == 0 {
            return Ok(Some(aggregate.finish()));
        } else if self.open.len() == MAX_DEPTH {
            return Err(invalid(&format!("a message has more than {MAX_DEPTH} levels")));
        }
        self.open.push(aggregate);
        Ok(None)
    }

    /// Adds a value to its aggregate, and returns the message if that is complete.
    fn add(&mut self, mut value: Value) -> Option<Value> {
        while let Some(aggregate) = self.open.last_mut() {
            aggregate.items.push(value);
            value = self.open.pop_if(|open| open.items.len() == open.header.length)?.finish();
        }
        Some(value)
    }
}

fn malformed() -> io::Error {
    invalid("a message is not valid RESP")
}

pub fn number<T: std::str::FromStr>(digits: &[u8]) -> Option<T> {
    str::from_utf8(digits).ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    fn parse_in_parts(bytes: &[u8], size: usize) -> Option<Vec<Value>> {
        let mut parser = Parser::default();
        let parts = bytes.chunks(size).map(|part| parser.parse_all(part).ok());
        Some(parts.collect::<Option<Vec<_>>>()?.concat())
    }

    #[test]
    fn each_type_is_parsed() {
        let bytes = b"$-1\r\n~0\r\n%1\r\n$1\r\n\n\r\n#t\r\n|1\r\n+a\r\n_\r\n:-7\r\n\
            >1\r\n,1.5\r\n!1\r\nE\r\n*1\r\n";
        let expected = vec![
            Value::Null,
            Value::Array(Vec::new()),
            Value::Array(vec![Value::Text(b"\n".into()), Value::Integer(1)]),
            Value::Integer(-7),
            Value::Push(vec![Value::Text(b"1.5".into())]),
            Value::Error(b"E".into()),
        ];
        assert_eq!(parse_in_parts(bytes, 3), Some(expected));
    }

    #[test]
    fn other_protocols_and_excessive_sizes_are_errors() {
        for text in ["PUB a 1\r\n", "$18446744073709551615\r\n", &"*1\r\n".repeat(MAX_DEPTH + 1)] {
            assert_eq!(parse_in_parts(text.as_bytes(), 8), None);
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..Default::default() })]

        #[test]
        fn commands_survive_encoding(sent in vec(vec(vec(any::<u8>(), 0..8), 1..4), 0..4)) {
            let mut bytes = Vec::new();
            sent.iter().for_each(|words| encode(words, &mut bytes));
            let messages = parse_in_parts(&bytes, 5).unwrap();
            prop_assert_eq!(Vec::from_iter(messages.iter().filter_map(Value::words)), sent);
        }

        #[test]
        fn the_result_does_not_depend_on_the_packets(
            text in "([-+:*%|>][0-2]\r\n|[$!][12]\r\n..?\r\n|_\r\n|[$*]-?[0-9]{0,21}\r?\n){0,8}",
            size in 1..9_usize,
        ) {
            let bytes = text.as_bytes();
            prop_assert_eq!(parse_in_parts(bytes, size), parse_in_parts(bytes, usize::MAX));
        }
    }
}
