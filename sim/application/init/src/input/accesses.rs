//! Finds the fields that code reads from a record without a declared type.

use std::collections::BTreeMap;

use seedlog_text::{contains_any, is_listed};

use super::shape::{MAX_DEPTH, Shape};
use crate::repository::{File, Repository};
use crate::text::{after, capture, capture_all, group, has_word, regex, shared_words};

const RECORD_NAMES: &str = "event evt data payload body value record parsed message msg json";
const OTHER_NAMES: &str = "os environ env config conf cfg settings app router headers args kwargs \
                           response resp res row result self requests session params cache redis";
const LIST_MEMBERS: &str = "map forEach reduce filter every some";

struct Reader<'a> {
    subject: &'a str,
    is_javascript: bool,
    /// The path in the record that each variable stands for.
    variables: BTreeMap<&'a str, Vec<&'a str>>,
    shape: Shape,
}

impl<'a> Reader<'a> {
    /// Returns the path of an expression such as `order["customer"].get("id")`.
    fn path(&self, expression: &'a str) -> Option<Vec<&'a str>> {
        let whole = regex!(
            r"^(?:await )?(?:JSON\.parse|\w*json\.loads|\w+\.readTree|\w+\.get_json)\(.*",
            r"|^(?:req|request)\.(?:body|json)|^(?:message|msg|record)\.value\b"
        );
        let mut path = Vec::new();
        let start = whole.find(expression).map(|found| found.as_str());
        let variable = capture(regex!(r"^(\w+)"), expression)?;
        let mut rest = &expression[start.unwrap_or(variable).len()..];
        if let Some(known) = self.variables.get(variable).filter(|_| start.is_none()) {
            path.clone_from(known);
        } else if start.is_none() && !self.may_be_record(variable, rest) {
            return None;
        }
        let step = regex!(
            r#"^(?:\[["'](\w+)["']\]|\[(0)\]|\.(?:get|path|getString)\(["'](\w+)["'][^()]*\)?)"#
        );
        loop {
            if let Some(found) = step.find(rest) {
                path.extend(capture(step, rest));
                rest = &rest[found.end()..];
            } else if self.is_javascript
                && let Some(found) = regex!(r"^\??\.(\w+)").captures(rest)
            {
                rest = after(&found, rest);
                if is_listed(LIST_MEMBERS, &found[1]) && !path.is_empty() {
                    path.push("0");
                } else if !rest.starts_with('(') && !is_listed("length offset headers", &found[1]) {
                    path.push(group(&found, 1));
                }
            } else {
                return Some(path)
                    .filter(|path| path.len() <= MAX_DEPTH && path.first() != Some(&"0"));
            }
        }
    }

    fn may_be_record(&self, variable: &str, rest: &str) -> bool {
        let is_named = has_word(variable, RECORD_NAMES) || shared_words(self.subject, variable) > 0;
        let is_indexed =
            !self.is_javascript && (rest.starts_with('[') || rest.starts_with(".get("));
        (is_named || is_indexed)
            && !has_word(variable, OTHER_NAMES)
            && !variable.starts_with(char::is_uppercase)
            && !rest.starts_with('(')
    }

    fn bind(&mut self, names: &'a str, path: &[&'a str]) {
        if !names.starts_with('{') {
            self.variables.insert(names, path.to_vec());
            return;
        }
        for name in capture_all(regex!(r"[{,]\s*(\w+)"), names) {
            let inner = [path, &[name]].concat();
            self.shape.at(&inner);
            self.variables.insert(name, inner);
        }
    }

    fn read(&mut self, text: &'a str) {
        let binding = regex!(r"(\w+|\{[\w\s,:=]+\})(?:: *\w+)? +(=|in|of) +");
        for found in binding.captures_iter(text) {
            let Some(mut path) = self.path(line_at(after(&found, text))) else { continue };
            if &found[2] != "=" && !path.is_empty() {
                path.push("0");
                self.shape.at(&path);
            }
            self.bind(group(&found, 1), &path);
        }
        let is_javascript = self.is_javascript;
        let may_read = |line: &&str| is_javascript || contains_any(line, "[ .get .path(");
        for expression in text.lines().filter(may_read).flat_map(expressions) {
            let Some(path) = self.path(expression) else { continue };
            self.shape.at(&path);
            let callback = regex!(r"^[\w.?]+\((?:async )?\(?(?:\w+, *)?(\w+)\)? *=>");
            if path.last() == Some(&"0")
                && let Some(item) = capture(callback, expression)
            {
                self.bind(item, &path);
            }
        }
    }
}

/// Returns the rest of a line from each name that is neither a member nor the start of a string.
fn expressions(line: &str) -> impl Iterator<Item = &str> {
    let is_in_name = |next: char| next.is_ascii_alphanumeric() || next == '_';
    let continues = move |last| is_in_name(last) || ".'\"/-".contains(last);
    let starts = line.match_indices(is_in_name).map(|(at, _)| at);
    starts.filter(move |at| !line[..*at].ends_with(continues)).map(|at| line_at(&line[at..]))
}

fn line_at(text: &str) -> &str {
    crate::text::head(text, 120).lines().next().unwrap_or("")
}

/// Returns the fields that these files read from a record of a topic or a route.
pub fn shape(repository: &Repository, files: &[&File], subject: &str) -> Shape {
    let shape = Shape::Object(Vec::new());
    let mut reader = Reader { subject, is_javascript: false, variables: BTreeMap::new(), shape };
    for file in files.iter().take_while(|_| repository.is_searchable()) {
        reader.is_javascript = file.has_extension("js mjs cjs ts");
        reader.read(&file.text);
    }
    reader.shape
}

/// Returns the texts that the application compares a field with.
pub fn compared_values<'a>(
    repository: &'a Repository,
    files: &[&'a File],
    field: &str,
) -> Vec<&'a str> {
    let comparison = regex!(
        r#"(?:[=!]==? *|equals\w*\(|case +| in [(\[{])(["'][\w.:-]+["']"#,
        r#"|[\w.]+)|("[\w.:-]+")\.equals"#
    );
    let field = seedlog_text::letters(field);
    let mut values = Vec::new();
    let mut is_in_switch = false;
    for line in files.iter().flat_map(|file| file.text.lines()).map(str::trim) {
        let has_field = seedlog_text::letters(line).contains(&field);
        if line.contains("switch") || line.starts_with("match ") {
            is_in_switch = has_field;
        }
        if has_field || (is_in_switch && line.starts_with("case")) {
            values.extend(
                capture_all(comparison, line).filter_map(|operand| constant(repository, operand)),
            );
        }
    }
    values
}

/// Returns the text of a literal or of a named constant.
fn constant<'a>(repository: &'a Repository, operand: &'a str) -> Option<&'a str> {
    if operand.starts_with(['"', '\'']) {
        return Some(operand.trim_matches(['"', '\'']))
            .filter(|text| !is_listed("string object", text));
    }
    let name = operand.rsplit('.').next().filter(|name| name.starts_with(char::is_uppercase))?;
    let definition = regex!(r#"^(?: +\w+)? *[=:] *["']([\w.:-]+)["']"#);
    let mut uses = repository.files.iter().flat_map(|file| file.text.split(name).skip(1));
    uses.find_map(|rest| capture(definition, line_at(rest)))
}
