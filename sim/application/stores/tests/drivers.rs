//! Runs the programs in `examples/drivers` through the proxy of each store.
#![cfg(test)]

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, Mutex};

use seedlog_clock::Clock;
use seedlog_proxy::{
    Decision, ErrorKind, Interceptor, Proxy, Request, Response, Session, Transaction, Verb, lock,
};
use seedlog_stores::{InitialData, MONGODB, MYSQL, Product, REDIS, Settings, Store};

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../examples/drivers");
const WORDS: [&str; 5] = ["single", "first", "second", "rejected", "last"];

fn words_in<'a>(values: impl Iterator<Item = &'a Vec<u8>>) -> Vec<&'static str> {
    let text: String = values.map(|value| String::from_utf8_lossy(value)).collect();
    WORDS.into_iter().filter(|word| text.contains(word)).collect()
}

#[derive(Default)]
struct Seen {
    /// The words that each transaction has written.
    commits: Vec<String>,
    returned: BTreeSet<&'static str>,
    errors: BTreeSet<String>,
    problems: Vec<String>,
}

#[derive(Default)]
struct Recorder {
    seen: Arc<Mutex<Seen>>,
    uncommitted: Vec<&'static str>,
}

impl Interceptor for Recorder {
    fn connect(&self) -> Option<Box<dyn Session>> {
        Some(Box::new(Recorder { seen: self.seen.clone(), uncommitted: Vec::new() }))
    }
}

impl Session for Recorder {
    fn request(&mut self, request: &Request) -> Decision {
        let Request::Sql { statements, .. } = request else { return Decision::Close };
        let writes = statements.iter().filter(|statement| statement.verb != Verb::Select);
        let words = words_in(writes.flat_map(|statement| &statement.values));
        if words.contains(&"rejected") {
            return Decision::Fail(0);
        }
        self.uncommitted.extend(words);
        Decision::Forward
    }

    fn response(&mut self, response: &Response) -> bool {
        let Response::Sql { results, error, transaction } = response else { return false };
        let mut seen = lock(&self.seen);
        seen.returned.extend(words_in(results.iter().flat_map(|result| &result.values)));
        seen.errors.extend(error.clone());
        if *transaction == Transaction::Committed && !self.uncommitted.is_empty() {
            seen.commits.push(self.uncommitted.join(" "));
        }
        if matches!(transaction, Transaction::Committed | Transaction::RolledBack) {
            self.uncommitted.clear();
        }
        true
    }

    fn error_kind(&self) -> ErrorKind {
        ErrorKind::ReadOnly
    }

    fn new_session(&self) -> Option<Box<dyn Session>> {
        self.connect()
    }

    fn problem(&mut self, text: &str) {
        lock(&self.seen).problems.push(text.into());
    }
}

/// Returns the command for a file, if it is a program.
fn command_for(file: &Path) -> Option<Command> {
    let words: &[&str] = match file.extension()?.to_str()? {
        "py" => &["target/venv/bin/python"],
        "js" => &["node"],
        "go" => &["go", "run"],
        "java" => &["java", "-XX:TieredStopAtLevel=1", "-cp", "target/jars/*"],
        _ => return None,
    };
    let mut command = Command::new("timeout");
    command.arg("10m").args(words).arg(file).current_dir(ROOT);
    Some(command)
}

fn check_program(product: &Product, store: &dyn Store, mut command: Command) {
    let name = format!("{command:?}");
    let clock = Clock::real();
    let mut trial = store.start_trial(&clock).unwrap();
    let recorder = Arc::new(Recorder::default());
    let proxy =
        Proxy::start(trial.framing(), recorder.clone(), &clock, trial.server_clock()).unwrap();
    for variable in product.variables {
        let mut value = variable.value.to_owned();
        for (placeholder, text) in trial.placeholders()(proxy.address()) {
            value = value.replace(&format!("{{{placeholder}}}"), &text);
        }
        command.envs(variable.names.iter().map(|name| (name, &value)));
    }
    let output = command.output().unwrap();
    assert!(output.status.success(), "{name}: {}", String::from_utf8_lossy(&output.stderr));
    assert!(!output.stdout.is_empty(), "{name} printed no error");

    let tables = trial.read().unwrap().unwrap().tables;
    let rows = tables.iter().flat_map(|table| &table.rows);
    let stored = words_in(rows.flat_map(|row| row.values.iter().flatten()));
    assert_eq!(stored, ["single", "first", "second", "last"], "{name}");

    let seen = lock(&recorder.seen);
    assert_eq!(seen.commits, ["single", "first second", "last"], "{name}");
    assert!(seen.returned.contains("single"), "{name}: its read was not seen");
    let code = product.error_of_kind(ErrorKind::ReadOnly).unwrap().code;
    assert!(seen.errors.contains(code), "{name}: {:?}", seen.errors);
    assert!(seen.problems.is_empty(), "{name}: {:?}", seen.problems);
}

fn check_drivers(product: &Product) {
    let entries = fs::read_dir(Path::new(ROOT).join(product.option)).unwrap();
    let mut files: BTreeSet<PathBuf> = entries.map(|entry| entry.unwrap().path()).collect();
    let initial = files.extract_if(.., |file| file.file_stem().unwrap() == "init").next();
    let data = initial.map_or(InitialData::Empty, |path| InitialData::File {
        text: fs::read_to_string(&path).unwrap(),
        path,
    });
    let store = (product.prepare)(&Settings::new(data, || false)).unwrap();
    let commands: Vec<Command> = files.iter().filter_map(|file| command_for(file)).collect();
    assert!(commands.len() >= 4, "each language needs a program");
    for command in commands {
        check_program(product, &*store, command);
    }
}

#[test]
#[ignore = "needs the server and examples/drivers/prepare"]
fn mongodb() {
    check_drivers(&MONGODB);
}

#[test]
#[ignore = "needs the server and examples/drivers/prepare"]
fn mysql() {
    check_drivers(&MYSQL);
}

#[test]
#[ignore = "needs the server and examples/drivers/prepare"]
fn redis() {
    check_drivers(&REDIS);
}
