use std::time::Duration;

use nix::sys::signal::Signal;

use super::{Group, Log, Parameters, Script, Workspace, describe};
use crate::secrets::Secrets;
use crate::spec::Test;
use seedlog_spec::fixtures::{spec, test_of};

struct Fixture {
    workspace: Workspace,
    test: Test,
    parameters: Parameters,
}

impl Fixture {
    fn new() -> Fixture {
        let workspace = Workspace::new(|| false).unwrap();
        let parameters = Parameters {
            bootstrap: "[::1]:1".into(),
            directory: r#"/a b'"$c\"#.into(),
            inputs: "inputs".into(),
            temporary: workspace.directory.join("a b"),
            instance: Some(2),
            ..Parameters::default()
        };
        Fixture { workspace, test: test_of(spec()).unwrap(), parameters }
    }

    fn run(&self, command: &str) -> Result<String, super::ProcessError> {
        let Fixture { test, workspace, parameters } = self;
        let mut group =
            Script { test, workspace, command, parameters: parameters.clone() }.start()?;
        let stdout = self.workspace.wait("check", &mut group, |group| {
            let (status, stdout) = group.output()?;
            Some(if status.success() { Ok(stdout) } else { Err(status) })
        })?;
        Ok(String::from_utf8(stdout).unwrap())
    }

    /// Starts an application, and waits for its first line.
    fn start(&self, script: &str) -> Group<'_> {
        let group =
            self.workspace.start_application(&[script.into()], &self.test, &self.parameters);
        let group = group.unwrap();
        assert!(becomes_true(|| !group.log.lines().is_empty()));
        group
    }
}

fn becomes_true(mut is_true: impl FnMut() -> bool) -> bool {
    (0..3_000).any(|_| {
        std::thread::sleep(Duration::from_millis(10));
        is_true()
    })
}

fn log(output: &str) -> Vec<String> {
    let log = Log::default();
    log.read(output.as_bytes(), &Secrets::new(vec!["made-up-1".into()]));
    log.lines().into_iter().map(|(_, line)| line).collect()
}

#[test]
fn a_placeholder_is_right_in_any_quotation_marks() {
    let fixture = Fixture::new();
    let script = r#"dir=mine # It's a comment.
        printf '%s\n' {dir} "{dir}" '{dir}' "$(printf %s {dir})" "${dir}" "{bootstrap}" {other}"#;
    let directory = format!("{}\n", fixture.parameters.directory.display());
    assert_eq!(fixture.run(script).unwrap(), directory.repeat(4) + "mine\n[::1]:1\n{other}\n");
}

#[test]
fn a_jvm_gets_the_temporary_directory_of_its_instance() {
    let fixture = Fixture::new();
    let directory = fixture.parameters.temporary.join("instance-2");
    let options = fixture.run("echo $JAVA_TOOL_OPTIONS").unwrap();
    assert!(options.starts_with(&format!("-Djava.io.tmpdir={directory:?} ")), "{options}");
    assert!(directory.is_dir());
}

#[test]
fn too_much_output_is_a_clear_failure() {
    let error = Fixture::new().run("cat /dev/zero; true").unwrap_err().to_string();
    assert!(error.contains("wrote too much output: the limit is 64 MiB"), "{error}");
}

#[test]
fn a_log_has_plain_lines_without_secrets() {
    let output = "Picked up JAVA_TOOL_OPTIONS: x\n\x1b[1;31mred\x1b(B\x1b[m\tmade-\x1b[0mup-1\r\n\
                  \x1b]8;;file:a\x1b\\link\x1b]8;;\x07\n";
    assert_eq!(log(output), ["red ***", "link"]);
    let long = format!("{}made-up-1{}\nnext", "x".repeat(995), "y".repeat(20_000));
    assert_eq!(log(&long), [format!("{}***yy...", "x".repeat(995)), "next".into()]);
}

#[test]
fn a_log_keeps_its_first_and_last_lines() {
    let lines = log(&(1..=2_500).map(|number| format!("{number}\n")).collect::<String>());
    assert_eq!(lines.len(), 2_201);
    assert_eq!(lines[199..202], ["200", "(300 lines omitted)", "501"]);
}

#[test]
#[cfg(target_os = "linux")]
fn a_signal_reaches_a_daemon_and_no_other_process() {
    let fixture = Fixture::new();
    let other = fixture.start("echo; exec sleep 600");
    let mut group =
        fixture.start("env -i setsid sh -c 'echo; exec sleep 600 >/dev/null 2>&1' & exit 3");
    assert!(becomes_true(|| group.status().is_some()));
    assert_eq!(describe(group.status().unwrap()), "exited with code 3");
    assert!(group.has_processes() && group.signal(Signal::SIGTERM));
    assert!(becomes_true(|| !group.has_processes()));
    assert!(!group.signal(Signal::SIGKILL));
    assert!(other.has_processes() && other.signal(Signal::SIGKILL));
}

#[test]
#[cfg(target_os = "linux")]
fn the_activity_of_descendants_is_visible() {
    let fixture = Fixture::new();
    let group = fixture.start("bash -c 'echo; while :; do :; done'; true");
    let busy = Some(Duration::from_millis(100));
    assert!(becomes_true(|| group.busy_time() > busy));
    group.signal(Signal::SIGKILL);
    assert!(becomes_true(|| !group.has_processes()) && group.busy_time() > busy);
}

#[test]
#[cfg(target_os = "linux")]
fn a_server_that_starts_beside_an_application_does_not_get_its_mark() {
    let limit = || {
        let _spawning = seedlog_stores::lock_spawning();
        nix::sys::resource::getrlimit(nix::sys::resource::Resource::RLIMIT_LOCKS).unwrap()
    };
    let unmarked = limit();
    let commands = std::thread::spawn(|| {
        let fixture = Fixture::new();
        (0..10).for_each(|_| drop(fixture.run("true").unwrap()));
    });
    while !commands.is_finished() {
        assert_eq!(limit(), unmarked);
        std::thread::yield_now();
    }
    commands.join().unwrap();
}
