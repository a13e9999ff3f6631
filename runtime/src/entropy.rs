//! Random bytes from the operating system.

use std::fs::File;
use std::io::Read;

/// Returns `N` random bytes.
pub fn random_bytes<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    let read = File::open("/dev/urandom").and_then(|mut file| file.read_exact(&mut bytes));
    read.expect("/dev/urandom should be readable");
    bytes
}

/// Returns a random seed for one incarnation of a state machine.
pub fn seed() -> [u8; 32] {
    random_bytes()
}
