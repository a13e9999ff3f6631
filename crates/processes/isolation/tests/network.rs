//! Each test starts this program again in a network, where it runs the client half of that test.
#![expect(clippy::disallowed_methods, clippy::unwrap_used, reason = "it tests real processes")]

use std::io::{self, ErrorKind, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream, ToSocketAddrs as _, UdpSocket};
use std::os::unix::net::{UnixDatagram, UnixListener, UnixStream};
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::Duration;
use std::{env, fs, thread};

use seedlog_clock::Clock;
use seedlog_isolation::{Destination, Network, Progress, Route, Router, Unavailable};
use socket2::SockRef;

/// Is set in the client half, to an argument for it.
const ARGUMENT: &str = "SEEDLOG_ISOLATED_CLIENT";
/// The ports by which the router decides.
const ECHO: u16 = 8080;
const RESET: u16 = 8081;
const INSPECT: u16 = 8082;
const GREET: u16 = 8083;
const BACK_INSIDE: u16 = 8084;

#[derive(Default)]
struct Recorder {
    clock: Clock,
    network: OnceLock<Weak<Network>>,
    events: Mutex<Vec<String>>,
}

fn echo(stream: TcpStream) {
    let _ = io::copy(&mut &stream, &mut &stream);
}

fn greet(mut stream: TcpStream) {
    stream.write_all(b"hello").unwrap();
}

fn reset_after_request(mut stream: TcpStream) {
    stream.read_exact(&mut [0]).unwrap();
    SockRef::from(&stream).set_linger(Some(Duration::ZERO)).unwrap();
    greet(stream);
}

impl Recorder {
    fn record(&self, event: String) {
        self.events.lock().unwrap().push(event);
    }

    fn forward(&self, server: fn(TcpStream)) -> Route {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        thread::spawn(self.clock.track(move || server(listener.accept().unwrap().0)));
        Route::Forward(stream)
    }
}

impl Router for Recorder {
    fn route(&self, destination: &Destination) -> Route {
        self.record(destination.to_string());
        match destination.port() {
            ECHO => self.forward(echo),
            RESET => self.forward(reset_after_request),
            INSPECT => Route::Inspect { timeout: None },
            GREET => Route::Inspect { timeout: Some(Duration::ZERO) },
            BACK_INSIDE => {
                let network = self.network.get().unwrap().upgrade().unwrap();
                self.record(format!("{:?}", network.listeners().unwrap()));
                network.connect(BACK_INSIDE).map_or(Route::Refuse, Route::Forward)
            }
            _ => Route::Refuse,
        }
    }

    fn inspect(&self, _: &Destination, bytes: &[u8], progress: Progress) -> Route {
        match progress {
            Progress::TimedOut => self.forward(greet),
            Progress::Ended if bytes == b"hello" => self.forward(echo),
            Progress::Ended | Progress::Received => Route::Inspect { timeout: None },
        }
    }

    fn allows_socket(&self, path: &Path) -> bool {
        self.record(path.file_name().unwrap().display().to_string());
        false
    }

    fn dropped_datagram(&self, destination: &Destination) {
        self.record(format!("udp {destination}"));
    }

    fn failed(&self, error: io::Error) {
        self.record(error.to_string());
    }
}

fn run_with(clock: &Clock, argument: &str, expected: &[&str]) {
    let router = Arc::new(Recorder { clock: clock.clone(), ..Recorder::default() });
    let network = match Network::new(0, router.clone(), clock) {
        Ok(network) => Arc::new(network),
        Err(error) => return assert_is_forbidden(&error),
    };
    router.network.set(Arc::downgrade(&network)).unwrap();
    let (output, writer) = io::pipe().unwrap();
    let mut command = Command::new(env::current_exe().unwrap());
    command.args(["--exact", thread::current().name().unwrap(), "--test-threads=1"]);
    command.env(ARGUMENT, argument).stdout(writer);
    network.isolate(&mut command).unwrap();
    let mut child = clock.spawn(&mut command).unwrap();
    drop(command);
    while child.try_wait().unwrap().is_none() {
        match clock.idle().and_then(|idle| idle.deadline) {
            Some(deadline) => clock.skip_to(deadline),
            None => thread::sleep(Duration::from_micros(100)),
        }
    }
    assert!(child.wait().unwrap().success(), "{}", io::read_to_string(output).unwrap());
    assert!(clock.unsupported().is_none() && clock.outside_servers().is_empty());
    let mut events = router.events.lock().unwrap();
    events.dedup();
    assert_eq!(*events, expected);
}

fn simulated_clock() -> Option<Clock> {
    let report = |reason: &_| _ = writeln!(io::stderr(), "skipped on this system: {reason}");
    Clock::simulated().inspect_err(report).ok()
}

fn assert_is_forbidden(error: &Unavailable) {
    _ = writeln!(io::stderr(), "skipped on this system: {error}");
    assert_eq!(Network::check().unwrap_err().to_string(), error.to_string());
    if let Unavailable::Other { action, error } = error {
        let is_denied = error.kind() == ErrorKind::PermissionDenied;
        assert!(is_denied || *action == "create a user namespace", "{action}: {error}");
    }
}

/// Runs a client with each clock, and compares what the router has seen.
fn run(argument: &str, expected: &[&str], client: fn(&str)) {
    if let Ok(argument) = env::var(ARGUMENT) {
        return client(&argument);
    }
    for clock in [Clock::real()].into_iter().chain(simulated_clock()) {
        run_with(&clock, argument, expected);
    }
}

fn assert_echoes(mut stream: &TcpStream) {
    stream.write_all(b"hello").unwrap();
    stream.shutdown(Shutdown::Write).unwrap();
    assert_eq!(io::read_to_string(stream).unwrap(), "hello");
}

fn assert_is_reset_after_greeting(mut stream: TcpStream) {
    let mut received = Vec::new();
    assert_eq!(stream.read_to_end(&mut received).unwrap_err().kind(), ErrorKind::ConnectionReset);
    assert_eq!(received, b"hello");
}

fn resolve(address: &str) -> SocketAddr {
    address.to_socket_addrs().unwrap().next().unwrap()
}

#[test]
fn names_and_addresses_are_routed_at_the_first_attempt() {
    run("", &["kafka:8080", "db.test:8080", "localhost:8080", "198.18.0.1:8080"], |_| {
        for host in ["kafka", "DB.test", "localhost", "127.0.0.9", "0.0.0.0", "198.18.0.1"] {
            let stream = TcpStream::connect((host, ECHO)).unwrap();
            assert_eq!(stream.peer_addr().unwrap().port(), ECHO);
            assert_echoes(&stream);
        }
    });
}

#[test]
fn a_listener_outside_gets_no_connection() {
    let outside = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = outside.local_addr().unwrap();
    run(&address.to_string(), &[&format!("localhost:{}", address.port())], |address| {
        let blocking = TcpStream::connect(address);
        assert_eq!(blocking.unwrap_err().kind(), ErrorKind::ConnectionRefused);
        let polling = TcpStream::connect_timeout(&resolve(address), Duration::from_secs(60));
        assert_eq!(polling.unwrap_err().kind(), ErrorKind::ConnectionRefused);
    });
    outside.set_nonblocking(true).unwrap();
    assert_eq!(outside.accept().unwrap_err().kind(), ErrorKind::WouldBlock);
}

#[test]
fn a_process_listens_on_a_port_that_it_connects_to() {
    run("", &["localhost:8080", "payments.test:8080"], |_| {
        let probe = TcpStream::connect(("127.0.0.1", ECHO)).unwrap();
        let listener = TcpListener::bind(("0.0.0.0", ECHO)).unwrap();
        assert_echoes(&probe);
        assert_echoes(&TcpStream::connect(("payments.test", ECHO)).unwrap());
        let own = TcpStream::connect(("localhost", ECHO)).unwrap();
        assert_eq!(listener.accept().unwrap().1, own.local_addr().unwrap());
    });
}

#[test]
fn a_reset_of_the_server_follows_its_last_bytes() {
    run("", &["db.test:8081"], |_| {
        let mut stream = TcpStream::connect(("db.test", RESET)).unwrap();
        stream.write_all(b"?").unwrap();
        assert_is_reset_after_greeting(stream);
    });
}

#[test]
fn a_listener_inside_gets_connections_and_their_resets() {
    run("", &["app.test:8084", "[]", "app.test:8084", "[0.0.0.0:8084]"], |_| {
        TcpStream::connect(("app.test", BACK_INSIDE)).unwrap_err();
        let listener = TcpListener::bind(("0.0.0.0", BACK_INSIDE)).unwrap();
        let client = TcpStream::connect(("app.test", BACK_INSIDE)).unwrap();
        let mut server = listener.accept().unwrap().0;
        server.write_all(b"?").unwrap();
        reset_after_request(client);
        assert_is_reset_after_greeting(server);
    });
}

#[test]
fn more_bytes_than_the_buffers_hold_arrive_in_order() {
    run("", &["db.test:8080"], |_| {
        let stream = TcpStream::connect(("db.test", ECHO)).unwrap();
        let sent = "0123456".repeat(1 << 20);
        thread::scope(|scope| {
            scope.spawn(|| {
                (&stream).write_all(sent.as_bytes()).unwrap();
                stream.shutdown(Shutdown::Write).unwrap();
            });
            assert!(io::read_to_string(&stream).unwrap() == sent);
        });
    });
}

#[test]
fn the_router_decides_by_the_first_bytes_or_their_absence() {
    run("", &["db.test:8082", "db.test:8083"], |_| {
        assert_echoes(&TcpStream::connect(("db.test", INSPECT)).unwrap());
        let unknown = TcpStream::connect(("db.test", INSPECT)).unwrap();
        unknown.shutdown(Shutdown::Write).unwrap();
        assert_eq!(io::read_to_string(unknown).unwrap_err().kind(), ErrorKind::ConnectionReset);
        let silent = TcpStream::connect(("db.test", GREET)).unwrap();
        assert_eq!(io::read_to_string(silent).unwrap(), "hello");
    });
}

#[test]
fn only_own_unix_sockets_are_reachable() {
    let directory = env::temp_dir().join(format!("seedlog-isolation-{}", std::process::id()));
    fs::create_dir(&directory).unwrap();
    let _stream = UnixListener::bind(directory.join("stream")).unwrap();
    let _datagram = UnixDatagram::bind(directory.join("datagram")).unwrap();
    run(directory.to_str().unwrap(), &["stream", "datagram", "absent"], |directory| {
        env::set_current_dir(directory).unwrap();
        assert_eq!(UnixStream::connect("stream").unwrap_err().kind(), ErrorKind::ConnectionRefused);
        UnixDatagram::unbound().unwrap().send_to(b"", "datagram").unwrap_err();
        assert_eq!(UnixStream::connect("absent").unwrap_err().kind(), ErrorKind::NotFound);
        let _own = UnixListener::bind("my own").unwrap();
        UnixStream::connect(format!("{directory}/my own")).unwrap();
        fs::remove_file("my own").unwrap();
    });
    fs::remove_dir_all(directory).unwrap();
}

#[test]
fn udp_destinations_are_reported() {
    run("", &["udp statsd.test:8125"], |_| {
        UdpSocket::bind("0.0.0.0:0").unwrap().send_to(b"count", "statsd.test:8125").unwrap();
        // The thread that responds to these has then seen the datagram.
        resolve("first.test:1");
        resolve("second.test:1");
    });
}

#[test]
fn time_is_skipped_with_an_open_connection_but_not_during_a_request() {
    if env::var(ARGUMENT).is_err() {
        return simulated_clock().iter().for_each(|clock| run_with(clock, "", &["db.test:8080"]));
    }
    for _ in 0..20 {
        let stream = TcpStream::connect(("db.test", ECHO)).unwrap();
        stream.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
        thread::sleep(Duration::from_secs(3600));
        assert_echoes(&stream);
    }
}
