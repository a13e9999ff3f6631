//! What the commands besides the application may connect to, and what they inherit.

use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::process::{Command, Stdio};

use super::application::project;
use super::finish;
use super::verdicts::{KILL, expect, run};

/// The keys of a test file with which each kind of command runs the script `connect`.
const COMMANDS: [&str; 6] = [
    "input = 'orders'\noutput = 'invoices'\nsetup = 'bash connect'",
    "input = 'orders'\noutput = 'invoices'\nreset = 'bash connect'",
    "input = 'orders'\noutput = 'invoices'\ncheck = 'bash connect'",
    "output = 'invoices'\nsend-command = 'bash connect'",
    "output = 'invoices'\n[[test.step]]\ntopic = 'orders'\n[[test.step]]\ncommand = 'bash connect'",
    "output = 'invoices'\n[[test.step]]\ntopic = 'orders'\ncommand = 'bash connect'",
];

/// Stands for a server of the user.
struct Server {
    listener: TcpListener,
    address: String,
}

impl Server {
    /// Also writes the script `connect`, which ignores a refusal.
    fn start(directory: &Path) -> Server {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
        listener.set_nonblocking(true).expect("it is open");
        let address = listener.local_addr().expect("it is bound").to_string();
        let script =
            format!("(echo POST /a HTTP/1.1 >/dev/tcp/{}); true", address.replace(':', "/"));
        fs::write(directory.join("connect"), script).expect("the file is writable");
        Server { listener, address }
    }

    /// Returns the number of connections since the last call.
    fn connections(&self) -> usize {
        self.listener.incoming().map_while(Result::ok).count()
    }
}

fn test(directory: &Path, keys: &str, options: &[&str]) -> (Option<i32>, String) {
    let file = format!("[test]\ncommand = 'sh billing'\ncount = 6\n{keys}\n");
    fs::write(directory.join("test.toml"), file).expect("the file is writable");
    run(directory, &[&["test", "test.toml"], options].concat())
}

#[test]
fn no_command_reaches_an_undeclared_server() {
    let directory = project("commands-undeclared");
    let server = Server::start(&directory);
    let port = server.address.rsplit(':').next().expect("it has a port");
    let refusal = format!("localhost:{port}");
    for keys in &COMMANDS[..2] {
        expect(test(&directory, keys, &["--try"]), 0, &refusal);
    }
    for (keys, code) in COMMANDS[1..].iter().zip([3, 3, 3, 3, 2]) {
        expect(test(&directory, keys, &[]), code, &refusal);
    }
    let init = ["init", "--setup", "bash connect; false", "--", "sh", "billing"];
    expect(run(&directory, &init), 2, &refusal);
    assert_eq!(server.connections(), 0);
}

#[test]
fn a_command_reaches_a_declared_server() {
    let directory = project("commands-declared");
    let server = Server::start(&directory);
    let service = format!("ledger={}", server.address);
    for option in [["--ignore-call", &server.address], ["--tcp", &service]] {
        let options = [&["--try", "--reset", "bash connect"], &option[..]].concat();
        expect(test(&directory, COMMANDS[0], &options), 0, "topic invoices");
        assert!(server.connections() >= 2, "{option:?}");
    }
}

#[test]
fn no_command_inherits_an_open_file() {
    let directory = project("commands-files");
    fs::write(directory.join("kill.toml"), KILL).expect("the file is writable");
    let billing = fs::read_to_string(directory.join("billing")).expect("it exists");
    fs::write(directory.join("billing"), format!("test ! -e /dev/fd/7 && {billing}"))
        .expect("the file is writable");
    let script = r#"exec "$0" test --replay kill.toml --input orders --output invoices --count 10 \
        --setup 'test ! -e /dev/fd/7' -- sh billing 7>times"#;
    let mut shell = Command::new("sh");
    shell.args(["-c", script, env!("CARGO_BIN_EXE_sim")]).current_dir(&directory);
    shell.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    expect(finish(shell.spawn().expect("the shell starts")), 0, "held");
}
