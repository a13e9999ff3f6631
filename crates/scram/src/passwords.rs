//! The passwords that the server of a test tries. SCRAM cannot accept an unknown one, because the
//! server has to prove that it knows it too.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Each attempt takes some milliseconds.
const MAX_PASSWORDS: usize = 200;
/// The password that tests give to applications.
const DEFAULT_PASSWORD: &str = "test";

/// It does not implement `Debug`, so it cannot be printed by accident.
#[derive(Clone, Default)]
pub struct Passwords {
    given: Arc<[String]>,
    /// The position of the last match, at which the next search starts.
    last_match: Arc<AtomicUsize>,
}

impl Passwords {
    pub fn new(passwords: impl IntoIterator<Item = String>) -> Passwords {
        let mut given = Vec::new();
        for password in passwords {
            if given.len() < MAX_PASSWORDS && !given.contains(&password) {
                given.push(password);
            }
        }
        Passwords { given: given.into(), last_match: Arc::default() }
    }

    /// Tries the name of the user, `test` and the given passwords, until `check` has a result.
    pub fn find<T>(&self, user: &str, check: impl Fn(&str) -> Option<T>) -> Option<T> {
        let mut all = vec![user, DEFAULT_PASSWORD];
        all.extend(self.given.iter().map(String::as_str));
        let start = self.last_match.load(Ordering::Relaxed);
        (start..all.len()).chain(0..start).find_map(|position| {
            let result = check(all[position])?;
            self.last_match.store(position, Ordering::Relaxed);
            Some(result)
        })
    }
}
