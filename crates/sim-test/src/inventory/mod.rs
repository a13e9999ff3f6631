//! Lists everything that the application writes.

pub mod bookkeeping;
