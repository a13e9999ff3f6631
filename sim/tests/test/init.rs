//! The questions of `sim init`, through a pseudoterminal, and what it learns from a user's tests.
#![expect(clippy::disallowed_methods, reason = "it has real processes")]

use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::sync::mpsc::{self, Receiver};
use std::time::Duration;
use std::{env, thread};

use nix::pty::{Winsize, openpty};
use nix::sys::termios::{LocalFlags, tcgetattr};
use seedlog::op::SendRecord;
use seedlog_runtime::{Config, Consumer, Producer};

use super::verdicts::{expect, run};
use super::{becomes_true, is_clean, skip_without_namespaces};

const CTRL_C: &str = "\x03";
const CTRL_D: &str = "\x04";
const PASSWORD: &str = "made-up-4711";
/// The application needs a password that no guess gives, and prints it.
const NEEDS_PASSWORD: &str = "echo \"got $SHOP_PASSWORD\"\n\
    [ ${#SHOP_PASSWORD} = 12 ] || { echo ERROR cannot log in; exit 1; }\n";

/// Copies the field `note` of each order that has the right plan and a header.
#[tokio::test]
#[ignore = "other tests start it"]
async fn application() {
    let servers = env::var("KAFKA_BOOTSTRAP_SERVERS").expect("the test sets it");
    let config =
        Config::new().set("bootstrap.servers", &servers).set("auto.offset.reset", "earliest");
    let producer = Producer::start(&config).expect("the settings are valid");
    let mut consumer =
        Consumer::in_group(&config, "shop", &["orders".into()]).expect("the settings are valid");
    loop {
        for order in consumer.poll().await.expect("the topic can be read").iter() {
            let bytes = order.value.as_deref().unwrap_or_default();
            let value: serde_json::Value = serde_json::from_slice(bytes).unwrap_or_default();
            if value["plan"] != "gold" || order.headers.is_empty() {
                eprintln!("ERROR no such plan");
                continue;
            }
            let invoice = SendRecord {
                topic: "invoices".into(),
                partition: None,
                key: None,
                value: Some(value["note"].to_string().into()),
                headers: Vec::new(),
                timestamp: None,
            };
            producer.send(invoice).await.expect("the invoice is acknowledged");
        }
    }
}

/// Sends a request to Docker's API, and returns the body of the response.
fn docker(request: &str, body: &str) -> serde_json::Value {
    let host = env::var("DOCKER_HOST").expect("the test sets it");
    let mut engine = TcpStream::connect(host.trim_start_matches("tcp://")).expect("it listens");
    write!(engine, "{request} HTTP/1.1\r\nContent-Length: {}\r\n\r\n{body}", body.len())
        .expect("the connection is open");
    let response = std::io::read_to_string(engine).expect("the response is text");
    let (_, body) = response.split_once("\r\n\r\n").expect("it has a head");
    serde_json::from_str(body).unwrap_or_default()
}

fn start_kafka_container() -> String {
    let unknown = docker("POST /v1.44/containers/create", r#"{"Image":"example/mail:2"}"#);
    assert!(unknown["Id"].is_null());
    let config = r#"{"Image":"apache/kafka:4.1.0","ExposedPorts":{"9092/tcp":{}}}"#;
    let created = docker("POST /v1.44/containers/create", config);
    let id = created["Id"].as_str().expect("the image is known");
    docker(&format!("POST /v1.44/containers/{id}/start"), "");
    let ports =
        &docker(&format!("GET /v1.44/containers/{id}/json"), "")["NetworkSettings"]["Ports"];
    format!("localhost:{}", ports["9092/tcp"][0]["HostPort"].as_str().expect("it is mapped"))
}

/// Is the integration test of [`application`]. Without an address, it starts a container.
#[tokio::test]
#[ignore = "other tests start it"]
async fn own_tests() {
    let given = env::var("KAFKA_BOOTSTRAP_SERVERS");
    let servers = given.clone().unwrap_or_else(|_| start_kafka_container());
    let config =
        Config::new().set("bootstrap.servers", &servers).set("auto.offset.reset", "earliest");
    let producer = Producer::start(&config).expect("the settings are valid");
    let password = env::var("SHOP_PASSWORD").expect("the test sets it");
    let value = format!(r#"{{"plan":"gold","size":3,"note":"a1","echo":"{password}"}}"#);
    let order = SendRecord {
        topic: "orders".into(),
        partition: None,
        key: None,
        value: Some(value.into()),
        headers: vec![("tenant".into(), Some("north".into()))],
        timestamp: None,
    };
    producer.send(order).await.expect("the order is acknowledged");
    if given.is_ok() {
        let mut consumer = Consumer::in_group(&config, "test", &["invoices".into()])
            .expect("the settings are valid");
        while consumer.poll().await.expect("the topic can be read").iter().next().is_none() {}
    }
}

fn project(name: &str, first_lines: &str) -> PathBuf {
    let directory = super::application::project(name);
    let script =
        format!("{first_lines}exec ./program --exact init::application --ignored --nocapture");
    fs::write(directory.join("shop"), script).expect("the file is writable");
    directory
}

fn test_file(directory: &Path) -> String {
    fs::read_to_string(directory.join("seedlog.toml")).expect("it was written")
}

/// `sim init` on a terminal.
struct Session {
    sim: Child,
    keyboard: File,
    output: Receiver<Vec<u8>>,
    screen: String,
    /// The length of the part of `screen` that has been awaited.
    seen: usize,
}

impl Session {
    fn start(directory: &Path, ci: &str) -> Session {
        let size = Winsize { ws_row: 24, ws_col: 100, ws_xpixel: 0, ws_ypixel: 0 };
        let pty = openpty(&size, None).expect("a terminal is free");
        let end = || pty.slave.try_clone().expect("a descriptor is free");
        let mut command = Command::new("setsid");
        command.args([
            "--ctty",
            "--wait",
            env!("CARGO_BIN_EXE_sim"),
            "init",
            "-v",
            "--",
            "sh shop",
        ]);
        command.current_dir(directory).env("TMPDIR", directory.join("tmp")).env("CI", ci);
        let sim = command.stdin(end()).stdout(end()).stderr(end()).spawn().expect("sim starts");
        let keyboard = File::from(pty.master);
        let mut display = keyboard.try_clone().expect("a descriptor is free");
        let (sender, output) = mpsc::channel();
        thread::spawn(move || {
            let mut buffer = [0; 4_096];
            while let Ok(length @ 1..) = display.read(&mut buffer) {
                let _ = sender.send(buffer[..length].to_vec());
            }
        });
        Session { sim, keyboard, output, screen: String::new(), seen: 0 }
    }

    #[track_caller]
    fn wait_for(&mut self, text: &str) {
        loop {
            if let Some(at) = self.screen[self.seen..].find(text) {
                self.seen += at + text.len();
                return;
            }
            let bytes = self.output.recv_timeout(Duration::from_mins(2));
            let bytes = bytes.unwrap_or_else(|_| panic!("no {text:?} in {}", self.screen));
            self.screen.push_str(&String::from_utf8_lossy(&bytes));
        }
    }

    #[track_caller]
    fn answer(&mut self, prompt: &str, keys: &str) {
        self.wait_for(&format!("\x1b[K{prompt}: "));
        self.keyboard.write_all(keys.as_bytes()).expect("the terminal is open");
    }

    #[track_caller]
    fn finish(&mut self, last_text: &str, code: i32) {
        self.wait_for(last_text);
        assert_eq!(self.sim.wait().expect("sim exits").code(), Some(code), "{}", self.screen);
        let settings = tcgetattr(&self.keyboard).expect("it is a terminal");
        assert!(settings.local_flags.contains(LocalFlags::ECHO));
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        let _ = self.sim.kill();
        let _ = self.sim.wait();
    }
}

#[test]
fn a_secret_and_a_record_complete_the_file() {
    if skip_without_namespaces() {
        return;
    }
    let directory = project("init-asks", NEEDS_PASSWORD);
    let mut session = Session::start(&directory, "");
    session.answer("name", "no name\n");
    session.answer("name", "SHOP_PASSWORD\n");
    session.answer("SHOP_PASSWORD (not shown)", &format!("{PASSWORD}\n"));
    session.wait_for("no such plan");
    session.answer("value", "no-such-file.json\n");
    session.answer("value", "{\n  \"plan\": \"gold\",\n  \"note\": \"a1\"\n}\n");
    session.answer("key (optional)", "\n");
    session.answer("name of a header (optional)", "Authorization\n");
    session.answer("Authorization (not shown)", &format!("{PASSWORD}\n"));
    session.answer("name of a header (optional)", "\n");
    session.finish("next:", 0);
    let file = test_file(&directory);
    assert!(file.contains(r#"value = '{"plan": "gold","note": "a{token}"}'"#), "{file}");
    assert!(file.contains("SHOP_PASSWORD = \"{env:SHOP_PASSWORD}\""), "{file}");
    assert!(session.screen.contains("got ***"), "{}", session.screen);
    assert!(!session.screen.contains(PASSWORD) && !file.contains(PASSWORD), "{}", session.screen);
    let mut sim = super::sim(&directory);
    let sim = sim.args(["test", "--try"]).env("SHOP_PASSWORD", PASSWORD).spawn();
    expect(super::finish(sim.expect("sim starts")), 0, "topic invoices");
}

#[test]
fn ctrl_c_at_a_hidden_prompt_restores_the_terminal_and_leaves_nothing() {
    if skip_without_namespaces() {
        return;
    }
    let directory = project("init-ctrl-c", NEEDS_PASSWORD);
    let mut session = Session::start(&directory, "");
    session.answer("name", "SHOP_PASSWORD\n");
    session.answer("SHOP_PASSWORD (not shown)", CTRL_C);
    session.finish("no file was written", 130);
    assert!(!directory.join("seedlog.toml").exists() && becomes_true(|| is_clean(&directory)));
}

#[test]
fn the_end_of_the_input_marks_the_line_and_keeps_the_typed_record() {
    if skip_without_namespaces() {
        return;
    }
    let directory = project("init-ctrl-d", "");
    fs::write(directory.join("order.txt"), "{\n\"id\": 7\n}\n{}").expect("it is writable");
    let mut session = Session::start(&directory, "");
    session.answer("value", "order.txt\n");
    session.answer("key (optional)", "\n");
    session.answer("name of a header (optional)", "\n");
    session.answer("value", CTRL_D);
    session.finish("next:", 3);
    let file = test_file(&directory);
    assert!(file.contains(r#"value = 'EDIT_ME {"id": {token}}'"#), "{file}");
    assert!(becomes_true(|| is_clean(&directory)));
}

#[test]
fn without_a_user_no_failed_guess_is_kept() {
    if skip_without_namespaces() {
        return;
    }
    let piped = project("init-piped", "");
    expect(run(&piped, &["init", "--", "sh shop"]), 3, "no such plan");
    assert!(test_file(&piped).contains("\nvalue = \"EDIT_ME\"\n"));
    expect(run(&piped, &["test"]), 2, "EDIT_ME");
    let in_ci = project("init-ci", "");
    Session::start(&in_ci, "true").finish("next:", 3);
    assert_eq!(test_file(&in_ci), test_file(&piped));
}

fn learn_from_tests(directory: &Path, expected: &str) {
    let tests = "./program --exact init::own_tests --ignored";
    let mut sim = super::sim(directory);
    sim.args(["init", "--tests", tests, "--", "sh shop"]).env("SHOP_PASSWORD", PASSWORD);
    expect(super::finish(sim.spawn().expect("sim starts")), 0, expected);
    let file = test_file(directory);
    let value = r#"value = '{"plan":"gold","size":3,"note":"a{token}","echo":"test"}'"#;
    assert!(file.contains(value) && file.contains("header = \"tenant=north\""), "{file}");
}

#[test]
fn tests_with_containers_give_the_input() {
    if skip_without_namespaces() {
        return;
    }
    let directory = project("init-containers", "");
    fs::write(directory.join("requirements.txt"), "testcontainers").expect("it is writable");
    learn_from_tests(&directory, "has no server for the image example/mail:2");
}

#[test]
fn the_application_runs_beside_other_tests() {
    if skip_without_namespaces() {
        return;
    }
    let directory = project("init-beside", "");
    learn_from_tests(&directory, "tests: passed; 1 record in orders, 1 record in invoices");
}

#[test]
fn an_application_that_does_not_start_is_quoted() {
    if skip_without_namespaces() {
        return;
    }
    let directory = project("init-no-start", "echo reading a.conf; echo no licence; exit 1\n");
    expect(run(&directory, &["init", "--", "sh shop"]), 3, "exited with code 1: no licence");
    let file = test_file(&directory);
    assert!(file.contains("# | reading a.conf\n# | no licence\n"), "{file}");
}
