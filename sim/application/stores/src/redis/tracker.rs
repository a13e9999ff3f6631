//! Finds out what each write has changed. Its user must keep other writes from running meanwhile.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::sync::Arc;

use seedlog_clock::Clock;
use seedlog_proxy::Address;
use seedlog_proxy::resp::Value;

use super::catalog::Catalog;
use super::client::Client;
use super::command::Command;
use super::journal::{Journal, Located};
use super::keyspace::Keyspace;

/// The commands with which the server records the expiry of a key and of a field.
const EXPIRY_COMMANDS: [&str; 2] = ["UNLINK", "HDEL"];
/// The journal does not have this command.
const PUBLISH: &str = "PUBLISH";
/// These show that a script checks whether a key exists.
const CHECKS: [&str; 3] = ["NX'", "NX\"", "EXISTS"];

pub struct Tracker {
    pub keyspace: Keyspace,
    journal: Journal,
    catalog: Arc<Catalog>,
    clock: Clock,
    /// It subscribes to all channels while a script that may publish runs.
    client: Client,
    /// Those of the words above that any script has mentioned.
    used_by_scripts: BTreeSet<&'static str>,
    loaded_scripts: BTreeSet<Vec<u8>>,
}

impl Tracker {
    pub fn new(
        address: &Address,
        directory: &Path,
        catalog: Arc<Catalog>,
        clock: &Clock,
    ) -> io::Result<Tracker> {
        Ok(Tracker {
            keyspace: Keyspace::new(Client::connect(address)?),
            journal: Journal::open(directory)?,
            catalog,
            clock: clock.clone(),
            client: Client::connect(address)?,
            used_by_scripts: BTreeSet::new(),
            loaded_scripts: BTreeSet::new(),
        })
    }

    /// Looks at a command that may have the source of a script.
    pub fn note_script(&mut self, command: &Command) {
        let names = EXPIRY_COMMANDS.into_iter().chain(CHECKS).chain([PUBLISH]);
        self.used_by_scripts.extend(names.filter(|name| command.mentions(name)));
    }

    pub fn has_script(&mut self, digest: &[u8]) -> io::Result<bool> {
        if !self.loaded_scripts.contains(digest)
            && self.client.call("SCRIPT", &[b"EXISTS", digest])?.items() == [Value::Integer(1)]
        {
            self.loaded_scripts.insert(digest.into());
        }
        Ok(self.loaded_scripts.contains(digest))
    }

    fn may_run_in_script(&self, request: &[Located], name: &str) -> bool {
        self.used_by_scripts.contains(name) && request.iter().any(|sent| sent.command.is_script())
    }

    /// Is called before the server gets a request.
    pub fn begin(&mut self, request: &[Located]) -> io::Result<()> {
        if self.may_run_in_script(request, PUBLISH) {
            self.client.call("PSUBSCRIBE", &[b"*"])?;
        }
        self.apply_journal(&[]).map(drop)
    }

    /// Is called after the server has responded. Returns the changes of the request.
    pub fn finish(&mut self, request: &[Located]) -> io::Result<Vec<Located>> {
        let mut changes = self.apply_journal(request)?;
        if CHECKS.iter().any(|check| self.may_run_in_script(request, check)) {
            restore_condition(&mut changes);
        }
        if self.may_run_in_script(request, PUBLISH) {
            self.client.send(&Command::new("PUNSUBSCRIBE", &[]));
            while let [_kind, _pattern, channel, message] = &self.client.receive()?.leaves()[..] {
                let command = Command::new(PUBLISH, &[channel, message]);
                // The server announces changed keys, and Redisson announces released locks.
                let is_notification =
                    channel.starts_with(b"__key") || channel.starts_with(b"redisson_");
                if !is_notification && request.iter().all(|sent| sent.command != command) {
                    self.keyspace.add_publication(&command);
                    changes.push(Located { database: 0, command });
                }
            }
        }
        Ok(changes)
    }

    /// Applies all new changes, and returns those of a request. Those that follow are the work of
    /// the clients that it has unblocked.
    pub fn apply_journal(&mut self, request: &[Located]) -> io::Result<Vec<Located>> {
        let mut own = Vec::new();
        for mut group in self.journal.read()? {
            group.retain(|change| !self.is_expiry(&change.command, request));
            for change in &group {
                self.keyspace.apply(change, &self.catalog, self.clock.system_time())?;
            }
            if own.is_empty() {
                own = group;
            }
        }
        Ok(own)
    }

    fn is_expiry(&self, change: &Command, request: &[Located]) -> bool {
        let key = change.argument(0);
        let is_requested = |command: &Command| match command.name.as_str() {
            "UNLINK" | "HDEL" | "HGETDEL" | "GETDEL" => self.catalog.has_key(command, key),
            _ => command.is_script() && self.used_by_scripts.contains(change.name.as_str()),
        };
        EXPIRY_COMMANDS.contains(&change.name.as_str())
            && !request.iter().any(|sent| is_requested(&sent.command))
    }
}

/// Takes the only expiring key of a script for the one that it checks. The journal does not have
/// the check, and omits NX if there is a time to live.
fn restore_condition(changes: &mut [Located]) {
    let mut sets = changes.iter_mut().filter(|change| {
        change.command.name == "SET" && change.command.option(2, "PXAT").is_some()
    });
    if let Some(only) = sets.next()
        && sets.next().is_none()
    {
        only.command.arguments.push(b"NX".into());
    }
}
