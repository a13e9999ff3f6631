//! The framing between a scripted client and a scripted server.

use std::net::{Ipv4Addr, TcpListener};
use std::sync::{Arc, Mutex};
use std::thread;

use seedlog_clock::Clock;
use seedlog_proxy::{
    Address, Decision, ErrorKind, Framing, Interceptor, Peer, Proxy, Request, Response,
    ServerClock, Session, Socket, Transaction, lock,
};
use seedlog_scram::{Algorithm, ClientExchange};

use super::{joined, object};
use crate::mongodb::bson::{Document, Value};
use crate::mongodb::client::{Client, receive, send};
use crate::mongodb::framing::MongoFraming;
use crate::mongodb::wire::Message;

type Log = Arc<Mutex<Vec<String>>>;

/// Logs the values of each transaction, and fails those named `conflict` and `partial`.
#[derive(Default)]
struct Recorder {
    log: Log,
    values: Vec<String>,
}

impl Recorder {
    fn position(&self, word: &str) -> Option<usize> {
        self.values.iter().position(|value| value == word)
    }
}

impl Interceptor for Recorder {
    fn connect(&self) -> Option<Box<dyn Session>> {
        Some(Box::new(Recorder { log: self.log.clone(), values: Vec::new() }))
    }
}

impl Session for Recorder {
    fn request(&mut self, request: &Request) -> Decision {
        let Request::Sql { statements, .. } = request else { return Decision::Close };
        self.values.extend(statements.iter().map(|statement| joined(&statement.values)));
        let failing = self.position("conflict").or(self.position("partial"));
        failing.map_or(Decision::Forward, |_| Decision::Fail(0))
    }

    fn response(&mut self, response: &Response) -> bool {
        let Response::Sql { transaction, .. } = response else { return false };
        if *transaction != Transaction::Open {
            lock(&self.log).push(format!("{transaction:?} {}", self.values.join(" ")));
            self.values.clear();
        }
        true
    }

    fn error_kind(&self) -> ErrorKind {
        self.position("partial").map_or(ErrorKind::Conflict, |_| ErrorKind::PartialBulk)
    }

    fn failing_statement(&self) -> usize {
        self.position("partial").unwrap()
    }

    fn new_session(&self) -> Option<Box<dyn Session>> {
        self.connect()
    }

    fn problem(&mut self, text: &str) {
        lock(&self.log).push(text.into());
    }
}

pub struct Fixture {
    proxy: Proxy,
    log: Log,
}

impl Fixture {
    pub fn new(framing: Arc<dyn Framing>, log: Log) -> Fixture {
        let recorder = Arc::new(Recorder { log: log.clone(), values: Vec::new() });
        let proxy = Proxy::start(framing, recorder, &Clock::real(), ServerClock::Shared);
        Fixture { proxy: proxy.unwrap(), log }
    }

    /// Starts a server that logs the names of the commands of some consecutive connections.
    fn scripted(connections: usize) -> Fixture {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let address = Address::Tcp(vec![listener.local_addr().unwrap()]);
        let framing = Arc::new(MongoFraming::new(address, Arc::default()));
        let fixture = Fixture::new(framing, Log::default());
        let log = fixture.log.clone();
        thread::spawn(move || {
            for stream in listener.incoming().take(connections) {
                let mut peer = Peer::new(Arc::new(Socket::tcp(stream.unwrap()).unwrap()));
                while let Some(request) = receive(&mut peer).ok().and_then(Message::decode) {
                    lock(&log).push(request.body.first_name().into());
                    let body = object("{'ok': 1, 'n': 1, 'hosts': ['server']}");
                    send(&mut peer, &request.response(body)).unwrap();
                }
            }
        });
        fixture
    }

    fn connect(&self) -> Client {
        Client::connect(&Address::Tcp(vec![self.proxy.address()])).unwrap()
    }

    /// Runs a command on a new connection.
    pub fn run(&self, command: Document) -> Document {
        let database = command.get("$db").text().unwrap_or("shop").to_owned();
        self.connect().exchange(&Message::command(&database, command)).unwrap().body
    }
}

pub fn insert(id: &str) -> Document {
    object(&format!("{{'insert': 'orders', 'documents': [{{'_id': '{id}'}}]}}"))
}

pub fn commit() -> Document {
    object("{'commitTransaction': 1, '$db': 'admin'}")
}

pub fn retryable(command: Document, number: i64) -> Document {
    let session = object("{'id': {'$uuid': '00000000-0000-4000-8000-000000000001'}}");
    command.with("lsid", session).with("txnNumber", number)
}

pub fn in_transaction(command: Document, number: i64) -> Document {
    retryable(command, number).with("autocommit", false)
}

#[test]
fn a_transaction_spans_connections() {
    let fixture = Fixture::scripted(3);
    fixture.run(in_transaction(insert("a"), 1));
    fixture.run(insert("b"));
    fixture.run(in_transaction(commit(), 1));
    let expected = ["insert", "insert", "Committed b", "commitTransaction", "Committed a"];
    assert_eq!(*lock(&fixture.log), expected);
}

#[test]
fn a_conflict_aborts_the_transaction_in_the_server() {
    let fixture = Fixture::scripted(1);
    let response = fixture.run(in_transaction(insert("conflict"), 1));
    assert_eq!(response.get("code").integer(), Some(112));
    assert_eq!(*lock(&fixture.log), ["abortTransaction", "RolledBack conflict"]);
}

#[test]
fn an_unacknowledged_write_gets_no_response_and_hello_names_the_proxy() {
    let fixture = Fixture::scripted(1);
    let mut client = fixture.connect();
    let mut write = Message::command("shop", insert("a"));
    write.more_to_come = true;
    send(&mut client.peer, &write).unwrap();
    let response = client.run("admin", object("{'hello': 1}")).unwrap();
    assert_eq!(response.get("hosts").items(), [fixture.proxy.address().to_string().into()]);
    assert_eq!(*lock(&fixture.log), ["insert", "Committed a", "hello"]);
}

fn sasl_step(client: &mut Client, command: &str, token: &str) -> Document {
    let payload = Value::Binary { subtype: 0, bytes: token.into() };
    let request = Message::command("admin", object(command).with("payload", payload));
    client.exchange(&request).unwrap().body
}

#[test]
fn the_proxy_completes_a_login_with_a_known_password() {
    let fixture = Fixture::scripted(1);
    let mut client = fixture.connect();
    for password in ["shop", "test", "unknown"] {
        let (exchange, first) = ClientExchange::new(Algorithm::Sha256, "shop", password);
        let start = "{'saslStart': 1, 'mechanism': 'SCRAM-SHA-256'}";
        let challenge = sasl_step(&mut client, start, &first);
        let Value::Binary { bytes, .. } = challenge.get("payload") else { panic!("no challenge") };
        let (proof, _) = exchange.prove(bytes).unwrap();
        let response = sasl_step(&mut client, "{'saslContinue': 1}", &proof);
        assert_eq!(response.get("ok").is_true(), password != "unknown");
    }
    assert!(lock(&fixture.log).last().unwrap().contains("--password-file"));
}
