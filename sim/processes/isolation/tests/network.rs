//! Each test starts this program again in a network, where it runs the client half of that test.
//! That happens with each method that the system has.
#![expect(clippy::disallowed_methods, clippy::unwrap_used, reason = "it tests real processes")]

use std::io::{self, ErrorKind, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream, ToSocketAddrs as _, UdpSocket};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::os::unix::net::{UnixDatagram, UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::Duration;
use std::{env, fs, thread};

use seedlog_clock::Clock;
use seedlog_isolation::{
    Destination, FileRules, Files, Method, Network, Progress, Route, Router, Support,
};
use socket2::SockRef;

/// Is set in the client half, to an argument for it.
const ARGUMENT: &str = "SEEDLOG_ISOLATED_CLIENT";
/// The ports by which the router decides.
const ECHO: u16 = 8080;
const RESET: u16 = 8081;
const INSPECT: u16 = 8082;
const GREET: u16 = 8083;
const BACK_INSIDE: u16 = 8084;
const ACCEPT: u16 = 8085;

#[derive(Default)]
struct Recorder {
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
        thread::spawn(move || server(listener.accept().unwrap().0));
        Route::Forward(stream)
    }
}

impl Router for Recorder {
    fn route(&self, destination: &Destination) -> Route {
        self.record(destination.to_string());
        match destination.port() {
            ECHO => self.forward(echo),
            ACCEPT => Route::Accept(Box::new(|stream| drop(thread::spawn(|| echo(stream))))),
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

    fn refused_change(&self, path: &Path) {
        self.record(format!("change {}", path.file_name().unwrap().display()));
    }

    fn allows_signal(&self, _: u32) -> bool {
        false
    }

    fn failed(&self, error: io::Error) {
        self.record(error.to_string());
    }
}

/// Returns a new directory for the current test.
fn directory(name: &str) -> PathBuf {
    let test = Path::new(env!("CARGO_TARGET_TMPDIR")).join(thread::current().name().unwrap());
    let _ = fs::remove_dir_all(test.join(name));
    fs::create_dir_all(test.join(name)).unwrap();
    test.join(name).canonicalize().unwrap()
}

fn methods() -> Vec<Method> {
    let mut methods = vec![Method::Interception];
    match Support::detect(&directory("check")) {
        Ok(Support { method, namespace_problem: None }) => methods.push(method),
        Ok(Support { namespace_problem: Some(problem), .. }) => {
            _ = writeln!(io::stderr(), "namespaces are skipped on this system: {problem}");
        }
        Err(problem) => {
            _ = writeln!(io::stderr(), "skipped on this system: {problem}");
            methods.clear();
        }
    }
    methods
}

/// Runs the client half in a directory of its own, and returns what the router has seen.
fn run_with(method: Method, argument: &str, writable: &[PathBuf]) -> Vec<String> {
    let own = directory("own");
    let rules = FileRules {
        layers: own.join("layers"),
        created: own.join("created"),
        own: vec![own.clone()],
        writable: writable.to_vec(),
        ..FileRules::default()
    };
    let files = Arc::new(Files::new(method, rules).unwrap());
    let router = Arc::new(Recorder::default());
    let network = Arc::new(Network::new(0, files, router.clone(), &Clock::real()).unwrap());
    router.network.set(Arc::downgrade(&network)).unwrap();
    let mut command = Command::new(env::current_exe().unwrap());
    command.args(["--exact", thread::current().name().unwrap(), "--test-threads=1"]);
    command.env(ARGUMENT, argument).current_dir(own);
    network.isolate(&mut command, &[].into()).unwrap();
    let output = command.output().unwrap();
    assert!(output.status.success(), "{method:?}: {}", String::from_utf8_lossy(&output.stdout));
    let mut events = router.events.lock().unwrap().clone();
    events.dedup();
    events
}

/// Runs a client with each method, and compares what the router has seen.
fn run(argument: &str, expected: &[&str], client: fn(&str)) {
    if let Ok(argument) = env::var(ARGUMENT) {
        return client(&argument);
    }
    for method in methods() {
        assert_eq!(run_with(method, argument, &[]), expected, "{method:?}");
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

fn connect_in_vain(address: &str) {
    let blocking = TcpStream::connect(address);
    assert_eq!(blocking.unwrap_err().kind(), ErrorKind::ConnectionRefused);
    let polling = TcpStream::connect_timeout(&resolve(address), Duration::from_secs(60));
    assert_eq!(polling.unwrap_err().kind(), ErrorKind::ConnectionRefused);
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
fn a_server_of_this_process_takes_a_connection() {
    run("", &["db.test:8085"], |_| {
        assert_echoes(&TcpStream::connect(("db.test", ACCEPT)).unwrap())
    });
}

#[test]
fn a_listener_outside_gets_no_connection() {
    if env::var(ARGUMENT).is_ok() {
        return run("", &[], connect_in_vain);
    }
    let outside = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = outside.local_addr().unwrap();
    run(&address.to_string(), &[&format!("localhost:{}", address.port())], connect_in_vain);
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
        assert_eq!(listener.accept().unwrap().1.port(), own.local_addr().unwrap().port());
        assert_eq!(listener.local_addr().unwrap().port(), ECHO);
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
    if let Ok(outside) = env::var(ARGUMENT) {
        let failure = |name| UnixStream::connect(format!("{outside}/{name}")).unwrap_err().kind();
        assert_eq!(failure("stream"), ErrorKind::ConnectionRefused);
        UnixDatagram::unbound().unwrap().send_to(b"", format!("{outside}/datagram")).unwrap_err();
        assert_eq!(failure("absent"), ErrorKind::NotFound);
        symlink(format!("{outside}/stream"), "link").unwrap();
        UnixStream::connect("link").unwrap_err();
        let _own = UnixListener::bind("my own").unwrap();
        UnixStream::connect("my own").unwrap();
        fs::rename("my own", "renamed").unwrap();
        UnixStream::connect("renamed").unwrap();
        return;
    }
    // The path of a socket must be short.
    let outside = env::temp_dir().join(format!("seedlog-isolation-{}", std::process::id()));
    fs::create_dir(&outside).unwrap();
    let _stream = UnixListener::bind(outside.join("stream")).unwrap();
    let _datagram = UnixDatagram::bind(outside.join("datagram")).unwrap();
    run(outside.to_str().unwrap(), &["stream", "datagram", "absent", "stream"], |_| {});
    fs::remove_dir_all(outside).unwrap();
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
fn only_a_writable_path_keeps_its_changes() {
    if let Ok(user) = env::var(ARGUMENT) {
        symlink(format!("{user}/linked"), "link").unwrap();
        let _ = fs::write("link", "changed");
        let _ =
            fs::hard_link(format!("{user}/linked"), "hard").and_then(|()| fs::write("hard", ""));
        env::set_current_dir(user).unwrap();
        let _ = fs::write("written", "changed");
        let _ = fs::write("new", "changed");
        let _ = fs::remove_file("removed");
        let _ = fs::rename("renamed", "kept/renamed");
        let _ = fs::set_permissions("written", fs::Permissions::from_mode(0o777));
        return fs::write("kept/file", "changed").unwrap();
    }
    for method in methods() {
        let user = directory("user");
        let names = ["linked", "removed", "renamed", "written"];
        names.iter().for_each(|name| fs::write(user.join(name), "original").unwrap());
        fs::create_dir(user.join("kept")).unwrap();
        let events = run_with(method, user.to_str().unwrap(), &[user.join("kept")]);
        for name in names {
            assert_eq!(fs::read_to_string(user.join(name)).unwrap(), "original", "{method:?}");
            let is_reported = events.contains(&format!("change {name}"));
            assert_eq!(is_reported, method == Method::Interception, "{name}: {events:?}");
        }
        assert_eq!(user.join("written").metadata().unwrap().permissions().mode() & 0o111, 0);
        assert!(!user.join("new").exists());
        assert_eq!(fs::read_to_string(user.join("kept/file")).unwrap(), "changed");
    }
}

#[test]
fn an_overlay_renames_a_directory_and_a_file_from_another_mount() {
    if let Ok(user) = env::var(ARGUMENT) {
        let path = |name| Path::new(&user).join(name);
        let mut open = fs::File::options().append(true).open(path("data/inner/file")).unwrap();
        fs::rename(path("data"), path("full")).unwrap_err();
        fs::rename(path("data"), path("old")).unwrap();
        open.write_all(b" and more").unwrap();
        assert_eq!(fs::read_to_string(path("old/inner/file")).unwrap(), "original and more");
        fs::write("draft", "new").unwrap();
        fs::rename("draft", path("full/file")).unwrap();
        assert_eq!(fs::read_to_string(path("full/file")).unwrap(), "new");
        return assert!(!path("data").exists() && !Path::new("draft").exists());
    }
    for method in methods().into_iter().filter(|method| *method != Method::Interception) {
        let user = directory("user");
        for name in ["data/inner", "full"] {
            fs::create_dir_all(user.join(name)).unwrap();
            fs::write(user.join(name).join("file"), "original").unwrap();
        }
        assert_eq!(run_with(method, user.to_str().unwrap(), &[]), [""; 0]);
        assert_eq!(fs::read_to_string(user.join("data/inner/file")).unwrap(), "original");
    }
}

#[test]
fn a_process_outside_gets_no_signal() {
    if let Ok(id) = env::var(ARGUMENT) {
        let output = Command::new("sh").args(["-c", &format!("kill -9 {id}")]).output().unwrap();
        return assert!(!output.status.success());
    }
    let mut outside = Command::new("sleep").arg("60").spawn().unwrap();
    run(&outside.id().to_string(), &[], |_| {});
    let has_survived = outside.try_wait().unwrap().is_none();
    let _ = outside.kill().and_then(|()| outside.wait());
    assert!(has_survived);
}
