//! Runs shell scripts in an image that has only the programs of this machine.
#![expect(clippy::disallowed_methods, clippy::unwrap_used, reason = "it tests real processes")]

use std::io::{self, Read as _, Write as _};
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::{env, fs};

use seedlog_clock::{Child, Clock};
use seedlog_isolation::{
    Container, Destination, FileRules, Files, Mount, Network, Progress, Route, Router, Support,
    check_containers,
};

const PYTHON: &str = "/usr/bin/python3";

struct Closed;

impl Router for Closed {
    fn route(&self, _: &Destination) -> Route {
        Route::Refuse
    }

    fn inspect(&self, _: &Destination, _: &[u8], _: Progress) -> Route {
        Route::Refuse
    }

    fn allows_socket(&self, _: &Path) -> bool {
        false
    }

    fn dropped_datagram(&self, _: &Destination) {}

    fn refused_change(&self, _: &Path) {}

    fn allows_signal(&self, _: u32) -> bool {
        false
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
    if let Err(error) = check_containers(&directory.join("check")) {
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

fn run(container: &Container, words: &[&str]) -> Finished {
    let method = Support::detect(&container.scratch.with_extension("check")).unwrap().method;
    let rules = FileRules {
        layers: container.scratch.with_extension("layers"),
        own: vec![container.scratch.parent().unwrap().into()],
        ..FileRules::default()
    };
    let files = Arc::new(Files::new(method, rules).unwrap());
    let network = Network::new(0, files, Arc::new(Closed), &Clock::real()).unwrap();
    let mut command = Command::new(words[0]);
    command.args(&words[1..]).stdout(Stdio::piped()).stderr(Stdio::null());
    let contained = network.contain(&mut command, container).unwrap();
    let mut child = Child::start(&mut command, &|| contained.take_process()).unwrap();
    let mut output = String::new();
    child.take_stdout().unwrap().read_to_string(&mut output).unwrap();
    Finished { status: child.wait().unwrap(), output }
}

#[test]
fn only_a_volume_outlasts_a_restart() {
    let Some(directory) = prepare("restart") else { return };
    let script = "echo $$ $(id -u) $(uname -n) $(pwd) $(cat /file /var/data/log); \
                  echo changed >/file; echo kept >/var/data/log; exit 3";
    let expected = ["1 1001 a /app original\n", "1 1001 a /app original kept\n"];
    for (start, expected) in expected.into_iter().enumerate() {
        let mut container = container(&directory, &start.to_string());
        container.user = 1001;
        container.host_name = "a".into();
        container.working_directory = "/app".into();
        let finished = run(&container, &["/bin/sh", "-c", script]);
        assert_eq!(finished.output, expected);
        assert_eq!(finished.status, ExitStatus::from_raw(3 << 8));
    }
    fs::remove_dir_all(directory).unwrap();
}

#[test]
fn a_switch_from_root_to_another_user_is_reported() {
    let Some(directory) = prepare("switch") else { return };
    let owner = container(&directory, "chown");
    assert!(run(&owner, &["chown", "7:7", "/file"]).status.success());
    assert_eq!(owner.other_id.get(), None);
    if Path::new(PYTHON).exists() {
        let switch = container(&directory, "switch");
        let finished = run(&switch, &[PYTHON, "-c", "import os; os.setuid(7)"]);
        assert!(!finished.status.success());
        assert_eq!(switch.other_id.get(), Some(&7));
    }
    fs::remove_dir_all(directory).unwrap();
}
