//! The parsed files and the variables of an application.

use std::sync::Arc;

use crate::found::Found;
use crate::location::{Addition, Pair, Syntax};
use crate::model::{Error, Format, Loader, Note, Options};
use crate::{properties, text, yaml};

/// A file of keys and values. It may hold a password, so it does not implement `Debug`.
#[derive(Clone)]
pub struct Source {
    /// The name by which a framework finds it. In a ConfigMap, this is its key.
    pub name: String,
    /// The file that has its lines.
    pub file: Arc<str>,
    pub syntax: Syntax,
    pub documents: Vec<Vec<Pair>>,
    /// The line and the `[header]` of each document.
    pub headers: Vec<Option<(u32, String)>>,
    /// Whether it has no nested mapping.
    pub is_flat: bool,
    /// What the parser skipped or interpreted.
    pub notes: Vec<Note>,
}

/// What the reader of a framework gets.
pub struct Application<'a> {
    /// Its files, sorted by name.
    pub sources: &'a [Source],
    /// Its environment, with one pair for each name.
    pub variables: &'a [Pair],
    /// The options, whose variables are the same environment.
    pub options: &'a Options,
    /// How to add a variable to its container or `.env` file.
    pub addition: Option<&'a Addition>,
    pub load: Loader<'a>,
}

impl Source {
    /// Parses a file that another imports.
    pub fn from_bytes(name: &str, bytes: &[u8], syntax: Syntax) -> Result<Self, Error> {
        let parse = |text: String| Self::parse(name, &text, syntax);
        let mut source =
            text::decode(bytes).and_then(parse).map_err(|error| error.in_file(name))?;
        if syntax == Syntax::Properties
            && bytes.starts_with(b"\xef\xbb\xbf")
            && let Some(pairs) = source.documents.first_mut()
            && pairs.first().is_some_and(|pair| pair.location.line() == 1)
        {
            let Pair { key, location, .. } = pairs.remove(0);
            let mut found = Found::new(name, Format::Properties);
            let predicate = "is not set, because Java reads the byte order mark as a part of the \
                first key; save the file as UTF-8 without it";
            found.unread(&location.origin, &key, predicate);
            source.notes.extend(found.notes);
        }
        Ok(source)
    }

    pub fn parse(name: &str, text: &str, syntax: Syntax) -> Result<Self, Error> {
        let mut found = Found::new(name, Format::Properties);
        if syntax != Syntax::Properties {
            return Self::from_nodes(&yaml::parse(text, &mut found)?, syntax, found);
        }
        let properties::Parsed { sections, notes } = properties::parse(&found.file, text)?;
        let (headers, documents) = sections.into_iter().map(|it| (it.header, it.pairs)).unzip();
        Ok(Self {
            name: name.to_owned(),
            file: found.file,
            syntax,
            documents,
            headers,
            is_flat: true,
            notes,
        })
    }

    /// Flattens YAML or JSON. `parsed` has its file and the notes of the parser.
    pub fn from_nodes(nodes: &[yaml::Node], syntax: Syntax, parsed: Found) -> Result<Self, Error> {
        let Found { file, notes, .. } = parsed;
        let is_flat = nodes.iter().all(yaml::Node::is_flat);
        Ok(Self {
            name: file.to_string(),
            file,
            syntax,
            documents: yaml::flatten(nodes)?,
            headers: vec![None; nodes.len()],
            is_flat,
            notes,
        })
    }

    pub fn is_embedded(&self) -> bool {
        *self.file != self.name
    }

    /// Returns what tells an embedded file from the others of its manifest.
    pub fn label(&self) -> String {
        format!("{} at line {}", self.name, self.pairs().next().map_or(0, |it| it.location.line()))
    }

    /// Returns the keys, including those that the parser could not read.
    pub fn keys(&self) -> impl Iterator<Item = &str> {
        let unread = self.notes.iter().filter_map(|note| note.unread.as_deref());
        self.pairs().map(|pair| pair.key.as_str()).chain(unread)
    }

    /// Returns the pairs that belong together with a document. Java has no documents in properties.
    pub fn scope_of<'a>(&'a self, document: &'a Vec<Pair>) -> impl Iterator<Item = &'a Pair> {
        let is_whole = self.syntax == Syntax::Properties;
        if is_whole { &self.documents } else { std::slice::from_ref(document) }.iter().flatten()
    }

    pub fn pairs(&self) -> impl Iterator<Item = &Pair> {
        self.documents.iter().flatten()
    }

    /// Returns the notes, except those about the syntax of keys that are not read.
    pub fn notes_for(&self, is_read: impl Fn(&str) -> bool) -> Vec<Note> {
        if self.notes.is_empty() {
            return Vec::new();
        }
        let others = self.pairs().filter(|pair| !is_read(&pair.key));
        let others: std::collections::BTreeSet<_> = others.map(|it| &it.location.origin).collect();
        self.notes.iter().filter(|note| !others.contains(&note.origin)).cloned().collect()
    }
}
