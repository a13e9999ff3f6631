//! Finds the ends of the messages in RESP, the protocol of Redis.

/// Only the start of a line is kept, which has the type and the length of a value.
const MAX_LINE: usize = 24;

/// One direction of a connection.
#[derive(Default)]
pub struct Framer {
    line: Vec<u8>,
    /// The bytes that the current string still lacks, without the end of its line.
    string_bytes: Option<usize>,
    /// The values that the current message still lacks.
    values: usize,
}

impl Framer {
    pub const fn is_within_message(&self) -> bool {
        self.values > 0
    }

    /// Returns the number of messages that the next bytes complete, or `None` if they are not RESP.
    pub fn feed(&mut self, bytes: &[u8]) -> Option<usize> {
        let mut messages = 0;
        for &byte in bytes {
            self.values = self.values.max(1);
            if let Some(remaining @ 1..) = &mut self.string_bytes {
                *remaining -= 1;
            } else if byte == b'\n' {
                self.end_line()?;
                messages += usize::from(self.values == 0);
            } else if self.line.len() < MAX_LINE {
                self.line.push(byte);
            }
        }
        Some(messages)
    }

    fn end_line(&mut self) -> Option<()> {
        let line = std::mem::take(&mut self.line);
        let children = match line.trim_ascii_end() {
            [] => self.string_bytes.take()?,
            [b'+' | b'-' | b':' | b'_' | b'#' | b',' | b'(', ..] | b"$-1" | b"*-1" => 0,
            [b'$' | b'!' | b'=', digits @ ..] => {
                self.string_bytes = Some(length(digits)?);
                1
            }
            [b'*' | b'~' | b'>', digits @ ..] => length(digits)?,
            [b'%', digits @ ..] => length(digits)?.checked_mul(2)?,
            _ => return None,
        };
        self.values = self.values.checked_add(children)? - 1;
        Some(())
    }
}

fn length(digits: &[u8]) -> Option<usize> {
    str::from_utf8(digits).ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::Framer;

    #[test]
    fn messages_are_counted_however_they_are_split() {
        let bytes = b"+OK\r\n$-1\r\n*0\r\n*2\r\n$3\r\n\n*1\r\n%1\r\n$0\r\n\r\n:7\r\n*1\r\n";
        for size in 1..=bytes.len() {
            let mut framer = Framer::default();
            let count: Option<usize> = bytes.chunks(size).map(|part| framer.feed(part)).sum();
            assert_eq!(count, Some(4));
            assert!(framer.is_within_message());
        }
        assert_eq!(Framer::default().feed(b"PUB a 1\r\n"), None);
    }
}
