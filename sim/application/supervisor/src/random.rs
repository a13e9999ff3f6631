//! Random names and passwords.

use std::fs::File;
use std::io::{self, Read as _};

/// Returns 16 random hexadecimal digits.
pub fn random_id() -> io::Result<String> {
    let mut bytes = [0; 8];
    File::open("/dev/urandom")
        .and_then(|mut file| file.read_exact(&mut bytes))
        .map_err(|error| io::Error::other(format!("cannot read /dev/urandom: {error}")))?;
    Ok(format!("{:016x}", u64::from_be_bytes(bytes)))
}
