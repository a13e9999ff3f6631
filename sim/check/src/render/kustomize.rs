//! Builds Kustomize overlays, or reports those that may change a setting.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::{
    Renderer, argument, directory, is_yaml, letters, mentions_delivery, mentions_kafka, text,
};
use seedlog_cluster::scenario::deployment::Place;

pub const KUSTOMIZATIONS: [&str; 3] = ["kustomization.yaml", "kustomization.yml", "Kustomization"];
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
/// The starts of the keys whose files the output replaces. A generator's file is not one of them,
/// because a Secret hides its settings.
const APPLIED: [&str; 6] =
    ["resources", "bases", "components", "patches", "replacements", "transformers"];
/// The directories of the kustomizations that are deployed only through an overlay.
const BASES: [&str; 5] = ["base", "bases", "common", "component", "components"];

fn canonical(path: &Path) -> PathBuf {
    path.canonicalize().unwrap_or_else(|_| path.into())
}

/// A kustomization file, with everything that it refers to.
#[derive(Default)]
struct Overlay {
    /// The canonical paths of the files, including those of other overlays.
    files: BTreeSet<PathBuf>,
    /// Those of the files whose settings are all in the output.
    applied: BTreeSet<PathBuf>,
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
        self.applied.insert(file.into());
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
                let found = inner.chain([path.clone()]).find(|path| path.is_file());
                if APPLIED.iter().any(|start| key.starts_with(start)) {
                    self.applied.extend(found.as_deref().map(canonical));
                }
                match found {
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

fn is_manifest_or_patch(path: &Path) -> bool {
    let content = text(path);
    is_yaml(path) && (content.contains("kind:") || content.contains("op:"))
}

impl Renderer<'_> {
    pub(super) fn overlays(&mut self, files: &[PathBuf]) {
        let overlays = Vec::from_iter(files.iter().map(|file| Overlay::read(file)));
        let deployed =
            files.iter().zip(&overlays).filter(|(file, _)| !self.is_for_development(file));
        let deployed = Vec::from_iter(deployed.map(|(_, overlay)| overlay));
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
            let uses_it =
                |other: &&Overlay| !std::ptr::eq(*other, overlay) && other.files.contains(&own);
            let is_base = self.is_in_directory(file, &BASES) && deployed.iter().any(uses_it);
            if is_base || self.is_for_development(file) {
                continue;
            }
            let has_changes = overlay.files.iter().any(|inner| Overlay::read(inner).line.is_some());
            let path = argument(directory(file));
            let build =
                |tool: &str, verb: &str| self.run(&[tool.as_ref(), verb.as_ref(), path.as_ref()]);
            let built = (has_changes && !overlay.is_remote)
                .then(|| build("kustomize", "build").or_else(|| build("kubectl", "kustomize")));
            match built.flatten() {
                Some(output) => {
                    self.add(file, output);
                    replaced.extend(&overlay.applied);
                }
                None => kept.extend(&overlay.files),
            }
        }
        let is_replaced = |path: &Path| {
            let path = canonical(path);
            replaced.contains(&path) && !kept.contains(&path)
        };
        if !replaced.is_empty() {
            self.paths.retain(|path| !is_replaced(path) || !is_manifest_or_patch(path));
        }
        doubts.retain(|place| !is_replaced(place.file.as_ref()));
        self.scan.overlays.extend(doubts);
    }
}
