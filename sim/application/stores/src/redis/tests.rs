//! Tests the parsers, and the proxy in front of the installed server.

use std::io::Write as _;
use std::net::TcpStream;
use std::sync::{Arc, Mutex};
use std::time::SystemTime;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use seedlog_clock::Clock;
use seedlog_proxy::resp::Value;
use seedlog_proxy::{
    Address, Decision, ErrorKind, Interceptor, Proxy, Request, Response, ServerClock, Session,
    Statement, StatementDetails, lock,
};

use super::catalog::Catalog;
use super::client::Client;
use super::command::Command;
use super::connection::rewritten;
use super::journal::Located;
use super::server;
use super::statements::Description;
use crate::error::{StoreError, StoreErrorKind};
use crate::pattern;
use crate::store::{InitialData, Settings, Store, TrialStore};

/// Logs each statement with its rows. A request with the value `fail` gets an error.
#[derive(Clone, Default)]
struct Recorder {
    log: Arc<Mutex<Vec<String>>>,
    details: Vec<StatementDetails>,
}

fn label(details: &StatementDetails) -> String {
    format!("{} {}", details.command.as_ref().unwrap(), details.name)
}

impl Interceptor for Recorder {
    fn connect(&self) -> Option<Box<dyn Session>> {
        Some(Box::new(self.clone()))
    }
}

impl Session for Recorder {
    fn describe(&mut self, details: Vec<StatementDetails>) {
        self.details = details;
    }

    fn request(&mut self, request: &Request) -> Decision {
        let Request::Sql { statements, .. } = request else { panic!("{request:?}") };
        let mut values = statements.iter().flat_map(|statement| &statement.values);
        if values.any(|value| value == b"fail") { Decision::Fail(0) } else { Decision::Forward }
    }

    fn error_kind(&self) -> ErrorKind {
        if self.details[0].is_guarded { ErrorKind::Conflict } else { ErrorKind::ReadOnly }
    }

    fn nested(&mut self, _statements: &[Statement], details: &[StatementDetails]) {
        for details in details {
            let condition = if details.is_conditional { " NX" } else { "" };
            lock(&self.log).push(label(details) + condition);
        }
    }

    fn statement_failed(&mut self, index: usize, code: &str) {
        lock(&self.log).push(format!("{code} at {index}"));
    }

    fn response(&mut self, response: &Response) -> bool {
        let Response::Sql { results, error, .. } = response else { panic!("{response:?}") };
        for (details, result) in self.details.iter().zip(results) {
            let result = error.clone().unwrap_or(result.rows.unwrap().to_string());
            lock(&self.log).push(format!("{}={result}", label(details)));
        }
        true
    }

    fn problem(&mut self, text: &str) {
        lock(&self.log).push(text.into());
    }
}

fn prepare(text: &str) -> Option<Result<Box<dyn Store>, StoreError>> {
    let data = InitialData::File { path: "init.redis".into(), text: text.into() };
    match server::prepare(&Settings::new(data, || false)) {
        Err(error) if error.kind() == StoreErrorKind::NotInstalled => {
            writeln!(std::io::stderr(), "skipped: {error}").unwrap();
            None
        }
        result => Some(result),
    }
}

struct Fixture {
    proxy: Proxy,
    recorder: Recorder,
    trial: Box<dyn TrialStore>,
    _store: Box<dyn Store>,
}

fn show(value: &Value) -> String {
    if let Value::Error(text) = value {
        return String::from_utf8_lossy(text).split(' ').next().unwrap().into();
    }
    String::from_utf8(value.leaves().join(&b',')).unwrap()
}

/// Sends commands as one pipeline, and returns the replies.
fn run(client: &mut Client, commands: &str) -> String {
    for line in commands.split(';') {
        client.send(&Command::from_line(line.as_bytes()).unwrap().unwrap());
    }
    Vec::from_iter(commands.split(';').map(|_| show(&client.receive().unwrap()))).join(";")
}

impl Fixture {
    fn new(text: &str) -> Option<Fixture> {
        let store = prepare(text)?.unwrap();
        let clock = Clock::real();
        let trial = store.start_trial(&clock).unwrap();
        let recorder = Recorder::default();
        let interceptor = Arc::new(recorder.clone());
        let proxy = Proxy::start(trial.framing(), interceptor, &clock, ServerClock::Shared);
        Some(Fixture { proxy: proxy.unwrap(), recorder, trial, _store: store })
    }

    fn client(&self) -> Client {
        Client::connect(&Address::Tcp(vec![self.proxy.address()])).unwrap()
    }

    fn run(&self, commands: &str) -> String {
        run(&mut self.client(), commands)
    }

    fn log(&self) -> String {
        std::mem::take(&mut *lock(&self.recorder.log)).join("; ")
    }

    fn rows(&mut self) -> String {
        let tables = self.trial.read().unwrap().unwrap().tables;
        let rows = tables.iter().flat_map(|table| &table.rows).map(|row| {
            let mut values = Vec::from_iter(row.values.iter().flatten().cloned());
            values.extend(row.expiry.map(|_| b"expires".to_vec()));
            String::from_utf8(values.join(&b' ')).unwrap()
        });
        Vec::from_iter(rows).join("; ")
    }
}

#[test]
fn keys_are_grouped_without_their_ids() {
    for [key, expected] in [
        ["shop:v1:order:17:lines", "shop:v1:order:*:lines"],
        ["orderCache::731900001", "orderCache::*"],
        ["last_order-17", "last_order-*"],
        ["abcdefab-0000-4000-8000-abc731900001", "*"],
        ["user:ann@example.com", "user:*"],
        ["session:VStGXR_ZjdHiB-myT", "session:*"],
        ["shop:order-17_lock", "shop:order-*_lock"],
        ["seen:abcdefab-face-4000-8000-abcdefabcdef", "seen:*"],
        ["orders:pending", "orders:pending"],
    ] {
        assert_eq!(pattern::of_key(0, key.as_bytes()), expected);
    }
    assert_eq!(pattern::of_key(3, b"\xac\xed\x00\x05t\x00\x03a:1"), "db3/a:*");
}

#[test]
fn a_snapshot_has_the_changed_keys_of_each_type() {
    let Some(mut redis) = Fixture::new("# Data\nSET same 1\n\nSET a 5\n") else { return };
    redis.run(
        "INCR a; HSET b x 1 y 2 7 z; HINCRBY b x 2; RPUSH c x x y; RPOP c; SADD d x y; SREM d y;
         ZADD e .1 x; ZINCRBY e .2 x; XADD f 1-1 x y; SET g 1; UNLINK g; SET g 1; GETDEL g",
    );
    let expected = "a 6; b 7 z; b 3 2; c x; c x; d x; e x 0.3; f 1-1 y";
    assert_eq!(redis.rows(), expected);
    redis.run("SWAPDB 0 200; SWAPDB 0 200");
    assert_eq!(redis.rows(), expected);
    redis.run("FLUSHDB");
    assert_eq!(redis.rows(), "");
}

#[test]
fn a_snapshot_keeps_what_has_expired_or_was_trimmed() {
    let Some(mut redis) = Fixture::new("") else { return };
    let replies = redis.run(
        "SET a 1 EX 60; PEXPIREAT a 1; EXISTS a; LPUSH b x y; LTRIM b 0 0;
         XADD c MAXLEN 1 1-1 n x; XADD c MAXLEN ~ 1 1-2 n y; RPUSH d x y; LTRIM d 1 -1",
    );
    assert!(replies.starts_with("OK;1;0;"), "{replies}");
    assert_eq!(redis.rows(), "a 1 expires; b x; b y; c 1-1 x; c 1-2 y; d y");
}

#[test]
fn each_command_of_a_pipeline_has_its_own_result() {
    let Some(redis) = Fixture::new("") else { return };
    let replies =
        redis.run("AUTH ann x; SETNX a 1; SET b fail; SETNX a 2; MGET a b; SELECT 20; DEL a");
    assert_eq!(replies, "OK;1;READONLY;0;1;OK;0");
    let expected = "SETNX a=1; SET b=READONLY; SETNX a=0; MGET a=1; MGET b=0; DEL db20/a=0";
    assert_eq!(redis.log(), expected);
}

#[test]
fn a_transaction_fails_as_on_a_real_server() {
    let Some(mut redis) = Fixture::new("") else { return };
    assert_eq!(redis.run("MULTI; SET a fail; EXEC; EXISTS a"), "OK;QUEUED;EXECABORT;0");
    assert_eq!(redis.run("WATCH a; MULTI; SET a fail; EXEC"), "OK;OK;QUEUED;");
    assert_eq!(redis.log(), "SET a=READONLY; EXISTS a=0; SET a=WATCH");
    redis.run("WATCH a; SET a 1; MULTI; SET b 1; EXEC; MULTI; SADD a x; SET c 1; EXEC");
    assert_eq!(redis.log(), "SET a=1; SET b=WATCH; WRONGTYPE at 0; SADD a=0; SET c=1");
    assert_eq!(redis.rows(), "a 1; c 1");
}

#[test]
fn a_script_reports_what_it_has_written() {
    let file = r##"FUNCTION LOAD "#!lua name=a\nredis.register_function('f', function() \
        redis.call('INCR', 'n') error('late') end)""##;
    let Some(mut redis) = Fixture::new(&file.replace("\\\n", "")) else { return };
    let script = "EVAL \"if redis.call('SET', KEYS[1], 1, 'NX', 'EX', 60) then \
        redis.call('INCR', 'n') redis.call('publish', 'news', 'x') end\" 1 seen:1";
    assert_eq!(redis.run(&format!("EVALSHA 0 0; {script}; {script}")), "NOSCRIPT;;");
    let expected = "SET seen:* NX; INCR n; PUBLISH channel/news; EVAL seen:*=1; EVAL seen:*=0";
    assert_eq!(redis.log(), expected);
    redis.run("FCALL f 1 n");
    assert_eq!(redis.log(), "ERR at 0; INCR n; FCALL n=1");
    assert_eq!(redis.rows(), "news x; n 2; seen:1 1 expires");
}

#[test]
fn subscribers_and_blocked_clients_get_later_writes() {
    let Some(mut redis) = Fixture::new("") else { return };
    for version in [2, 3] {
        let mut client = redis.client();
        run(&mut client, &format!("HELLO {version} AUTH ann x"));
        assert_eq!(run(&mut client, "SUBSCRIBE a"), "subscribe,a,1");
        redis.run("PUBLISH a x");
        assert_eq!(show(&client.receive().unwrap()), "message,a,x");
        client.send(&Command::new("UNSUBSCRIBE", &[]));
        assert_eq!(run(&mut client, "BLPOP other jobs 0"), "unsubscribe,a,0");
        redis.run("RPUSH jobs y");
        assert_eq!(show(&client.receive().unwrap()), "jobs,y");
        assert!(redis.log().contains("BLPOP jobs=1"));
    }
    assert_eq!(redis.rows(), "a x; a x");
}

#[test]
fn inline_commands_and_skipped_replies_work() {
    let Some(redis) = Fixture::new("") else { return };
    let mut stream = TcpStream::connect(redis.proxy.address()).unwrap();
    stream.write_all(b"CLIENT REPLY SKIP\r\nINCR a\r\n\r\nINCR a\nQUIT\n").unwrap();
    assert_eq!(std::io::read_to_string(stream).unwrap(), ":2\r\n+OK\r\n");
}

#[test]
fn an_error_in_the_file_has_its_line() {
    for line in ["SADD a x", "SET b 'x", "BLPOP b 0", "REPLICAOF NO ONE"] {
        let Some(result) = prepare(&format!("SET a 1\n{line}")) else { return };
        let error = result.err().unwrap().to_string();
        assert!(error.starts_with("init.redis:2: "), "{error}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..Default::default() })]

    #[test]
    fn any_bytes_can_be_quoted_and_have_a_printable_pattern(key: Vec<u8>) {
        let line = format!("get \"{}\"", key.escape_ascii());
        let expected = Command::new("GET", &[&key]);
        prop_assert_eq!(Command::from_line(line.as_bytes()), Ok(Some(expected)));
        prop_assert!(pattern::of_key(0, &key).bytes().all(|byte| byte.is_ascii_graphic()));
    }

    #[test]
    fn malformed_commands_can_be_described(
        line in "(SET|EVAL|XREAD|LMPOP|HELLO|CONFIG|PUBLISH|EXPIREAT)\
            ( (EX|STREAMS|AUTH|SET|-1|[0-9]{1,20}|[\"'\\\\x]{1,3})){0,5}",
    ) {
        if let Ok(Some(command)) = Command::from_line(line.as_bytes()) {
            let request = [Located { database: 0, command: rewritten(command) }];
            let catalog = Catalog::default();
            let description = Description::of(&request, &catalog, SystemTime::UNIX_EPOCH);
            let results = description.results(&request, &[Value::Null], &request, &catalog);
            prop_assert_eq!(results.len(), description.statements.len());
        }
    }
}
