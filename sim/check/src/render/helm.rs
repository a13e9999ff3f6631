//! Renders a Helm chart, if all files that may give it values are known.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use super::{Renderer, argument, directory, is_yaml, mentions_kafka, text};
use seedlog_cluster::scenario::deployment::Development;

/// The directories of a chart that have no values for it.
const NOT_VALUES: [&str; 3] = ["templates", "charts", "crds"];
/// A Kubernetes resource has values only if it has one of these, as those of Argo CD and Flux do.
const RELEASE_WORDS: [&str; 2] = ["helm:", "HelmRelease"];

/// Returns the paths of the values that some templates use, such as `kafka.acks`.
fn used_values(templates: &str) -> BTreeSet<&str> {
    let is_end = |c: char| !c.is_ascii_alphanumeric() && !"._".contains(c);
    templates.split(".Values.").skip(1).filter_map(|rest| rest.split(is_end).next()).collect()
}

/// Returns whether a file outside of a chart may set one of its values.
fn may_set(content: &str, values: &BTreeSet<&str>) -> bool {
    let is_resource = content.contains("apiVersion:");
    let has_key = |key: Option<&str>| key.is_some_and(|key| content.contains(&format!("{key}:")));
    let sets = |path: &&str| {
        has_key(path.split('.').next()) && has_key(path.rsplit('.').next())
            || path.contains('.') && content.contains(path) && !content.contains(".Values.")
    };
    (!is_resource || RELEASE_WORDS.iter().any(|word| content.contains(word)))
        && values.iter().any(sets)
}

impl Renderer<'_> {
    /// Renders a chart once for each file of values in it.
    pub(super) fn chart(&mut self, root: &Path) {
        let in_directory = |path: &Path, name: &str| path.starts_with(root.join(name));
        let is_named_values = |path: &Path| {
            path.strip_prefix(root).is_ok_and(|rest| rest.to_string_lossy().contains("values"))
        };
        let is_values = |path: &&PathBuf| {
            (directory(path) == root || is_named_values(path))
                && is_yaml(path)
                && !NOT_VALUES.iter().any(|name| in_directory(path, name))
                && !text(path).lines().any(|line| line.starts_with("apiVersion:"))
        };
        let values = Vec::from_iter(self.paths.iter().filter(is_values).cloned());
        let templates = self.paths.iter().filter(|path| in_directory(path, "templates"));
        let mut sources = Vec::from_iter(templates.cloned());
        let texts = sources.iter().map(|path| text(path));
        let templates = String::from_iter(texts.filter(|text| mentions_kafka(text)));
        let is_dependency = directory(root).ends_with("charts")
            && directory(directory(root)).join("Chart.yaml").is_file();
        let definition = root.join("Chart.yaml");
        if templates.is_empty()
            || is_dependency
            || self.is_for_development(&definition)
            || self.has_values_elsewhere(&templates, &values)
        {
            return;
        }
        // The values of a dependency, such as Bitnami's chart, are read as they are.
        if !text(&definition).contains("dependencies:") && !root.join("charts").is_dir() {
            sources.extend(values.iter().filter(|path| is_named_values(path)).cloned());
        }
        let chart = argument(root);
        let mut outputs = Vec::new();
        let mut development = Vec::new();
        for file in &values {
            if let Some(found) = Development::of_path(&file.to_string_lossy(), self.scan) {
                development.push(found);
                continue;
            }
            let path = argument(file);
            let words = ["helm", "template", "release"].map(OsStr::new);
            let words =
                [&words[..], &[chart.as_ref(), "--values".as_ref(), path.as_ref()]].concat();
            let Some(mut output) = self.run(&words) else { return };
            output.text = without_dependencies(&output.text);
            outputs.push((file, output));
        }
        if !outputs.is_empty() {
            outputs.into_iter().for_each(|(file, output)| self.add(file, output));
            self.scan.development.extend(development);
            self.paths.retain(|path| !sources.contains(path));
        }
    }

    fn has_values_elsewhere(&self, templates: &str, own: &[PathBuf]) -> bool {
        let used = used_values(templates);
        let is_of_other_chart = |path: &Path| {
            path.ends_with("values.yaml") && directory(path).join("templates").is_dir()
        };
        let mut others = self.paths.iter().filter(|path| {
            (is_yaml(path) || path.extension().is_some_and(|end| end == "tf" || end == "sh"))
                && !own.contains(path)
                && !self.is_in_directory(path, &["src", "templates"])
                && !self.is_for_development(path)
        });
        others.any(|path| {
            let content = text(path);
            // Another chart can pass values only to its dependencies.
            let is_unrelated = is_of_other_chart(path)
                && !text(&directory(path).join("Chart.yaml")).contains("dependencies:");
            !is_unrelated && may_set(&content, &used)
        })
    }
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
