//! Runs `kustomize` and `helm` on the overlays and charts that mention Kafka, if they are
//! installed.
//!
//! Their output takes the place of their sources. An overlay that cannot be built is reported if it
//! may change a setting. The templates of such a chart stay, and have unknown values.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

use super::progress::Progress;
use crate::scenario::deployment::{Place, ScanOptions};

const TIMEOUT: Duration = Duration::from_secs(30);
const MAX_BYTES: u64 = 16 << 20;
/// The start of the name under which output is reported.
const RENDERED: &str = "rendered-";
const KUSTOMIZATIONS: [&str; 2] = ["kustomization.yaml", "kustomization.yml"];
/// The starts of the keys with which an overlay changes its resources.
const CHANGES: [&str; 7] = [
    "patches",
    "replacements",
    "configMapGenerator",
    "replicas",
    "transformers",
    "components",
    "helmCharts",
];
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

fn directory(file: &Path) -> &Path {
    file.parent().unwrap_or(Path::new(""))
}

/// Returns a path that a tool cannot take for an option or for the name of a remote chart.
fn argument(path: &Path) -> PathBuf {
    Path::new(".").join(path)
}

fn canonical(path: &Path) -> PathBuf {
    path.canonicalize().unwrap_or_else(|_| path.into())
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

/// A kustomization file, with everything that it refers to.
#[derive(Default)]
struct Overlay {
    /// The canonical paths of the files, including those of other overlays.
    files: BTreeSet<PathBuf>,
    /// The text of its own changes, and of the files that they name.
    changes: String,
    /// The line of the first change.
    line: Option<u32>,
    /// Whether `kustomize` would download something.
    is_remote: bool,
}

impl Overlay {
    fn read(file: &Path) -> Overlay {
        let mut overlay = Overlay::default();
        overlay.add(&canonical(file), true);
        overlay
    }

    fn add(&mut self, file: &Path, is_own: bool) {
        if !self.files.insert(file.into())
            || !KUSTOMIZATIONS.iter().any(|name| file.ends_with(name))
        {
            return;
        }
        let mut key = "";
        let content = text(file);
        for (number, line) in (1..).zip(content.lines()) {
            let line = line.split('#').next().unwrap_or_default();
            if line.starts_with(|c: char| c.is_ascii_alphabetic()) {
                key = line.split(':').next().unwrap_or_default();
            }
            let is_change = is_own && CHANGES.iter().any(|start| key.starts_with(start));
            let words = line.split([' ', '\t', ',', '[', ']', '{', '}', '"', '\'', '=']);
            for word in words.filter(|word| !["", "-"].contains(word) && !word.ends_with(':')) {
                let path = directory(file).join(word);
                let inner = KUSTOMIZATIONS.iter().map(|name| path.join(name));
                match inner.chain([path.clone()]).find(|path| path.is_file()) {
                    Some(path) if is_change => {
                        self.changes += &text(&path);
                        self.add(&canonical(&path), true);
                    }
                    Some(path) => self.add(&canonical(&path), false),
                    None => {
                        let is_list = ["resources", "bases", "components", "crds"].contains(&key);
                        let is_path = !line.contains("value") && !line.contains('=');
                        self.is_remote |= is_list || is_path && word.contains("://");
                    }
                }
            }
            if is_change {
                self.line.get_or_insert(number);
                self.changes += line;
                self.changes.push('\n');
            }
        }
    }

    /// A patch that selects a variable by its index, or the brokers by their name, names no
    /// setting.
    fn may_change_delivery(&self, resources: &str) -> bool {
        let is_indirect = ["/env", "/data", "/args", "/command", "/spec/config", "replacements"]
            .iter()
            .any(|part| self.changes.contains(part));
        let letters = letters(&self.changes);
        mentions_delivery(&self.changes)
            || is_indirect && mentions_delivery(resources)
            || letters.contains("namekafka")
                && (letters.contains("replicas") || letters.contains("volume"))
    }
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
        self.rendered.push(Rendered { name, command });
    }

    fn overlays(&mut self, files: &[PathBuf]) {
        let overlays = Vec::from_iter(files.iter().map(|file| Overlay::read(file)));
        let mut replaced = BTreeSet::new();
        let mut kept = BTreeSet::new();
        let mut doubts = Vec::new();
        for (file, overlay) in files.iter().zip(&overlays) {
            let resources = String::from_iter(overlay.files.iter().map(|file| text(file)));
            if !mentions_kafka(&resources) {
                continue;
            }
            if overlay.may_change_delivery(&resources) {
                doubts.push(Place { file: file.display().to_string(), line: overlay.line });
            }
            let own = canonical(file);
            let is_base = overlays
                .iter()
                .any(|other| !std::ptr::eq(other, overlay) && other.files.contains(&own));
            let has_changes = overlay.files.iter().any(|inner| Overlay::read(inner).line.is_some());
            if is_base {
                continue;
            }
            let path = argument(directory(file));
            let build =
                |tool: &str, verb: &str| self.run(&[tool.as_ref(), verb.as_ref(), path.as_ref()]);
            let built = (has_changes && !overlay.is_remote)
                .then(|| build("kustomize", "build").or_else(|| build("kubectl", "kustomize")));
            match built.flatten() {
                Some(output) => {
                    self.add(file, output);
                    replaced.extend(&overlay.files);
                }
                None => kept.extend(&overlay.files),
            }
        }
        // A file such as application.yml also belongs to its application.
        let is_replaced = |path: &PathBuf| {
            replaced.contains(path)
                && !kept.contains(path)
                && !path.iter().any(|part| part == "src")
        };
        if !replaced.is_empty() {
            self.paths.retain(|path| !is_replaced(&canonical(path)));
        }
        doubts.retain(|place| {
            let path = canonical(place.file.as_ref());
            !replaced.contains(&path) || kept.contains(&path)
        });
        self.scan.overlays.extend(doubts);
    }

    /// Renders a chart with its default values, and with each other file of values beside them.
    fn chart(&mut self, root: &Path) {
        let templates = root.join("templates");
        let is_values = |path: &&PathBuf| {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            directory(path) == root && name.contains("values") && !name.ends_with(".json")
        };
        let values = Vec::from_iter(self.paths.iter().filter(is_values).cloned());
        let mut sources =
            Vec::from_iter(self.paths.iter().filter(|path| path.starts_with(&templates)).cloned());
        let has_dependencies = text(&root.join("Chart.yaml")).contains("dependencies:")
            || root.join("charts").is_dir();
        // The values of a dependency, such as Bitnami's chart, are read as they are.
        if !has_dependencies {
            sources.extend(values.iter().cloned());
        }
        let is_dependency = directory(root).ends_with("charts")
            && directory(directory(root)).join("Chart.yaml").is_file();
        if is_dependency || !sources.iter().any(|path| mentions_kafka(&text(path))) {
            return;
        }
        let chart = argument(root);
        let mut outputs = Vec::new();
        for file in &values {
            let path = argument(file);
            let words = ["helm", "template", "release"].map(OsStr::new);
            let words =
                [&words[..], &[chart.as_ref(), "--values".as_ref(), path.as_ref()]].concat();
            let Some(mut output) = self.run(&words) else { return };
            output.text = without_dependencies(&output.text);
            outputs.push(output);
        }
        if !outputs.is_empty() {
            values.iter().zip(outputs).for_each(|(file, output)| self.add(file, output));
            self.paths.retain(|path| !sources.contains(path));
        }
    }
}

struct Output {
    text: String,
    command: String,
}

/// Replaces the documents of other charts with empty lines, so that line numbers stay.
fn without_dependencies(text: &str) -> String {
    let mut is_own = true;
    let lines = text.lines().map(|line| {
        if let Some(source) = line.strip_prefix("# Source: ") {
            is_own = source.split('/').nth(1) != Some("charts");
        }
        if is_own || line == "---" { format!("{line}\n") } else { "\n".into() }
    });
    lines.collect()
}
