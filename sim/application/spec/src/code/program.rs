//! Finds the project's source for the files that the probes of a trial have named.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use seedlog_clock::lock;
use seedlog_image::Image;
use seedlog_judge::lines::{Lines, Unrecorded};
use seedlog_lines::{Outline, Probes, Program, ReachedFile};
use serde::Serialize;

use super::Sources;
use crate::secrets::Secrets;

const JVM_EXTENSIONS: [&str; 4] = ["java", "kt", "scala", "groovy"];
/// A build keeps the paths below the directory of one of these files.
const MODULE_FILES: [&str; 2] = ["go.mod", "package.json"];
/// The most files that are searched for the definitions of constants.
const MAX_SEARCHED_FILES: usize = 5_000;
/// A listing has this many lines around each that handles inputs.
const LISTING_CONTEXT: u32 = 3;

/// What has been looked up for earlier trials.
#[derive(Default)]
pub(super) struct Cache {
    own_files: BTreeMap<String, Option<String>>,
    outlines: BTreeMap<String, Option<Arc<Outline>>>,
}

/// The part of a file that handles inputs, without its secrets.
#[derive(Clone, Serialize)]
pub struct Listing {
    pub path: String,
    pub lines: Vec<ListedLine>,
}

#[derive(Clone, Serialize)]
pub struct ListedLine {
    pub number: u32,
    pub text: String,
    /// It is `None` for a line without code.
    pub has_run: Option<bool>,
}

fn has_extension(path: &Path, extensions: &[&str]) -> bool {
    path.extension().is_some_and(|own| extensions.iter().any(|extension| own == *extension))
}

/// Returns the package of a JVM's source file as a directory.
fn package_of(source: &str) -> String {
    let declared = source.lines().find_map(|line| line.strip_prefix("package "));
    let name = declared.and_then(|rest| rest.split([';', ' ']).find(|name| !name.is_empty()));
    name.map(|name| name.replace('.', "/").replace('`', "") + "/").unwrap_or_default()
}

impl Sources {
    pub fn probes(&self) -> Probes {
        let markers = self.files().iter().filter(|file| file.ends_with("__init__.py"));
        let packages = BTreeSet::from_iter(markers.filter_map(|file| file.parent()));
        let top_level =
            packages.iter().filter(|it| it.parent().is_none_or(|it| !packages.contains(it)));
        let python_packages = top_level.filter_map(|package| package.file_name()?.to_str());
        // The files of one directory have the same package.
        let sources = self.files().iter().filter(|file| has_extension(file, &JVM_EXTENSIONS));
        let one_of_each = BTreeMap::from_iter(sources.map(|file| (file.parent(), file)));
        let texts = one_of_each.values().filter_map(|file| self.read(file));
        Probes {
            project: self.root.clone(),
            python_packages: python_packages.map(String::from).collect(),
            jvm_packages: Vec::from_iter(BTreeSet::from_iter(texts.map(|text| package_of(&text)))),
        }
    }

    /// Returns the project's file for a path on the machine that has built the application.
    fn built_from(&self, path: &Path) -> Option<PathBuf> {
        let is_module =
            |it: &&Path| MODULE_FILES.iter().any(|name| self.root.join(it).join(name).exists());
        let namesakes = self.files().iter().filter(|file| file.file_name() == path.file_name());
        let matches = namesakes.filter_map(|file| {
            let module = file.ancestors().find(is_module).unwrap_or(Path::new(""));
            let rest = file.strip_prefix(module).ok().filter(|rest| path.ends_with(rest))?;
            Some(((rest.components().count(), file.starts_with(&self.application)), file))
        });
        let mut matches = Vec::from_iter(matches);
        matches.sort_unstable();
        let (rank, file) = matches.pop()?;
        matches.last().is_none_or(|(other, _)| *other < rank).then(|| file.clone())
    }

    fn own_file(&self, path: &Path, images: &[&Image]) -> Option<PathBuf> {
        if has_extension(path, &JVM_EXTENSIONS) {
            // Kotlin needs no directory for each part of a package.
            let name = path.file_name().filter(|_| !has_extension(path, &["java"]));
            return self.only_file(path).or_else(|| self.only_file(Path::new(name?)));
        }
        let in_image = images.iter().filter(|_| path.is_absolute()).find_map(|it| it.locate(path));
        match in_image {
            Some(copy) => self.original_of(&copy),
            None if path.is_absolute() && path.is_file() => {
                self.resolve(path).or_else(|| self.original_of(path))
            }
            None => self.built_from(path),
        }
    }

    fn cached_own_file(&self, path: &str, images: &[&Image]) -> Option<String> {
        let mut cache = lock(&self.cache);
        let find = || Some(self.own_file(Path::new(path), images)?.to_str()?.to_owned());
        cache.own_files.entry(path.into()).or_insert_with(find).clone()
    }

    fn outline(&self, file: &str) -> Option<Arc<Outline>> {
        let read = || Outline::new(file, &self.read(Path::new(file))?).map(Arc::new);
        lock(&self.cache).outlines.entry(file.into()).or_insert_with(read).clone()
    }

    /// Returns the lines that are in files of the project, under the paths of those.
    pub fn own_lines(&self, recorded: &Lines, images: &[&Image]) -> Lines {
        let mut own = Lines::default();
        for (path, lines) in &recorded.files {
            let Some(file) = self.cached_own_file(path, images) else { continue };
            let Some(outline) = self.outline(&file) else { continue };
            let mut lines = lines.clone();
            if has_extension(Path::new(&file), &["kt"]) {
                // Kotlin numbers the lines of inlined functions after the last one of the file.
                lines.lines.0.retain(|line, _| *line <= outline.last_line());
            }
            if outline.fits(&lines) {
                own.files.entry(file).or_default().merge(&lines);
            } else {
                own.unrecorded.insert(Unrecorded::Outdated { file });
            }
        }
        own.unrecorded.extend(recorded.unrecorded.iter().filter_map(|reason| match reason {
            Unrecorded::Unreadable { file } => {
                Some(Unrecorded::Unreadable { file: self.cached_own_file(file, images)? })
            }
            Unrecorded::OldJava { .. } | Unrecorded::Outdated { .. } => Some(reason.clone()),
        }));
        own
    }

    /// Returns the files that have some lines.
    pub fn loaded_files(&self, lines: &Lines) -> Program {
        let mut program = Program::default();
        for file in lines.files.keys() {
            self.outline(file).into_iter().for_each(|outline| program.add(file, outline));
        }
        program
    }

    /// Also adds the constants that those files use.
    pub fn program(&self, lines: &Lines) -> Program {
        let mut program = self.loaded_files(lines);
        let undefined = program.undefined_constants();
        let extensions =
            BTreeSet::from_iter(lines.files.keys().map(|it| Path::new(it).extension()));
        let others = self.files().iter().filter(|file| extensions.contains(&file.extension()));
        let others =
            others.filter_map(|file| file.to_str()).filter(|it| !lines.files.contains_key(*it));
        for file in others.take(if undefined.is_empty() { 0 } else { MAX_SEARCHED_FILES }) {
            let text = self.read(Path::new(file)).unwrap_or_default();
            let mut words = text.split(|it: char| !it.is_alphanumeric() && it != '_');
            if words.any(|word| undefined.contains(word)) {
                self.outline(file).into_iter().for_each(|outline| program.add_constants(&outline));
            }
        }
        program
    }

    pub fn listing(&self, file: &ReachedFile, secrets: &Secrets) -> Option<Listing> {
        let ran = file.ran.iter().map(|line| (*line, true));
        let results = BTreeMap::from_iter(ran.chain(file.missed.iter().map(|line| (*line, false))));
        let last = results.keys().next_back()? + LISTING_CONTEXT;
        let source = self.lines_without_secrets(Path::new(&file.path), last, secrets)?;
        let lines = (1_u32..).zip(source).filter_map(|(number, text)| {
            results
                .range(number.saturating_sub(LISTING_CONTEXT)..=number + LISTING_CONTEXT)
                .next()?;
            let text = super::sources::displayed(text, secrets);
            Some(ListedLine { number, text, has_run: results.get(&number).copied() })
        });
        Some(Listing { path: file.path.clone(), lines: lines.collect() })
    }
}
