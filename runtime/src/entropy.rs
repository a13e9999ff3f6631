//! Random bytes from the operating system.

use ring::rand::{SecureRandom, SystemRandom};

/// Returns `N` random bytes. This needs no file descriptor, of which there may be none left.
pub fn random_bytes<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    SystemRandom::new().fill(&mut bytes).expect("the system should provide random bytes");
    bytes
}

/// Returns a random seed for one incarnation of a state machine.
pub fn seed() -> [u8; 32] {
    random_bytes()
}
