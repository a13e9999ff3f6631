//! Keeps the commands of a test away from the user's own PostgreSQL servers.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use seedlog::collections::{CollectTree as _, CompactSort as _};
use seedlog_postgres::Address;
use seedlog_stores::POSTGRES;

use super::Peer;
use super::addresses::{Edit, Endpoint, Form, Host, Mention, POSTGRES_PORT, mentions};
use crate::shell::with_variables;
use crate::spec::{Test, is_url};

type Variables = BTreeMap<String, String>;

/// An option has the address of a server of the user.
#[derive(Debug, thiserror::Error)]
#[error(
    "{place}: names your own PostgreSQL server (port {port}), and could change your data there; \
     write {placeholder} instead, for the database of the trial{}",
    if *can_waive { format!(", or allow it with --ignore-call IP:{port}") } else { String::new() }
)]
pub struct DirectAddress {
    place: String,
    port: u16,
    placeholder: &'static str,
    can_waive: bool,
}

/// The server of `--postgres URL`, or with `--postgres FILE` any that the user seems to have.
#[derive(Clone, Default)]
pub struct UserPostgres {
    endpoints: Vec<Endpoint>,
    /// The servers of `--ignore-call`, `--tcp` and `--http`.
    exempt: Vec<SocketAddr>,
    /// The address of the server of `--postgres FILE`.
    private: Option<Address>,
    /// New values, with placeholders, for the inherited variables that name the server of a URL.
    pub redirected: Variables,
}

pub fn inherited_variables() -> Variables {
    let all = std::env::vars_os();
    all.filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()))
        .collect_tree()
}

/// Returns whether `--postgres` always sets a variable.
fn is_postgres_variable(name: &str) -> bool {
    POSTGRES.variables.iter().any(|variable| variable.names.contains(&name))
}

/// Returns the assignments of `--env` that apply to the scripts, and those of each process.
fn given_variables(test: &Test) -> Vec<Variables> {
    let own = test.processes.iter().map(|process| process.env.as_slice());
    let mut all = Vec::new();
    for own in own.chain([[].as_slice()]) {
        let pairs = test.spec.env.iter().chain(own).filter_map(|given| given.split_once('='));
        all.push(pairs.map(|(name, value)| (name.into(), with_variables(value))).collect_tree());
    }
    all
}

/// Returns `NAME=VALUE`. For a name such as `DB_PORT`, a NUL and `DB_HOST=VALUE` follow.
fn assignments(name: &str, all: &Variables) -> String {
    let host = name.replace("PORT", "HOST").replace("Port", "Host").replace("port", "host");
    match all.get(&host).filter(|_| host != name) {
        Some(value) => format!("{name}={}\0{host}={value}", all[name]),
        None => format!("{name}={}", all[name]),
    }
}

/// Returns whether a byte is in a comment, or in the default of `${NAME:default}`.
fn is_inactive(text: &str, at: usize) -> bool {
    let line = text[..at].rsplit('\n').next().unwrap_or_default().trim_start();
    ["#", "//", ";", "<!--"].iter().any(|mark| line.starts_with(mark))
        || line.rsplit_once("${").is_some_and(|(_, inside)| !inside.contains('}'))
}

impl UserPostgres {
    /// `address` is that of the server which has the databases of the trials.
    pub fn new(test: &Test, address: Address, inherited: &Variables) -> UserPostgres {
        match test.spec.postgres.as_deref().filter(|given| is_url(given)) {
            Some(url) => UserPostgres::of_url(test, &with_variables(url), address, inherited),
            None => UserPostgres::besides_private(test, address, inherited),
        }
    }

    fn of_url(test: &Test, url: &str, address: Address, inherited: &Variables) -> UserPostgres {
        let addresses = match address {
            Address::Tcp(addresses) => addresses,
            Address::Unix(path) => Vec::from_iter(Peer::Unix(path).address()),
        };
        let mut servers = UserPostgres::default();
        servers.endpoints.extend(addresses.iter().copied().map(Endpoint::from));
        if let Some(Mention { endpoint, .. }) = mentions(url).into_iter().next()
            && let Some(address) = addresses.first()
            && matches!(endpoint.host, Host::Name(_))
        {
            servers.endpoints.push(Endpoint { port: address.port(), ..endpoint });
        }
        let given = given_variables(test);
        for name in inherited.keys().filter(|name| !is_postgres_variable(name)) {
            if !given.iter().all(|variables| variables.contains_key(name)) {
                servers.redirect(assignments(name, inherited));
            }
        }
        servers
    }

    fn besides_private(test: &Test, address: Address, inherited: &Variables) -> UserPostgres {
        let mut endpoints = vec![Endpoint { host: Host::Unknown, port: POSTGRES_PORT }];
        for variables in given_variables(test).iter().chain([inherited]) {
            let found = variables.keys().flat_map(|name| mentions(&assignments(name, variables)));
            let found = found.filter(|mention| mention.form != Form::Other);
            endpoints.extend(found.map(|mention| mention.endpoint));
        }
        let exempt = test.named_addresses();
        UserPostgres { endpoints, exempt, private: Some(address), redirected: Variables::new() }
    }

    pub const fn can_waive(&self) -> bool {
        self.private.is_some()
    }

    fn is_exempt(&self, endpoint: &Endpoint) -> bool {
        self.exempt.iter().any(|address| endpoint.may_be_at(*address))
    }

    pub fn is_reached_by(&self, peer: &Peer) -> bool {
        let Some(address) = peer.address() else { return false };
        let is_private = match &self.private {
            Some(Address::Tcp(addresses)) => addresses.contains(&address),
            Some(Address::Unix(path)) => *peer == Peer::Unix(path.clone()),
            None => return self.endpoints.contains(&address.into()),
        };
        self.endpoints.iter().any(|endpoint| endpoint.may_be_at(address))
            && !is_private
            && !self.is_exempt(&address.into())
            // A variable may name a server that is down, and whose port a proxy now has.
            && !peer.is_this_process()
    }

    fn mentions_in(&self, text: &str) -> Vec<Mention> {
        let mut found = mentions(text);
        found.retain(|Mention { endpoint, .. }| {
            self.endpoints.iter().any(|known| known.matches(endpoint)) && !self.is_exempt(endpoint)
        });
        found
    }

    fn redirect(&mut self, mut assignments: String) {
        let found = self.mentions_in(&assignments);
        if found.is_empty() {
            return;
        }
        let mut edits = Vec::from_iter(found.into_iter().flat_map(|mention| mention.edits));
        edits.compact_sort_by_key(|edit| edit.bytes.start);
        edits.dedup_by(|next, previous| next.bytes.start < previous.bytes.end);
        for Edit { bytes, text } in edits.into_iter().rev() {
            assignments.replace_range(bytes, text);
        }
        let pairs = assignments.split('\0').filter_map(|assignment| assignment.split_once('='));
        self.redirected.extend(pairs.map(|(name, value)| (name.into(), value.into())));
    }

    fn check_text(&self, place: &str, text: &str) -> Result<(), DirectAddress> {
        let text = with_variables(text);
        let mut found = self.mentions_in(&text).into_iter();
        let found = found.find(|mention| !is_inactive(&text, mention.edits[0].bytes.start));
        let Some(Mention { endpoint, form, .. }) = found else { return Ok(()) };
        let placeholder = match form {
            Form::Url => "{postgres}",
            Form::Jdbc => "{postgres-jdbc}",
            Form::PostgresSettings | Form::Other => "{postgres-host} and {postgres-port}",
        };
        let can_waive = self.can_waive();
        Err(DirectAddress { place: place.into(), port: endpoint.port, placeholder, can_waive })
    }

    /// Fails if an option names one of the servers. `--input-command` may read samples there.
    pub fn check_options(&self, test: &Test) -> Result<(), DirectAddress> {
        // In a private network, these addresses lead to the private server.
        if test.options.isolate && self.private.is_some() {
            return Ok(());
        }
        self.check_text("--setup", test.options.setup.as_deref().unwrap_or_default())?;
        for (number, step) in (1..).zip(&test.options.step) {
            let command = step.command.as_deref().unwrap_or_default();
            self.check_text(&format!("command of step {number}"), command)?;
        }
        self.check_text("--reset", test.spec.reset.as_deref().unwrap_or_default())?;
        self.check_text("--check", test.spec.check.as_deref().unwrap_or_default())?;
        self.check_text("--send-command", test.spec.send_command.as_deref().unwrap_or_default())?;
        for process in &test.processes {
            self.check_text(&format!("command of {}", process.name), &process.command.join(" "))?;
        }
        // Settings may name other servers that the application never uses.
        if self.private.is_some() {
            return Ok(());
        }
        for variables in given_variables(test) {
            for name in variables.keys() {
                self.check_text(&format!("--env {name}"), &assignments(name, &variables))?;
            }
        }
        for template in &test.templates {
            self.check_text(&format!("--template {}", template.name.display()), &template.text)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::tests::{spec, test_of};

    const URL: &str = "postgres://localhost/shop";

    fn test_with(postgres: &str) -> Test {
        let mut test = test_of(spec()).unwrap();
        test.spec.postgres = Some(postgres.into());
        test
    }

    fn servers(test: &Test, inherited: &[&str]) -> UserPostgres {
        let pairs = inherited.iter().filter_map(|assignment| assignment.split_once('='));
        let inherited = pairs.map(|(name, value)| (name.into(), value.into())).collect();
        UserPostgres::new(test, Address::Unix("/test/.s.PGSQL.5432".into()), &inherited)
    }

    #[test]
    fn the_server_is_refused_in_each_spelling() {
        let servers = servers(&test_with(URL), &[]);
        for text in [
            "psql postgres://a:b@127.0.0.1:5432/other",
            "postgresql+psycopg://LOCALHOST/shop",
            "jdbc:postgresql://[::1]:5432/shop",
            "postgres:///shop?host=/tmp&port=5432",
            "psql 'host=127.1 port=5432'",
            "Host=localhost;Database=shop",
            "psql -h {postgres-host} -p 5432",
            "psql -p5432",
            "PGPORT=5432 psql",
            "app --db 0.0.0.0:5432",
            "db:\n  host: localhost\n  port: 5432",
            r#"{"port":5432}"#,
        ] {
            assert!(servers.check_text("", text).is_err(), "{text}");
        }
        for text in [
            "psql {postgres} -c 'select 5432'; psql -h localhost; redis-cli -p 6379",
            "postgres://localhost:{postgres-port}/shop postgres://localhost:54321/shop",
            "psql -h other.invalid -p 5432 postgres://other.invalid/shop",
            "# port: 5432\nurl: ${DATABASE_URL:postgres://localhost:5432/shop}",
        ] {
            assert!(servers.check_text("", text).is_ok(), "{text}");
        }
    }

    #[test]
    fn inherited_variables_lead_to_the_proxy() {
        let inherited = [
            "A=jdbc:postgresql://localhost:5432/shop?a=b",
            "B=host=/tmp port=5432",
            "C_HOST=::1",
            "C_PORT=5432",
            "D_HOST=other.invalid",
            "D_PORT=5432",
            "PGPORT=5432",
        ];
        let expected = [
            "jdbc:postgresql://{postgres-host}:{postgres-port}/shop?a=b",
            "host={postgres-host} port={postgres-port}",
            "{postgres-host}",
            "{postgres-port}",
        ];
        let redirected = servers(&test_with(URL), &inherited).redirected;
        assert_eq!(Vec::from_iter(redirected.into_values()), expected);
    }

    #[test]
    fn with_a_file_other_servers_need_a_waiver() {
        let mut test = test_with("schema.sql");
        test.spec.env = vec!["A=port=5001 dbname=a".into(), "B=postgres://localhost:5002".into()];
        test.options.ignore_call = vec!["127.0.0.1:5002".into()];
        let servers = servers(&test, &["C=postgres://[::1]:5003/c", "D=redis://localhost:5004"]);
        let mut ports = vec![5001, 5002, 5003, 5004, 5432];
        ports.retain(|port| servers.is_reached_by(&Peer::Tcp(([127, 0, 0, 1], *port).into())));
        assert_eq!(ports, [5001, 5003, 5432]);
        test.spec.reset = Some("psql -p 5003".into());
        assert!(servers.check_options(&test).is_err());
    }
}
