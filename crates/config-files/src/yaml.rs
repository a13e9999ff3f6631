//! Parses YAML into a tree with line numbers, within limits on nesting and alias expansion.

use std::collections::{BTreeMap, BTreeSet};

use saphyr_parser::{Event, Parser, ScalarStyle, Span};

use crate::found::Found;
use crate::json;
use crate::location::{KeyPath, Location, Pair, Syntax};
use crate::properties::directive;
use crate::text::lines;
use crate::{Error, MAX_BYTES};

const MAX_DEPTH: usize = 64;
/// The memory that the tree may take, and separately its flattened keys.
const MAX_SIZE: usize = 8 * MAX_BYTES;
/// The approximate memory of a node without its text.
const NODE_SIZE: usize = 192;

/// A YAML value. It may hold a password, so it does not implement `Debug`.
#[derive(Clone, Default)]
pub struct Node {
    /// The key under which the parent mapping has this node.
    pub key: String,
    /// Where and how that key is written.
    pub location: Location,
    /// The text of a scalar that is not null.
    pub text: Option<String>,
    /// The text as it is written, if YAML 1.1 reads it as another, such as `on` for `true`.
    pub spelling: Option<String>,
    pub children: Vec<Node>,
    pub is_list: bool,
    pub is_mapping: bool,
    /// The line on which the text of a scalar starts.
    pub text_line: u32,
    size: usize,
    height: usize,
}

impl Node {
    /// Returns the descendant at a path of keys.
    pub fn get(&self, path: &[&str]) -> Option<&Self> {
        path.iter().try_fold(self, |node, key| node.children.iter().rfind(|it| it.key == *key))
    }

    pub fn text_at(&self, path: &[&str]) -> Option<&str> {
        self.get(path)?.text.as_deref()
    }

    /// Returns whether no child is a mapping or a list.
    pub fn is_flat(&self) -> bool {
        self.height <= 1
    }

    /// Returns a scalar, or a list of scalars joined with commas, under the given key.
    pub fn pair(&self, key: &str) -> Option<Pair> {
        let value = if self.is_list {
            let items = self.children.iter().map(|item| item.text.as_deref());
            items.collect::<Option<Vec<_>>>()?.join(",")
        } else {
            self.text.clone()?
        };
        Some(Pair { key: key.to_owned(), value, location: self.location.clone() })
    }

    fn push(&mut self, child: Self) {
        self.size += child.size;
        self.height = self.height.max(child.height + 1);
        self.children.push(child);
    }

    /// Replaces each `<<` key with the entries of its mappings that this mapping lacks.
    fn merge(&mut self) {
        let merged: Vec<Self> = self.children.extract_if(.., |it| it.key == "<<").collect();
        if merged.is_empty() {
            return;
        }
        let mut keys: BTreeSet<String> = self.children.iter().map(|it| it.key.clone()).collect();
        let mappings =
            merged.into_iter().flat_map(|it| if it.is_list { it.children } else { vec![it] });
        let inherited =
            mappings.flat_map(|it| it.children).filter(|it| keys.insert(it.key.clone()));
        self.children.splice(..0, inherited);
    }
}

/// A mapping or list whose end has not been read.
struct Open {
    node: Node,
    anchor: usize,
    /// The key whose value is next.
    key: Option<Node>,
}

impl Open {
    fn push(&mut self, mut node: Node) {
        match self.key.take() {
            None if self.node.is_list => self.node.push(node),
            None => self.key = Some(node),
            Some(key) => {
                node.key = key.text.unwrap_or_default();
                node.location = Location { is_folded: node.location.is_folded, ..key.location };
                node.size += key.size;
                self.node.push(node);
            }
        }
    }
}

/// Returns the root of each document.
pub fn parse(text: &str, found: &mut Found) -> Result<Vec<Node>, Error> {
    let is_json = json::recognizes(text);
    let text = if is_json { json::to_yaml(text) } else { quote_templates(text, found) };
    let source: Vec<&str> = text.lines().collect();
    let mut documents = Vec::new();
    let mut open = Vec::<Open>::new();
    let mut anchors: BTreeMap<usize, Node> = BTreeMap::new();
    let mut size = 0;
    for event in Parser::new_from_str(&text) {
        let (event, span) =
            event.map_err(|it| syntax_error(it.info(), it.marker().line(), &source, is_json))?;
        let line = u32::try_from(span.start.line()).unwrap_or(u32::MAX);
        let mut node = Node {
            size: NODE_SIZE,
            location: Location::new(&found.file, line, Syntax::Yaml, ""),
            ..Node::default()
        };
        let mut anchor = 0;
        match event {
            Event::MappingStart(anchor, _) | Event::SequenceStart(anchor, _) => {
                node.is_list = matches!(event, Event::SequenceStart(..));
                node.is_mapping = !node.is_list;
                size += NODE_SIZE;
                open.push(Open { node, anchor, key: None });
                check_limits(size, open.len(), line)?;
                continue;
            }
            Event::MappingEnd | Event::SequenceEnd => {
                let Some(closed) = open.pop() else { continue };
                node = closed.node;
                anchor = closed.anchor;
                node.merge();
            }
            Event::Scalar(text, style, id, _) => {
                let is_null = style == ScalarStyle::Plain && ["", "~", "null"].contains(&&*text);
                node.size += text.len();
                let is_block = matches!(style, ScalarStyle::Literal | ScalarStyle::Folded);
                node.text_line = line.saturating_add(is_block.into());
                let is_value = open.last().is_some_and(|parent| parent.key.is_some());
                let is_typed = is_value && style == ScalarStyle::Plain;
                let typed = is_typed.then(|| yaml_1_1(&text)).flatten();
                node.spelling = typed.is_some().then(|| text.to_string());
                node.location.is_folded = style == ScalarStyle::Plain
                    && span.end.line() > span.start.line()
                    && text.replace(", ", "").contains(' ');
                node.text = (!is_null).then(|| typed.unwrap_or_else(|| text.into()));
                node.location.prefix = key_as_written(&source, span).unwrap_or_default();
                if is_json {
                    json::describe(
                        &mut node.location,
                        source.get(span.start.line() - 1).unwrap_or(&""),
                    );
                }
                size += node.size;
                anchor = id;
            }
            Event::Alias(id) => {
                node = anchors.get(&id).cloned().unwrap_or(node);
                size += node.size;
            }
            Event::Nothing
            | Event::StreamStart
            | Event::StreamEnd
            | Event::DocumentStart(_)
            | Event::DocumentEnd => continue,
        }
        if anchor != 0 {
            size += node.size;
            anchors.insert(anchor, node.clone());
        }
        check_limits(size, open.len() + node.height, line)?;
        match open.last_mut() {
            None => documents.push(node),
            Some(parent) => parent.push(node),
        }
    }
    Ok(documents)
}

/// Returns the boolean or number that YAML 1.1, which Spring and Kubernetes use, reads instead of
/// this text.
fn yaml_1_1(text: &str) -> Option<String> {
    match text {
        "yes" | "Yes" | "YES" | "on" | "On" | "ON" | "True" | "TRUE" => Some("true".to_owned()),
        "no" | "No" | "NO" | "off" | "Off" | "OFF" | "False" | "FALSE" => Some("false".to_owned()),
        _ => Some(text.replace('_', ""))
            .filter(|digits| !text.starts_with('_') && digits.parse::<i64>().is_ok()),
    }
}

fn check_limits(size: usize, depth: usize, line: u32) -> Result<(), Error> {
    if size <= MAX_SIZE && depth <= MAX_DEPTH {
        return Ok(());
    }
    let message = "the file is nested too deeply, or is too large with its aliases expanded";
    Err(Error::new(Some(line), message, "keep only the Kafka settings"))
}

/// Returns a key with its quotes and `: `, if it is the first text on its line.
fn key_as_written(source: &[&str], span: Span) -> Option<String> {
    let line = source.get(span.start.line().checked_sub(1)?)?;
    if line.len() > 10_000 {
        return None;
    }
    let indent =
        line.get(..span.start.col()).filter(|it| it.len() < 256 && it.trim().is_empty())?;
    let key = line.get(indent.len()..span.end.col())?;
    // In a flow mapping, the line may have other keys or end with a comma.
    let is_flow =
        line.trim_end().ends_with(',') || line.matches('}').count() > line.matches('{').count();
    (!is_flow).then(|| format!("{key}: "))
}

fn syntax_error(info: &str, line: usize, source: &[&str], is_json: bool) -> Error {
    let line = line.clamp(1, source.len().max(1));
    let is_tabbed = |text: &&str| text.trim_start_matches(' ').starts_with('\t');
    let number = u32::try_from(line).ok();
    if source.get(line - 1).is_some_and(is_tabbed) {
        return Error::new(number, "the line is indented with a tab", "indent YAML with spaces");
    }
    if source.get(line - 1).is_some_and(|text| text.trim_start().starts_with("```")) {
        return Error::new(number, "the line is a fence of Markdown", "remove both fences");
    }
    // The parser quotes the file after a colon or a backtick.
    let cause = info.split(['`', '"']).next().and_then(|it| it.split(": ").next()).unwrap_or("");
    if cause.contains("recursion") {
        return Error::new(number, "the file is nested too deeply", "keep only the Kafka settings");
    }
    if is_json {
        return Error::new(number, "invalid JSON", "check the commas, quotes and brackets");
    }
    let fix = "check the indentation and the quotes on this line and the one before it";
    Error::new(number, format!("invalid YAML: {}", cause.trim()), fix)
}

/// Quotes the values that start with `{{` or `@`, and blanks the lines that only control a
/// template. Neither is valid YAML.
fn quote_templates(text: &str, found: &mut Found) -> String {
    let mut quoted = String::with_capacity(text.len());
    for (number, line) in lines(text) {
        let trimmed = line.trim();
        let start = line.find(": ").map(|at| at + 2);
        let start = start
            .or_else(|| trimmed.starts_with("- ").then(|| line.find("- ").map(|at| at + 2))?);
        let (key, value) = line.split_at(start.unwrap_or(line.len()));
        let value = value.split(" #").next().unwrap_or(value).trim();
        if trimmed.starts_with("{{") || trimmed.starts_with("{%") {
            found.notes.push(directive(found.at(number), trimmed));
        } else if ["{{", "@", "%"].iter().any(|it| value.starts_with(it)) && !key.contains('{') {
            quoted.push_str(&format!("{key}'{}'", value.replace('\'', "''")));
        } else if trimmed == "]" || trimmed == "}" {
            // Other parsers accept a closing bracket at the indentation of its key.
            quoted.extend(["  ", line]);
        } else {
            quoted.push_str(if trimmed.is_empty() { "" } else { line });
        }
        quoted.push('\n');
    }
    quoted
}

/// Returns the values of each document under their dotted keys.
pub fn flatten(documents: &[Node]) -> Result<Vec<Vec<Pair>>, Error> {
    fn visit(node: &Node, key: &str, pairs: &mut Vec<Pair>, size: &mut usize) -> Result<(), Error> {
        *size += key.len();
        check_limits(*size, 0, node.location.line())?;
        // In JSON and for Spring, `null` replaces the value of another file.
        let is_null = (node.location.syntax == Syntax::Json || key.starts_with("spring."))
            && node.children.is_empty();
        let empty =
            || Pair { key: key.to_owned(), value: String::new(), location: node.location.clone() };
        if let Some(mut pair) = node.pair(key).or_else(|| is_null.then(empty)) {
            if pair.location.prefix.is_empty()
                && let Some(under) = key.strip_suffix(&node.key)
            {
                pair.location.path = Some(KeyPath {
                    under: under.trim_end_matches('.').to_owned(),
                    key: node.key.clone(),
                });
            }
            pairs.push(pair);
            return Ok(());
        }
        for (index, child) in node.children.iter().enumerate() {
            let dot = if key.is_empty() || child.key.starts_with('[') { "" } else { "." };
            let key = match node.is_list {
                true => format!("{key}[{index}]"),
                false => format!("{key}{dot}{}", child.key),
            };
            visit(child, &key, pairs, size)?;
        }
        Ok(())
    }
    let mut size = 0;
    let document = |root| {
        let mut pairs = Vec::new();
        visit(root, "", &mut pairs, &mut size).map(|()| pairs)
    };
    documents.iter().map(document).collect()
}
