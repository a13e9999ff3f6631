//! Runs `kustomize` and `helm` on the overlays and charts that mention Kafka, if they are
//! installed.
//!
//! Their output takes the place of their sources. An overlay that cannot be built is reported if it
//! may change a setting. The templates of such a chart stay, and have unknown values.

mod helm;
mod kustomize;

use std::ffi::OsStr;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

pub use self::kustomize::KUSTOMIZATIONS;
use super::progress::Progress;
use seedlog_cluster::scenario::deployment::{Development, ScanOptions};

const TIMEOUT: Duration = Duration::from_secs(30);
const MAX_BYTES: u64 = 16 << 20;
/// The start of the name under which output is reported.
const RENDERED: &str = "rendered-";
/// Parts of the names of delivery settings, in lower case and without separators.
const DELIVERY: [&str; 11] = [
    "idempot",
    "autocommit",
    "offsetreset",
    "offsetstore",
    "isolationlevel",
    "insync",
    "replicationfactor",
    "uncleanleader",
    "processingguarantee",
    "kindkafka",
    "kafkatopic",
];

/// A command whose output was checked.
pub struct Rendered {
    pub name: PathBuf,
    pub command: String,
    /// The kustomization, or the file of values.
    pub source: PathBuf,
}

pub struct Renderer<'a> {
    /// The files to check.
    pub paths: &'a mut Vec<PathBuf>,
    pub scan: &'a mut ScanOptions,
    pub runs_tools: bool,
    pub progress: &'a Progress,
    pub rendered: Vec<Rendered>,
}

fn text(path: &Path) -> String {
    let mut bytes = Vec::new();
    let file = std::fs::File::open(path).ok().filter(|_| path.is_file());
    // The scan reports a file that cannot be read.
    let _ = file.map(|file| file.take(MAX_BYTES).read_to_end(&mut bytes));
    String::from_utf8_lossy(&bytes).replace('\0', "")
}

fn letters(text: &str) -> String {
    text.replace([' ', '.', '_', '-', ':', '"', '\''], "").to_lowercase()
}

fn mentions_delivery(text: &str) -> bool {
    // Without this, words such as "stacks" would count.
    let words = text.split(|c: char| !c.is_ascii_alphabetic());
    let has_acks = words.map(|word| word.to_lowercase()).any(|word| {
        word == "acks" || word.ends_with("requiredacks") || word.ends_with("produceracks")
    });
    let letters = letters(text);
    has_acks || DELIVERY.iter().any(|part| letters.contains(part))
}

fn mentions_kafka(text: &str) -> bool {
    text.to_lowercase().contains("kafka") || mentions_delivery(text)
}

fn is_yaml(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "yaml" || extension == "yml")
}

fn directory(file: &Path) -> &Path {
    file.parent().unwrap_or(Path::new(""))
}

/// Returns a path that a tool cannot take for an option or for the name of a remote chart.
fn argument(path: &Path) -> PathBuf {
    Path::new(".").join(path)
}

/// Returns what a program prints, or `None` if it is missing, fails or takes too long.
fn output(words: &[&OsStr]) -> Option<String> {
    let mut command = Command::new(words[0]);
    command.args(&words[1..]).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null());
    let mut child = command.spawn().ok()?;
    let stdout = child.stdout.take()?;
    let (sender, receiver) = mpsc::channel();
    std::thread::spawn(move || {
        let mut text = String::new();
        let result = stdout.take(MAX_BYTES).read_to_string(&mut text);
        sender.send(result.ok().map(|_| text))
    });
    let text = receiver.recv_timeout(TIMEOUT).ok().flatten();
    let text = text.filter(|text| u64::try_from(text.len()).is_ok_and(|length| length < MAX_BYTES));
    if text.is_none() {
        let _ = child.kill();
    }
    child.wait().ok().filter(|status| status.success()).and(text)
}

impl Renderer<'_> {
    pub fn render_all(&mut self) {
        let named = |names: &[&str]| {
            let paths =
                self.paths.iter().filter(|path| names.iter().any(|name| path.ends_with(name)));
            Vec::from_iter(paths.cloned())
        };
        let kustomizations = named(&KUSTOMIZATIONS);
        let charts = named(&["Chart.yaml"]);
        self.overlays(&kustomizations);
        charts.iter().for_each(|chart| self.chart(directory(chart)));
        self.paths.extend(self.scan.rendered.keys().cloned());
        self.paths.sort();
    }

    fn is_for_development(&self, path: &Path) -> bool {
        Development::of_path(&path.to_string_lossy(), self.scan).is_some()
    }

    /// Returns whether a path has one of some directories, below the one that the user named.
    fn is_in_directory(&self, path: &Path, names: &[&str]) -> bool {
        let roots = self.scan.roots.iter().map(|root| root.strip_prefix(".").unwrap_or(root));
        let mut below = roots.filter_map(|root| path.strip_prefix(root).ok());
        below.next().unwrap_or(path).iter().any(|part| names.iter().any(|name| part == *name))
    }

    /// Runs a command, and returns its output and the command in words.
    fn run(&self, words: &[&OsStr]) -> Option<Output> {
        let command = Vec::from_iter(words.iter().map(|word| word.to_string_lossy())).join(" ");
        self.runs_tools.then(|| self.progress.stage(format!("running {command}")))?;
        Some(Output { text: output(words)?, command })
    }

    /// Checks the output of a command under a name that is made of that of its main file.
    fn add(&mut self, source: &Path, Output { text, command }: Output) {
        let base = source.file_name().unwrap_or_default().to_string_lossy();
        let name = source.with_file_name(format!("{RENDERED}{base}"));
        self.scan.rendered.insert(name.clone(), text);
        self.rendered.push(Rendered { name, command, source: source.into() });
    }
}

struct Output {
    text: String,
    command: String,
}
