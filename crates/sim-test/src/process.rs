//! Runs commands in their own process groups, keeps their output, and leaves nothing behind.

use std::collections::{BTreeSet, VecDeque};
use std::io::{self, BufRead as _, BufReader, Read, Write as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant, SystemTime};

use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::Pid;
use seedlog_sim_run::run::shell_word;

use crate::spec::Test;

/// The variable that identifies the descendants of a command, even outside its process group.
const MARKER: &str = "SEEDLOG_PROCESS";
/// Cleans up when its input ends, which also happens when this process is killed. The last line
/// that it has read lists the process groups.
const CLEANER: &str = r#"while read -r line; do groups=$line; done
for group in $groups; do kill -9 "-$group"; done
for file in $(grep -lasF "SEEDLOG_PROCESS=$1#" /proc/[0-9]*/environ); do
    file=${file%/environ}; kill -9 "${file#/proc/}"
done
rm -rf "$1""#;
/// The time limit of a command other than the application.
pub const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);
const MAX_STDOUT: u64 = 16 << 20;
/// A log keeps this many of its first lines, and as many of its last.
const KEPT_LINES: usize = 500;
const MAX_LINE: u64 = 1_000;
/// Reading pauses for 50 ms after this many lines without a pause, which slows down a flood.
const BURST_LINES: u32 = 1_000;

/// The name in braces, the environment variables and the value of a parameter of a command.
pub type Parameter = (&'static str, &'static [&'static str], String);

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The temporary directory and the processes of a test.
pub struct Workspace {
    pub directory: PathBuf,
    cleaner: Mutex<(Child, BTreeSet<i32>)>,
    started: AtomicU64,
    pub is_interrupted: fn() -> bool,
}

impl Workspace {
    pub fn new(is_interrupted: fn() -> bool) -> Result<Workspace, String> {
        let nanos = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().subsec_nanos();
        let directory =
            std::env::temp_dir().join(format!("seedlog-{}-{nanos}", std::process::id()));
        let directory = std::path::absolute(&directory).unwrap_or(directory);
        let created = std::fs::DirBuilder::new().mode(0o700).create(&directory);
        created.map_err(|error| {
            format!("cannot create {}: {error}; set TMPDIR", directory.display())
        })?;
        let mut cleaner = Command::new("/bin/sh");
        cleaner.args(["-c", CLEANER, "sh"]).arg(&directory).process_group(0);
        let cleaner =
            cleaner.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
        let cleaner = cleaner.map_err(|error| format!("cannot run /bin/sh: {error}"))?;
        let cleaner = Mutex::new((cleaner, BTreeSet::new()));
        Ok(Workspace { directory, cleaner, started: AtomicU64::new(0), is_interrupted })
    }

    fn change_groups(&self, change: impl FnOnce(&mut BTreeSet<i32>) -> bool) {
        let (cleaner, groups) = &mut *lock(&self.cleaner);
        change(groups);
        let line: String = groups.iter().map(|group| format!("{group} ")).collect();
        cleaner.stdin.iter_mut().for_each(|it| drop(it.write_all(format!("{line}\n").as_bytes())));
    }

    /// Starts a command. With `captures`, its stdout is kept apart from its log.
    pub fn start(
        &self,
        words: &[String],
        test: &Test,
        parameters: &[Parameter],
        captures: bool,
    ) -> Result<Group<'_>, String> {
        let is_line =
            |it: &str| it.contains(char::is_whitespace) && !test.directory.join(it).is_file();
        let is_script = captures || matches!(words, [one] if is_line(one));
        let fill = |word: &String| {
            parameters.iter().fold(word.clone(), |word, (name, _, value)| {
                word.replace(name, &if is_script { shell_word(value) } else { value.clone() })
            })
        };
        let mut words: Vec<String> = words.iter().map(fill).collect();
        words.splice(..0, ["/bin/sh", "-c"].into_iter().filter(|_| is_script).map(Into::into));
        let number = self.started.fetch_add(1, Ordering::Relaxed);
        let marker = format!("{}#{number}", self.directory.display());
        let mut command = Command::new(&words[0]);
        command
            .args(&words[1..])
            .current_dir(&test.directory)
            .process_group(0)
            .stdin(Stdio::null());
        command.envs(
            parameters.iter().flat_map(|(_, names, value)| names.iter().map(move |it| (it, value))),
        );
        command.env(MARKER, &marker).env("PYTHONUNBUFFERED", "1");
        let spawn = || -> io::Result<_> {
            let (reader, writer) = io::pipe()?;
            command.stdout(if captures { Stdio::piped() } else { writer.try_clone()?.into() });
            // Dropping the command closes this end of the pipe.
            Ok((reader, { command }.stderr(writer).spawn()?))
        };
        let (reader, mut child) = spawn().map_err(|error| {
            let place = test.spec.directory.as_ref().map(|it| format!(" in {}", it.display()));
            format!(
                "cannot run {:?}{}: {error}; check the command",
                words[0],
                place.unwrap_or_default()
            )
        })?;
        self.change_groups(|groups| groups.insert(child.id().cast_signed()));
        let stdout = child.stdout.take().map(|stdout| {
            thread::spawn(move || {
                let mut bytes = Vec::new();
                let _ = stdout.take(MAX_STDOUT).read_to_end(&mut bytes);
                bytes
            })
        });
        let log = Log::default();
        let reader = thread::spawn({
            let log = log.clone();
            move || log.read(reader)
        });
        let marker = (!captures).then(|| format!("{MARKER}={marker}"));
        Ok(Group { workspace: self, child, marker, log, reader, stdout })
    }

    /// Runs a shell command to its end, and returns its stdout. `name` is the option that gave it.
    pub fn run(
        &self,
        (name, command): (&str, &String),
        test: &Test,
        parameters: &[Parameter],
    ) -> Result<Vec<u8>, String> {
        let mut group = self.start(std::slice::from_ref(command), test, parameters, true)?;
        let deadline = Instant::now() + COMMAND_TIMEOUT;
        let why = loop {
            match group.output() {
                Some((status, stdout)) if status.success() => return Ok(stdout),
                Some((status, _)) => break describe(status),
                None if (self.is_interrupted)() => break "was interrupted".into(),
                None if Instant::now() > deadline => break "did not end within 30 s".into(),
                None => thread::sleep(Duration::from_millis(5)),
            }
        };
        let last = group.log.lines().pop().map(|(_, line)| format!(": {line}"));
        Err(format!("{name}: the command {why}{}", last.unwrap_or_default()))
    }
}

impl Drop for Workspace {
    fn drop(&mut self) {
        let _ = lock(&self.cleaner).0.wait();
    }
}

/// Says how a process ended: `exited with code 1`.
pub fn describe(status: ExitStatus) -> String {
    match (status.code(), status.signal().and_then(|it| Signal::try_from(it).ok())) {
        (Some(code), _) => format!("exited with code {code}"),
        (None, Some(signal)) => format!("was ended by {signal}"),
        (None, None) => "ended".into(),
    }
}

/// The first and the last lines that a command printed, with their times.
#[derive(Clone, Default)]
pub struct Log(Arc<Mutex<VecDeque<(Instant, String)>>>);

impl Log {
    fn read(&self, from: impl Read) {
        let (mut from, mut line, mut omitted) = (BufReader::new(from), Vec::new(), 0_u64);
        let mut burst = (Instant::now(), 0);
        while matches!((&mut from).take(MAX_LINE).read_until(b'\n', &mut line), Ok(1..)) {
            let text =
                String::from_utf8_lossy(&line).replace('\t', " ").replace(char::is_control, "");
            line.clear();
            let mut lines = lock(&self.0);
            lines.push_back((Instant::now(), text));
            if lines.len() > 2 * KEPT_LINES {
                lines.remove(KEPT_LINES + 1);
                omitted += 1;
                lines[KEPT_LINES].1 = format!("({} lines omitted)", omitted + 1);
            }
            drop(lines);
            burst.1 += 1;
            if burst.1 == BURST_LINES {
                thread::sleep(Duration::from_millis(50).saturating_sub(burst.0.elapsed()));
                burst = (Instant::now(), 0);
            }
        }
    }

    pub fn lines(&self) -> Vec<(Instant, String)> {
        lock(&self.0).iter().cloned().collect()
    }
}

/// A command with its descendants. Dropping it kills them.
pub struct Group<'a> {
    workspace: &'a Workspace,
    child: Child,
    /// The entry in the environment of an application's processes.
    marker: Option<String>,
    pub log: Log,
    reader: JoinHandle<()>,
    stdout: Option<JoinHandle<Vec<u8>>>,
}

impl Group<'_> {
    pub fn signal(&self, signal: Signal) {
        let _ = killpg(Pid::from_raw(self.child.id().cast_signed()), signal);
    }

    /// Returns the status of the first process once it has exited.
    pub fn status(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().ok().flatten()
    }

    /// Returns whether all processes have closed their output.
    pub fn is_silent(&self) -> bool {
        self.reader.is_finished()
    }

    /// Returns the status and the stdout of a command once it has ended.
    pub fn output(&mut self) -> Option<(ExitStatus, Vec<u8>)> {
        let status = self.status()?;
        self.signal(Signal::SIGKILL);
        let stdout = self.stdout.take_if(|it| it.is_finished())?;
        Some((status, stdout.join().unwrap_or_default()))
    }
}

impl Drop for Group<'_> {
    fn drop(&mut self) {
        self.signal(Signal::SIGKILL);
        if let Some(marker) = &self.marker {
            for entry in std::fs::read_dir("/proc").into_iter().flatten().flatten() {
                if let Some(id) = entry.file_name().to_str().and_then(|it| it.parse().ok())
                    && let Ok(environment) = std::fs::read(entry.path().join("environ"))
                    && environment.split(|byte| *byte == 0).any(|it| it == marker.as_bytes())
                {
                    let _ = kill(Pid::from_raw(id), Signal::SIGKILL);
                }
            }
        }
        let _ = self.child.kill().and_then(|()| self.child.wait());
        self.workspace.change_groups(|groups| groups.remove(&self.child.id().cast_signed()));
    }
}
