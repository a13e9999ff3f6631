//! Runs commands in their own process groups, keeps their output, and leaves nothing behind.
//!
//! `Workspace::start` starts every command of the user. Its `isolation` keeps them from the user's
//! files, for which they may need a `working_copy`.

mod client;
mod descendants;
mod dialog;
mod dialog_router;
mod dump;
mod environment;
mod error;
mod group;
mod hooks;
mod input_errors;
mod isolation;
mod log;
mod overlay;
pub mod parent;
pub mod port;
mod rotation;
mod socket_thread;
mod sockets;
mod stop_signal;
#[cfg(test)]
mod tests;
pub mod working_copy;

use std::collections::BTreeSet;
use std::io::{self, Write as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, ExitStatus, Stdio};
use std::sync::Mutex;
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::sys::signal::Signal;
use nix::unistd::Pid;
use seedlog_clock::Clock;
pub use seedlog_clock::lock;
use tokio::signal::unix::{SignalKind, signal};

pub use self::client::Client;
use self::descendants::Tracker;
pub use self::descendants::may_be_command;
pub use self::dialog::{Dialog, DialogError};
pub use self::environment::{InImage, Parameters, preset_variables};
use self::error::CommandFailure;
pub use self::error::ProcessError;
pub use self::group::Group;
pub use self::hooks::{AgentPorts, Hooks};
pub use self::input_errors::InputErrors;
pub use self::isolation::{is_internal_file, refused_write};
pub use self::log::Log;
pub use self::rotation::{Rotation, Server};
pub use self::socket_thread::SocketThread;
pub use self::sockets::client_user;
use crate::shell;
use crate::spec::Test;

/// Cleans up when its input ends, which also happens when this process is killed. The last line
/// that it has read lists the process groups that have no mark. `$2` matches the marks, and `$3`
/// has links to what the commands have created outside the directory `$1`.
const CLEANER: &str = r#"trap '' INT TERM HUP
while read -r line; do groups=$line; done
for group in $groups; do kill -9 "-$group"; done
for round in 1 2 3 4 5 6 7 8; do
    files=$(grep -ls "^Max file locks  *$2" /proc/[0-9]*/limits)
    [ -n "$files" ] || break
    for file in $files; do file=${file%/limits}; kill -9 "${file#/proc/}"; done
done
remove() { rm -rf "$1" || { sleep 1; chmod -R u+rwx "$1"; rm -rf "$1"; }; }
for link in "$3"/*; do [ ! -L "$link" ] || remove "$(readlink "$link")"; done
remove "$1""#;
/// The time limit of a command that sends or reads data.
pub const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// These say only how `sim` was started, which should not change a trial.
const SHELL_STATE: [&str; 3] = ["_", "OLDPWD", "SHLVL"];
/// The most that a check may print.
const MAX_STDOUT: usize = 64 << 20;

/// The process that runs [`CLEANER`].
struct Cleaner {
    child: Child,
    groups: BTreeSet<i32>,
}

/// The temporary directory and the processes of a test.
pub struct Workspace {
    pub directory: PathBuf,
    cleaner: Mutex<Cleaner>,
    tracker: Tracker,
    pub is_interrupted: fn() -> bool,
}

/// A command that is about to start.
struct Launch<'a> {
    words: &'a [String],
    /// Whether the only word is run by `sh`.
    is_script: bool,
    /// Whether stdout is kept apart from the log.
    captures: bool,
    directory: &'a Path,
    scope: Scope<'a>,
}

/// What gives a command its environment, and limits its connections.
enum Scope<'a> {
    Trial(&'a Parameters),
    /// It builds records for all trials.
    Generator {
        prepare: &'a dyn Fn(&mut Command) -> io::Result<()>,
    },
    /// `--input-command` exists to read samples from the user's servers, so it has no limits.
    Samples,
}

impl Scope<'_> {
    const fn parameters(&self) -> Option<&Parameters> {
        if let Scope::Trial(parameters) = self { Some(parameters) } else { None }
    }

    fn clock(&self) -> Clock {
        match self {
            Scope::Trial(parameters) => parameters.clock.clone(),
            Scope::Generator { .. } | Scope::Samples => Clock::real(),
        }
    }
}

/// A shell command of a trial, other than the application.
pub struct Script<'a> {
    pub test: &'a Test,
    pub workspace: &'a Workspace,
    pub command: &'a str,
    pub parameters: Parameters,
}

impl<'a> Script<'a> {
    /// Starts the command. [`Group::output`] returns its stdout.
    pub fn start(&self) -> Result<Group<'a>, ProcessError> {
        let mut group =
            self.workspace.start_shell(self.command, self.test, Scope::Trial(&self.parameters))?;
        group.capture(MAX_STDOUT);
        Ok(group)
    }

    /// Starts the command with its stdout in its log.
    pub fn start_with_log(&self) -> Result<Group<'a>, ProcessError> {
        let launch = Launch {
            words: &[self.command.to_owned()],
            is_script: true,
            captures: false,
            directory: &self.parameters.working_directory(&self.test.directory),
            scope: Scope::Trial(&self.parameters),
        };
        self.workspace.start(&launch, self.test)
    }
}

/// What a function has read from the stdout of a command.
pub struct ParsedOutput<T> {
    pub value: T,
    /// Whether it read to the end. Otherwise the command is killed, and its status is ignored.
    pub is_complete: bool,
}

impl Workspace {
    pub fn new(is_interrupted: fn() -> bool) -> Result<Workspace, ProcessError> {
        raise_file_limit();
        seedlog_isolation::close_files_on_exec();
        let nanos = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().subsec_nanos();
        let directory =
            std::env::temp_dir().join(format!("seedlog-{:07}-{nanos:09}", std::process::id()));
        let created = std::fs::DirBuilder::new().mode(0o700).create(&directory);
        let directory = (created.and_then(|()| directory.canonicalize()))
            .map_err(|source| ProcessError::Workspace { path: directory, source })?;
        let tracker = Tracker::new(nanos);
        let mut command = Command::new("/bin/sh");
        command.args(["-c", CLEANER, "sh"]).arg(&directory).arg(tracker.pattern());
        command.arg(directory.join(isolation::CREATED)).process_group(0);
        command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        let child = descendants::spawn_untagged(&mut command)
            .map_err(|error| ProcessError::Shell { source: error })?;
        let cleaner = Mutex::new(Cleaner { child, groups: BTreeSet::new() });
        Ok(Workspace { directory, cleaner, tracker, is_interrupted })
    }

    /// Changes the process groups that the cleaner kills.
    fn change_groups(&self, change: impl FnOnce(&mut BTreeSet<i32>) -> bool) {
        let Cleaner { child, groups } = &mut *lock(&self.cleaner);
        if change(groups)
            && let Some(stdin) = &mut child.stdin
        {
            let line: String = groups.iter().map(|group| format!("{group} ")).collect();
            let _ = stdin.write_all(format!("{line}\n").as_bytes());
        }
    }

    /// Starts an instance of the application. Its stdout and stderr go to its log.
    pub fn start_application(
        &self,
        words: &[String],
        test: &Test,
        parameters: &Parameters,
    ) -> Result<Group<'_>, ProcessError> {
        let directory = &match parameters.image {
            Some(_) => PathBuf::from("."),
            None => overlay::working_directory(test, parameters)?,
        };
        let is_script = parameters.image.is_none() && shell::is_script(words, directory);
        let scope = Scope::Trial(parameters);
        self.start(&Launch { words, is_script, captures: false, directory, scope }, test)
    }

    fn start_shell(
        &self,
        command: &str,
        test: &Test,
        scope: Scope<'_>,
    ) -> Result<Group<'_>, ProcessError> {
        let words = &[command.to_owned()];
        let copy = match &scope {
            Scope::Trial(parameters) => parameters.working_copy.as_ref(),
            Scope::Generator { .. } | Scope::Samples => test.fixtures.working_copy.as_ref(),
        };
        let directory = &overlay::in_copy(copy, &test.directory);
        self.start(&Launch { words, is_script: true, captures: true, directory, scope }, test)
    }

    fn start(&self, launch: &Launch<'_>, test: &Test) -> Result<Group<'_>, ProcessError> {
        let parameters = launch.scope.parameters();
        let value_of = |name: &str| match parameters {
            Some(parameters) => parameters.value_of(name),
            None => shell::variable(name),
        };
        let fill = |word: &str| shell::fill(word, launch.is_script, &value_of);
        let image = parameters.and_then(|parameters| parameters.image.as_ref());
        let mut words = Vec::new();
        if launch.is_script {
            words.extend(["/bin/sh".to_owned(), "-c".to_owned()]);
        }
        match image {
            Some(image) => words = image.deployment.words(launch.words, fill)?,
            None => words.extend(launch.words.iter().map(|word| fill(word))),
        }
        if let Some(start) = parameters.and_then(|parameters| parameters.cached_start.as_ref()) {
            start.replace_jar(&mut words);
        }
        let mut command = Command::new(&words[0]);
        if let Some(image) = image {
            command.env_clear().env("HOSTNAME", &image.container.host_name);
            command.envs(&image.deployment.variables);
        }
        command.args(&words[1..]).current_dir(launch.directory).process_group(0);
        command.stdin(Stdio::null()).env("PYTHONUNBUFFERED", "1");
        for name in SHELL_STATE.into_iter().chain([parent::LOG_VARIABLE]) {
            command.env_remove(name);
        }
        if let Some(parameters) = parameters {
            parameters.export(&mut command, test)?;
        }
        let clock = launch.scope.clock();
        let mut contained = None;
        let spawn = || -> io::Result<_> {
            if let Scope::Generator { prepare } = &launch.scope {
                prepare(&mut command)?;
            }
            if let Some(path) = parameters.and_then(|it| it.stdin.as_ref()) {
                command.stdin(std::fs::File::open(path)?);
            }
            if let Some(parameters) = parameters.filter(|_| test.isolation.is_some()) {
                let network = parameters.network.as_ref().expect("an isolated trial has networks");
                match image {
                    Some(image) => {
                        contained = Some(network.contain(&mut command, &image.container)?)
                    }
                    None => network.isolate(&mut command, &parameters.trust.replaced_files)?,
                }
            }
            let (reader, writer) = io::pipe()?;
            let stdout = if launch.captures { Stdio::piped() } else { writer.try_clone()?.into() };
            command.stdout(stdout).stderr(writer);
            let find_sibling = || contained.as_ref()?.take_process();
            let spawned = self.tracker.spawn(&mut command, &find_sibling)?;
            // This closes the writing end of the pipe in this process.
            drop(command);
            Ok(Group::new(self, spawned, reader, test.secrets.clone(), clock))
        };
        spawn().map_err(|source| {
            let program = test.redact(&words[0]);
            let Some(name) = image.map(|image| image.deployment.name.clone()) else {
                return ProcessError::Spawn { program, directory: launch.directory.into(), source };
            };
            match contained.and_then(|contained| contained.take_failed_step()) {
                Some(step) => ProcessError::Container { name, step, source },
                None => ProcessError::Entrypoint { name, program, source },
            }
        })
    }

    /// Runs a shell command outside a trial, and passes its stdout to `read` as it is printed.
    pub fn stream<T: Send + 'static>(
        &self,
        name: &str,
        command: &str,
        test: &Test,
        read: impl FnOnce(&mut ChildStdout) -> ParsedOutput<T> + Send + 'static,
    ) -> Result<T, ProcessError> {
        let mut group = self.start_shell(command, test, Scope::Samples)?;
        let mut stdout = group.take_stdout();
        let mut reader = Some(thread::spawn(move || read(&mut stdout)));
        let mut reading = None;
        self.wait(name, &mut group, |group| {
            if let Some(reader) = reader.take_if(|it| it.is_finished()) {
                reading = Some(reader.join().expect("the reader does not panic"));
            }
            if reading.as_ref().is_none_or(|it| it.is_complete) {
                let status = group.finish()?;
                if !status.success() {
                    // A reader that has stopped early causes SIGPIPE, so its result comes first.
                    reading.as_ref()?;
                    return Some(Err(status));
                }
            }
            Some(Ok(reading.take()?.value))
        })
    }

    /// Polls a command until it has a result, and describes its failure.
    fn wait<T>(
        &self,
        name: &str,
        group: &mut Group<'_>,
        mut poll: impl FnMut(&mut Group<'_>) -> Option<Result<T, ExitStatus>>,
    ) -> Result<T, ProcessError> {
        let deadline = Instant::now() + COMMAND_TIMEOUT;
        let reason = loop {
            match poll(group) {
                Some(Ok(value)) => return Ok(value),
                Some(Err(status)) => break CommandFailure::Exited(status),
                None if (self.is_interrupted)() => break CommandFailure::Interrupted,
                None if Instant::now() > deadline => break CommandFailure::TimedOut,
                None => thread::sleep(POLL_INTERVAL),
            }
        };
        Err(ProcessError::Failed {
            name: name.into(),
            reason,
            last_output: group.log.error_suffix(),
        })
    }
}

impl Drop for Workspace {
    fn drop(&mut self) {
        let _ = lock(&self.cleaner).child.wait();
    }
}

/// Writes a draft and renames it, so that no command reads a part of the file.
pub fn replace_file(path: &Path, draft: &Path, bytes: &[u8]) -> Result<(), ProcessError> {
    let written = std::fs::write(draft, bytes).and_then(|()| std::fs::rename(draft, path));
    written.map_err(|error| ProcessError::Write { path: path.into(), source: error })
}

/// Raises the soft limit of open files, because every trial has its own listeners and connections.
fn raise_file_limit() {
    let Ok((soft, hard)) = getrlimit(Resource::RLIMIT_NOFILE) else { return };
    // Older versions of macOS reject more than 10,240, whatever the hard limit is.
    for limit in [hard.min(65_536), hard.min(10_240)] {
        if limit <= soft || setrlimit(Resource::RLIMIT_NOFILE, limit, hard).is_ok() {
            return;
        }
    }
}

/// Calls `handler` on every SIGTERM and SIGHUP. On Linux, SIGHUP stays ignored under `nohup`.
pub fn catch_termination(handler: fn()) {
    let Ok(runtime) = tokio::runtime::Builder::new_current_thread().enable_io().build() else {
        return;
    };
    let mut kinds = vec![SignalKind::terminate()];
    if !descendants::is_in_signal_sets(Pid::this(), Signal::SIGHUP, &["SigIgn"]) {
        kinds.push(SignalKind::hangup());
    }
    for kind in kinds {
        let _context = runtime.enter();
        if let Ok(mut signals) = signal(kind) {
            runtime.spawn(async move {
                while signals.recv().await.is_some() {
                    handler();
                }
            });
        }
    }
    thread::spawn(move || runtime.block_on(std::future::pending::<()>()));
}

/// Says how a process ended: `exited with code 1`.
pub fn describe(status: ExitStatus) -> String {
    match (status.code(), status.signal().and_then(|it| Signal::try_from(it).ok())) {
        (Some(code), _) => format!("exited with code {code}"),
        (None, Some(Signal::SIGXFSZ)) => "wrote too much output".into(),
        (None, Some(signal)) => format!("was ended by {signal}"),
        (None, None) => "ended".into(),
    }
}
