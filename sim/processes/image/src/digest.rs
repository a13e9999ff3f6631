//! The SHA-256 digests that identify the parts of an image.

use std::fmt::{self, Display, Formatter};
use std::io::{self, Read};

use data_encoding::HEXLOWER;
use ring::digest::{Context, SHA256};

use crate::error::Error;

const PREFIX: &str = "sha256:";

/// It has only hexadecimal digits, so it is safe as a file name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Digest(String);

impl Digest {
    pub fn from_hex(hex: &str) -> Option<Digest> {
        let is_digit = |byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
        (hex.len() == 64 && hex.bytes().all(is_digit)).then(|| Digest(hex.into()))
    }

    pub fn parse(text: &str) -> Result<Digest, Error> {
        let digest = text.strip_prefix(PREFIX).and_then(Digest::from_hex);
        digest.ok_or_else(|| Error::Algorithm(text.into()))
    }

    pub fn of(bytes: &[u8]) -> Digest {
        Digest::encode(ring::digest::digest(&SHA256, bytes))
    }

    fn encode(digest: ring::digest::Digest) -> Digest {
        Digest(HEXLOWER.encode(digest.as_ref()))
    }

    pub fn hex(&self) -> &str {
        &self.0
    }

    pub fn verify(&self, name: &str, found: &Digest) -> Result<(), Error> {
        if self == found {
            return Ok(());
        }
        let expected = self.to_string();
        Err(Error::Digest { name: name.into(), expected, found: found.to_string() })
    }
}

impl Display for Digest {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{PREFIX}{}", self.0)
    }
}

/// Computes the digest of the bytes that are read through it.
pub struct Hashing<R> {
    inner: R,
    context: Context,
}

impl<R: Read> Hashing<R> {
    pub fn new(inner: R) -> Hashing<R> {
        Hashing { inner, context: Context::new(&SHA256) }
    }

    /// Reads the remaining bytes too, up to a limit.
    pub fn finish(mut self, limit: u64) -> io::Result<Digest> {
        io::copy(&mut self.by_ref().take(limit), &mut io::sink())?;
        Ok(Digest::encode(self.context.finish()))
    }
}

impl<R: Read> Read for Hashing<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.inner.read(buffer)?;
        self.context.update(&buffer[..count]);
        Ok(count)
    }
}
