//! A client, and a session that records each request as text.

use std::sync::{Arc, Mutex};

use seedlog_clock::Clock;
use seedlog_proxy::{
    Address, Decision, ErrorKind, Framing, Interceptor, Peer, Proxy, Request, Response,
    ServerClock, Session, Socket, lock,
};

use crate::mysql::wire::handshake::{Greeting, Login, capability, finish_login};
use crate::mysql::wire::packet::{Channel, command, request};
use crate::mysql::wire::response::{Outcome, Part, Receiver, read_results};

pub fn joined(values: &[Vec<u8>]) -> String {
    String::from_utf8_lossy(&values.join(&b',')).into()
}

#[derive(Clone, Default)]
struct Recorder {
    log: Arc<Mutex<String>>,
    /// The error for the next request.
    error: Arc<Mutex<Option<ErrorKind>>>,
}

impl Interceptor for Recorder {
    fn connect(&self) -> Option<Box<dyn Session>> {
        Some(Box::new(self.clone()))
    }
}

impl Session for Recorder {
    fn request(&mut self, request: &Request) -> Decision {
        let Request::Sql { statements, commits } = request else { unreachable!() };
        let mut log = lock(&self.log);
        for statement in statements {
            let values = joined(&statement.values);
            *log += &format!("{:?} {}({values:.40}) ", statement.verb, statement.object);
        }
        *log += if *commits { "commits " } else { "" };
        lock(&self.error).map_or(Decision::Forward, |_| Decision::Fail(0))
    }

    fn response(&mut self, response: &Response) -> bool {
        let Response::Sql { results, error, transaction } = response else { unreachable!() };
        let mut log = lock(&self.log);
        if let Some(code) = error {
            *log += &format!("error {code} ");
        } else if let Some(result) = results.last() {
            let rows = result.rows.map_or("?".into(), |rows| rows.to_string());
            *log += &format!("{rows}[{:.40}] ", joined(&result.values));
        }
        *log += &format!("{transaction:?}; ");
        true
    }

    fn error_kind(&self) -> ErrorKind {
        lock(&self.error).take().unwrap()
    }

    fn problem(&mut self, text: &str) {
        eprintln!("{text}");
    }
}

struct Discard;

impl Receiver for Discard {
    fn receive(&mut self, _part: Part, _packet: &[u8]) {}

    fn send_file(&mut self, _request: &[u8], server: &mut Channel) -> std::io::Result<()> {
        server.queue(b"7\t8\n");
        server.send(&[])
    }
}

pub struct Application {
    channel: Channel,
    recorder: Recorder,
    _proxy: Proxy,
}

impl Application {
    pub fn connect(framing: Arc<dyn Framing>, database: &str) -> Application {
        const LOCAL_FILES: u32 = 1 << 7;
        let recorder = Recorder::default();
        let interceptor = Arc::new(recorder.clone());
        let proxy =
            Proxy::start(framing, interceptor, &Clock::real(), ServerClock::Shared).unwrap();
        let socket = Socket::connect(&Address::Tcp(vec![proxy.address()])).unwrap();
        let mut channel = Channel::new(Peer::new(Arc::new(socket)));
        let greeting = Greeting::read(&mut channel).unwrap();
        let capabilities = capability::FOUND_ROWS
            | capability::MULTI_STATEMENTS
            | capability::MULTI_RESULTS
            | LOCAL_FILES;
        let mut login = Login::new(capabilities, 45);
        login.database = database.into();
        channel.send(&login.packet("anyone", &greeting)).unwrap();
        finish_login(&mut channel).unwrap().unwrap();
        Application { channel, recorder, _proxy: proxy }
    }

    pub fn fail_next(&self, kind: ErrorKind) {
        *lock(&self.recorder.error) = Some(kind);
    }

    pub fn run(&mut self, sql: &str) -> Outcome {
        lock(&self.recorder.log).clear();
        self.channel.send_request(&request(command::QUERY, sql.as_bytes())).unwrap();
        read_results(&mut self.channel, &mut Discard).unwrap()
    }

    /// Runs a query, and compares what the session has seen.
    #[track_caller]
    pub fn check(&mut self, sql: &str, expected: &str) {
        let outcome = self.run(sql);
        assert_eq!(lock(&self.recorder.log).trim_end_matches("; "), expected, "{outcome:?}");
    }
}
