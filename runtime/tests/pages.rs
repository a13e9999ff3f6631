//! Tests of the health and metrics endpoints that `--http` serves.

use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::process::Stdio;

use crate::data::{produce, seedlog};
use crate::support::{free_ports, start_cluster};

/// Sends a GET request, and returns the status code and the body.
fn page(port: u16, path: &str) -> (u16, String) {
    request(port, &format!("GET {path}"), "")
}

/// Sends a request, and returns the status code and the body. `route` is the method and the path.
pub fn request(port: u16, route: &str, body: &str) -> (u16, String) {
    try_request(port, route, body).expect("the server responds")
}

/// Like [`request`], but returns an error if the server has exited.
pub fn try_request(port: u16, route: &str, body: &str) -> std::io::Result<(u16, String)> {
    let mut stream = TcpStream::connect(("127.0.0.1", port))?;
    let head = "Host: here\r\nConnection: close\r\nContent-Length:";
    write!(stream, "{route} HTTP/1.1\r\n{head} {}\r\n\r\n{body}", body.len())?;
    let mut text = String::new();
    stream.read_to_string(&mut text)?;
    let (head, body) = text.split_once("\r\n\r\n").ok_or(ErrorKind::UnexpectedEof)?;
    let status = head.split(' ').nth(1).expect("a status").parse().expect("a number");
    Ok((status, body.to_owned()))
}

#[test]
fn a_broker_serves_health_readiness_and_metrics() {
    for more in [&[][..], &["--processes"]] {
        let ports = free_ports(4);
        let port = ports.to_string();
        let http = (ports + 2).to_string();
        let mut command = seedlog();
        command.args(["up", "--brokers", "2", "--port", &port, "--http", &http]).args(more);
        let (_cluster, bootstrap) = start_cluster(command.stderr(Stdio::null()));
        produce(&bootstrap, "one\ntwo\n");
        let mut led = 0;
        let mut ends = 0;
        for http in [ports + 2, ports + 3] {
            assert_eq!(page(http, "/healthz"), (200, "ok\n".to_owned()));
            let (status, text) = page(http, "/readyz");
            assert!(status == 200 && text.starts_with("serving, leads ["), "{status} {text}");
            let (status, text) = page(http, "/metrics");
            assert_eq!(status, 200);
            let number = |name: &str| -> u64 {
                let line = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
                line.unwrap_or_else(|| panic!("{name}: {text}")).parse().expect("a number")
            };
            led += number("kafka_server_replicamanager_leadercount");
            ends += number("kafka_log_log_logendoffset{topic=\"orders\",partition=\"0\"}");
            assert!(text.ends_with("# EOF\n"), "{text}");
        }
        assert_eq!((led, ends), (1, 4), "each of two brokers has both records");
        assert_eq!(page(ports + 2, "/nothing").0, 404);
    }
}
