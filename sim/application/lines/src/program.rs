//! The outlines of an application's files, and the lookups across them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::outline::{Block, Constant, Outline, Value};

/// A block with the path of its file.
#[derive(Clone, Copy)]
pub struct Located<'a> {
    pub file: &'a str,
    pub block: &'a Block,
}

#[derive(Default)]
pub struct Program {
    pub(crate) files: BTreeMap<String, Arc<Outline>>,
    /// The files that define each function, with the indexes of its blocks.
    functions: BTreeMap<String, Vec<(String, usize)>>,
    constants: BTreeMap<String, Vec<Constant>>,
}

impl Program {
    /// Adds a file that the application has loaded.
    pub fn add(&mut self, path: &str, outline: Arc<Outline>) {
        for (index, block) in outline.blocks.iter().enumerate() {
            if let Some(name) = block.name() {
                self.functions.entry(name.into()).or_default().push((path.into(), index));
            }
        }
        self.add_constants(&outline);
        self.files.insert(path.into(), outline);
    }

    /// Adds a file that only defines constants. A compiler copies those to where they are used.
    pub fn add_constants(&mut self, outline: &Outline) {
        for constant in &outline.constants {
            self.constants.entry(constant.name.clone()).or_default().push(constant.clone());
        }
    }

    /// Returns the constants that some choice uses, and that no file so far defines.
    #[must_use]
    pub fn undefined_constants(&self) -> BTreeSet<String> {
        let choices = self.files.values().flat_map(|outline| &outline.choices);
        let names = choices.flat_map(|choice| &choice.values).filter_map(|value| match value {
            Value::Named { name, .. } => Some(name),
            Value::Text(_) => None,
        });
        names.filter(|name| !self.constants.contains_key(*name)).cloned().collect()
    }

    /// Returns the strings that a value may stand for.
    pub(crate) fn texts_of<'a>(&'a self, value: &'a Value) -> Vec<&'a str> {
        let (name, owner) = match value {
            Value::Text(text) => return vec![text],
            Value::Named { name, owner } => (name, owner),
        };
        let all = self.constants.get(name).into_iter().flatten();
        let is_owned = |constant: &&Constant| owner.as_ref() == Some(&constant.owner);
        let has_owner = all.clone().any(|constant| is_owned(&constant));
        all.filter(|it| !has_owner || is_owned(it)).map(|constant| constant.text.as_str()).collect()
    }

    pub(crate) fn defines(&self, function: &str) -> bool {
        self.functions.contains_key(function)
    }

    /// Returns the function that a name in some file refers to, unless several may be meant.
    pub(crate) fn function(&self, name: &str, caller: &str) -> Option<Located<'_>> {
        let all = self.functions.get(name)?;
        let local = Vec::from_iter(all.iter().filter(|(file, _)| file == caller));
        let (file, index) = match (&all[..], &local[..]) {
            ([only], _) | (_, &[only]) => only,
            _ => return None,
        };
        Some(Located { file, block: &self.files[file].blocks[*index] })
    }
}
