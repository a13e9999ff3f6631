use std::os::unix::process::ExitStatusExt as _;
use std::process::Command;
use std::{fs, io};

use seedlog_clock::Clock;

use crate::{Directory, ServerProcess, Startup};

#[test]
fn dropping_a_directory_kills_its_servers_and_removes_their_files() {
    let directory = Directory::create("dropped").unwrap();
    let path = directory.path.clone();
    let mut command = Command::new("sleep");
    directory.supervise(command.arg("60"));
    let mut server = ServerProcess::new(command.spawn().unwrap().into(), &Clock::real());
    let interrupted = server.wait_until(|| false, || true).unwrap_err();
    assert_eq!(interrupted.kind(), io::ErrorKind::Interrupted);
    drop(directory);
    assert!(!path.exists());
    let end = server.wait_until(|| false, || false).unwrap();
    assert!(matches!(end, Startup::Exited(status) if status.signal() == Some(9)));
}

#[test]
fn only_an_abandoned_directory_is_removed_by_the_next_run() {
    let running = Directory::create("abandoned").unwrap();
    let abandoned = running.path.with_file_name("seedlog-abandoned-0123456789abcdef");
    fs::create_dir_all(abandoned.join("data")).unwrap();
    let _next = Directory::create("abandoned").unwrap();
    assert!(running.data.exists());
    assert!(!abandoned.exists());
}
