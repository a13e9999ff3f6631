//! The questions of `sim init`, through a pseudoterminal.
#![expect(clippy::disallowed_methods, reason = "it has real processes")]

use std::fs::{self, File};
use std::io::{Read as _, Write as _};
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
