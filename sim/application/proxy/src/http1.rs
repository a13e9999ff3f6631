//! The syntax of HTTP/1.1 messages, for the proxy and for the requests of a test.

use std::io;

use crate::intercept::Header;
use crate::socket::{MAX_MESSAGE, Peer, invalid, too_large};

const MAX_HEAD: usize = 64 << 10;
pub(crate) const MAX_HEADERS: usize = 256;

/// The status line and the headers of a response.
#[non_exhaustive]
pub struct ResponseHead {
    pub status: u16,
    pub headers: Vec<Header>,
    /// The number of its bytes, including the empty line.
    pub length: usize,
}

impl ResponseHead {
    /// Parses the start of a response. Returns `None` if it needs more bytes.
    pub fn parse(bytes: &[u8]) -> io::Result<Option<ResponseHead>> {
        let mut headers = [httparse::EMPTY_HEADER; MAX_HEADERS];
        let mut parsed = httparse::Response::new(&mut headers);
        let progress = parsed.parse(bytes).map_err(|_| invalid("invalid headers"))?;
        let httparse::Status::Complete(length) = progress else { return Ok(None) };
        Ok(parsed.code.map(|status| ResponseHead {
            status,
            headers: owned(parsed.headers),
            length,
        }))
    }
}

/// Appends the line of a header to a message.
pub fn write_header(message: &mut Vec<u8>, name: &str, value: &[u8]) {
    message.extend([name.as_bytes(), b": ", value, b"\r\n"].concat());
}

/// Returns the value of the first header with a name.
pub fn find<'a>(headers: &'a [Header], name: &str) -> Option<&'a [u8]> {
    headers.iter().find(|header| header.name.eq_ignore_ascii_case(name)).map(|h| &h.value[..])
}

/// Returns whether a header has `item` in its comma-separated list.
pub(crate) fn lists(headers: &[Header], name: &str, item: &str) -> bool {
    let named = headers.iter().filter(|header| header.name.eq_ignore_ascii_case(name));
    named
        .flat_map(|header| header.value.split(|&byte| byte == b','))
        .any(|listed| listed.trim_ascii().eq_ignore_ascii_case(item.as_bytes()))
}

pub(crate) fn owned(headers: &[httparse::Header]) -> Vec<Header> {
    headers.iter().map(|h| Header { name: h.name.into(), value: h.value.into() }).collect()
}

pub(crate) fn length(digits: &[u8], radix: u32) -> io::Result<usize> {
    usize::from_str_radix(String::from_utf8_lossy(digits).trim(), radix)
        .map_err(|_| invalid("an HTTP body has an invalid length"))
}

fn read_line(peer: &mut Peer, limit: usize) -> io::Result<&[u8]> {
    for end in 0..limit {
        if peer.peek(end + 1)?[end] == b'\n' {
            return peer.take(end + 1);
        }
    }
    Err(invalid(&format!("the HTTP headers exceed the limit of {} KiB", MAX_HEAD >> 10)))
}

/// Reads up to and including an empty line.
pub(crate) fn read_head(peer: &mut Peer) -> io::Result<Vec<u8>> {
    let mut head = Vec::new();
    loop {
        let line = read_line(peer, MAX_HEAD - head.len())?;
        head.extend_from_slice(line);
        if line.trim_ascii().is_empty() {
            return Ok(head);
        }
    }
}

/// Reads a body, or returns `None` if the headers do not say where it ends.
pub(crate) fn read_body(peer: &mut Peer, headers: &[Header]) -> io::Result<Option<Vec<u8>>> {
    if !lists(headers, "transfer-encoding", "chunked") {
        let Some(digits) = find(headers, "content-length") else { return Ok(None) };
        return Ok(Some(peer.take(length(digits, 10)?)?.to_vec()));
    }
    let mut body = Vec::new();
    loop {
        let line = read_line(peer, MAX_HEAD)?;
        let size = length(line.split(|&byte| byte == b';').next().unwrap_or(line), 16)?;
        if size == 0 {
            read_head(peer)?;
            return Ok(Some(body));
        }
        if size > MAX_MESSAGE - body.len() {
            return Err(too_large());
        }
        body.extend_from_slice(peer.take(size)?);
        if peer.take(2)? != b"\r\n" {
            return Err(invalid("an HTTP chunk is longer than its declared size"));
        }
    }
}

/// Returns the data in the whole chunks of a body that may be incomplete.
pub fn without_chunks(mut rest: &[u8]) -> Vec<u8> {
    let mut body = Vec::new();
    while let Ok(httparse::Status::Complete((start, size @ 1..))) = httparse::parse_chunk_size(rest)
        && let Ok(size) = usize::try_from(size)
        && let Some((data, after)) = rest[start..].split_at_checked(size)
    {
        body.extend(data);
        rest = after.trim_ascii_start();
    }
    body
}
