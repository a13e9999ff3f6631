//! Checks that the links and repository paths in the manual exist.

use std::fs;
use std::path::Path;

use super::{pages, read, root};

/// The other pages that link to the manual.
const OTHER_PAGES: &[&str] = &[
    "examples/README.md",
    "reports/mutation.md",
    "reports/performance.md",
    "reports/scenarios.md",
    "reports/zoo.md",
    "scenarios/README.md",
];

/// Returns the lines of a page that are outside fenced code blocks.
fn prose(text: &str) -> Vec<&str> {
    let mut is_code = false;
    let mut lines = Vec::new();
    for line in text.lines() {
        if line.trim_start().starts_with("```") {
            is_code = !is_code;
        } else if !is_code {
            lines.push(line);
        }
    }
    lines
}

/// Returns the anchor that GitHub generates for each heading.
fn anchors(text: &str) -> Vec<String> {
    let anchor = |heading: &str| -> String {
        let title = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        title.chars().filter(|c| c.is_alphanumeric() || "-_".contains(*c)).collect()
    };
    prose(text).into_iter().filter(|line| line.starts_with('#')).map(anchor).collect()
}

/// Returns the targets of the relative links and images.
fn links(text: &str) -> Vec<&str> {
    let tails = prose(text).into_iter().flat_map(|line| line.split("](").skip(1));
    tails.filter_map(|tail| tail.split(')').next()).filter(|it| !it.contains("://")).collect()
}

/// Returns whether the file and the anchor of a link on `page` exist.
fn resolves(page: &Path, link: &str) -> bool {
    let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
    let target = if file.is_empty() { page.to_owned() } else { page.with_file_name(file) };
    if anchor.is_empty() {
        return target.exists();
    }
    fs::read_to_string(target).is_ok_and(|text| anchors(&text).iter().any(|it| it == anchor))
}

/// Returns the code spans that are paths, except for patterns, placeholders and build outputs.
fn paths(text: &str) -> Vec<&str> {
    let is_path = |span: &&str| {
        let is_literal = span.chars().all(|c| c.is_alphanumeric() || "/._-".contains(c));
        is_literal && span.contains('/') && !span.contains("NAME") && !span.starts_with("target/")
    };
    let spans = prose(text).into_iter().flat_map(|line| line.split('`').skip(1).step_by(2));
    spans.filter(is_path).collect()
}

#[test]
fn relative_links_and_anchors_resolve() {
    let mut broken = Vec::new();
    for page in pages().into_iter().chain(OTHER_PAGES.iter().map(ToString::to_string)) {
        let text = read(&page);
        let file = root().join(&page);
        let dead = links(&text).into_iter().filter(|link| !resolves(&file, link));
        broken.extend(dead.map(|link| format!("{page}: {link}")));
    }
    assert!(broken.is_empty(), "broken links:\n{}", broken.join("\n"));
}

#[test]
fn paths_in_the_contributor_pages_exist() {
    let mut broken = Vec::new();
    for page in pages() {
        if page == "CONTRIBUTING.md" || page.starts_with("docs/internals/") {
            let text = read(&page);
            let missing = paths(&text).into_iter().filter(|path| !root().join(path).exists());
            broken.extend(missing.map(|path| format!("{page}: {path}")));
        }
    }
    assert!(broken.is_empty(), "missing paths:\n{}", broken.join("\n"));
}

#[test]
fn links_anchors_and_paths_are_recognized() {
    let text = "## `sim` and KIP-890 (v2)\n[a](a.md#b), [web](https://x.org), `src/a.rs`, `a b/c`\n\
                ```sh\n# comment [c](c.md) `src/b.rs`\n```\n";
    assert_eq!(anchors(text), ["sim-and-kip-890-v2"]);
    assert_eq!(links(text), ["a.md#b"]);
    assert_eq!(paths(text), ["src/a.rs"]);
    let readme = root().join("README.md");
    assert!(resolves(&readme, "#limits") && resolves(&readme, "docs/concepts.md#claims"));
    assert!(!resolves(&readme, "#missing") && !resolves(&readme, "docs/missing.md"));
}
