//! End-to-end tests that run `seedlog` as a process on the loopback interface.
//!
//! Some tests need other programs, which `scripts/install-test-tools` installs. A test that lacks
//! one prints a `skipped:` line to stderr and passes.

mod access;
mod accounts;
mod applications;
mod broker_kills;
mod command;
mod configuration;
mod connect;
mod console;
mod damage;
mod data;
mod duplicates;
mod extremes;
#[cfg(target_os = "linux")]
mod failing_disks;
mod groups;
mod kafka;
mod keys;
mod limits;
mod load;
mod malformed;
mod many_clients;
mod mirror;
mod pages;
mod peers;
mod processes;
mod protocol;
mod recordings;
mod security;
mod served;
mod services;
#[cfg(target_os = "linux")]
mod small_disk;
mod stock_clients;
mod streams;
mod support;
mod tools;
mod transactions;
mod web_consoles;
