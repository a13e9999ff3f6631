//! Runs shell scripts in an image that has only the programs of this machine.
#![expect(clippy::disallowed_methods, clippy::unwrap_used, reason = "it tests real processes")]

use std::io::{self, Read as _, Write as _};
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::{env, fs};

use seedlog_clock::Clock;
use seedlog_isolation::{Container, Destination, Mount, Network, Progress, Route, Router};

const PYTHON: &str = "/usr/bin/python3";

struct Closed;

impl Router for Closed {
    fn route(&self, _: &Destination) -> Route {
        Route::Refuse
    }

    fn inspect(&self, _: &Destination, _: &[u8], _: Progress) -> Route {
        Route::Refuse
    }

    fn failed(&self, error: io::Error) {
        panic!("{error}");
    }
}

struct Finished {
    status: ExitStatus,
    output: String,
}

/// Returns a new directory with an image and a volume, unless the system has no containers.
fn prepare(name: &str) -> Option<PathBuf> {
    let directory = env::temp_dir().join(format!("seedlog-{name}-{}", std::process::id()));
    if let Err(error) = Network::check_containers(&directory.join("check")) {
        _ = writeln!(io::stderr(), "skipped on this system: {error}");
        return None;
    }
    fs::create_dir(directory.join("image")).unwrap();
    fs::create_dir(directory.join("volume")).unwrap();
    fs::write(directory.join("image/file"), "original\n").unwrap();
    Some(directory)
}

fn container(directory: &Path, start: &str) -> Container {
    let mut container = Container::default();
    container.image = directory.join("image");
    container.scratch = directory.join(start);
    container.writable_layer = container.scratch.join("layer");
    let programs = ["/bin", "/lib", "/lib64", "/usr"].into_iter();
    let programs = programs.filter(|path| Path::new(path).exists());
    container.mounts.extend(programs.map(|path| Mount::new(path, path)));
    container.mounts.push(Mount::new(directory.join("volume"), "/var/data"));
    container
}

fn run(clock: &Clock, container: &Container, words: &[&str]) -> Finished {
    let network = Network::new(0, Arc::new(Closed), clock).unwrap();
    let mut command = Command::new(words[0]);
    command.args(&words[1..]).stdout(Stdio::piped()).stderr(Stdio::null());
    let contained = network.contain(&mut command, container).unwrap();
    let mut child = clock.spawn_sibling(&mut command, None, &|| contained.take_process()).unwrap();
    let mut output = String::new();
    child.take_stdout().unwrap().read_to_string(&mut output).unwrap();
    Finished { status: child.wait().unwrap(), output }
}

#[test]
fn only_a_volume_outlasts_a_restart() {
    let Some(directory) = prepare("restart") else { return };
    let script = "echo $$ $(id -u) $(uname -n) $(pwd) $(cat /file /var/data/log); \
                  echo changed >/file; echo kept >/var/data/log; exit 3";
    let clocks = [Clock::real(), Clock::simulated().unwrap_or_default()];
    let expected = ["1 1001 a /app original\n", "1 1001 a /app original kept\n"];
    for (start, (clock, expected)) in clocks.iter().zip(expected).enumerate() {
        let mut container = container(&directory, &start.to_string());
        container.user = 1001;
        container.host_name = "a".into();
        container.working_directory = "/app".into();
        let finished = run(clock, &container, &["/bin/sh", "-c", script]);
        assert_eq!(finished.output, expected);
        assert_eq!(finished.status, ExitStatus::from_raw(3 << 8));
    }
    fs::remove_dir_all(directory).unwrap();
}

#[test]
fn a_switch_from_root_to_another_user_is_reported() {
    let Some(directory) = prepare("switch") else { return };
    let owner = container(&directory, "chown");
    assert!(run(&Clock::real(), &owner, &["chown", "7:7", "/file"]).status.success());
    assert_eq!(owner.other_id.get(), None);
    if Path::new(PYTHON).exists() {
        let switch = container(&directory, "switch");
        let finished = run(&Clock::real(), &switch, &[PYTHON, "-c", "import os; os.setuid(7)"]);
        assert!(!finished.status.success());
        assert_eq!(switch.other_id.get(), Some(&7));
    }
    fs::remove_dir_all(directory).unwrap();
}
