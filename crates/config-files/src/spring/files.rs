//! Finds the files of an application, and puts their active documents in Spring's order.
//!
//! The documents form a tree of imports, which is visited once before the profiles are known and
//! once after. Source: Spring Boot 3.5.0, `ConfigDataEnvironment` and its contributors.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::successors;

use super::document::Document;
use super::key::{is_relevant, recognizes, split_list};
use super::location::{self, Candidate, FileName, normalize};
use crate::delivery::may_affect_delivery;
use crate::found::Found;
use crate::location::Pair;
use crate::model::{Error, MAX_BYTES, Origin, Value};
use crate::placeholder::Resolver;
use crate::profile::{self, MAX_EXPRESSION, MAX_PROFILES};
use crate::secret::is_key;
use crate::source::{Application, Source};

const MAX_DEPTH: usize = 32;
/// What an attempt to open a file counts as, in bytes.
const OPEN_COST: usize = 1000;

/// Files whose variants for profiles take precedence over all of them.
type Group = Vec<Candidate>;

#[derive(Default)]
struct Node {
    document: Document,
    path: String,
    parent: Option<usize>,
    /// What it imports, once that is resolved.
    groups: Option<Vec<Group>>,
    /// What it imported before the profiles were known, from the lowest precedence to the highest.
    early_imports: Vec<usize>,
    late_imports: Vec<usize>,
    is_variant: bool,
}

struct Tree<'a> {
    application: &'a Application<'a>,
    found: &'a mut Found,
    given: BTreeMap<String, &'a Source>,
    loaded: BTreeSet<String>,
    nodes: Vec<Node>,
    /// From the lowest precedence to the highest. The last two are the variables and their JSON.
    roots: Vec<usize>,
    /// The value of `spring.config.name`.
    name: String,
    class_path: String,
    platform: Option<String>,
    profiles: Vec<String>,
    /// The bytes that may still be read, which bounds the time.
    budget: usize,
}

/// Returns the active documents, from the lowest precedence to the highest.
pub fn documents(application: &Application<'_>, found: &mut Found) -> Result<Vec<Document>, Error> {
    let variables = application.variables;
    let documents = [Document::new(variables.to_vec(), true), Document::of_json(variables)?];
    let node = |document| Node { document, groups: Some(Vec::new()), ..Node::default() };
    let mut tree = Tree {
        application,
        found,
        given: by_path(application.sources),
        loaded: BTreeSet::new(),
        nodes: documents.map(node).into(),
        roots: vec![0, 1],
        name: String::new(),
        class_path: String::new(),
        platform: None,
        profiles: Vec::new(),
        budget: 2 * MAX_BYTES,
    };
    tree.name = tree.list("config.name").pop().unwrap_or_else(|| "application".to_owned());
    tree.platform = tree.list("main.cloud-platform").pop();
    tree.add_default_locations();
    for key in ["config.location", "config.additional-location", "config.import"] {
        let groups = tree.groups(&tree.control(key), &tree.class_path.clone())?;
        tree.add_root(groups, key == "config.location");
    }
    tree.visit_roots()?;
    tree.add_other_inputs()?;
    tree.activate_profiles()?;
    tree.visit_roots()?;
    tree.consume(0)?;
    tree.report_documents();
    tree.report_files();
    let active = tree.active().into_iter();
    Ok(active.map(|id| std::mem::take(&mut tree.nodes[id].document)).collect())
}

/// Returns the inputs by their paths. A manifest counts as the directory of the files in it.
fn by_path(sources: &[Source]) -> BTreeMap<String, &Source> {
    let mut given = BTreeMap::new();
    for (index, source) in sources.iter().enumerate() {
        let Source { name, file, .. } = source;
        let is_file = **name == **file;
        let mut path = normalize(&if is_file { name.clone() } else { format!("{file}/{name}") });
        if !is_file && given.contains_key(&path) {
            path = normalize(&format!("{file}/{index}/{name}"));
        }
        given.insert(path, source);
    }
    given
}

fn start_of(source: &Source) -> Origin {
    Origin::Line { file: source.file.clone(), line: 1 }
}

fn base_name(path: &str) -> &str {
    &path[FileName::of(path).directory.len()..]
}

impl Tree<'_> {
    fn consume(&mut self, bytes: usize) -> Result<(), Error> {
        self.budget = self.budget.saturating_sub(bytes);
        let message = "the application has too many documents or imports, or they are too large";
        let error = || Error::at(&self.found.at(1), message, "keep only the Kafka settings");
        if self.budget == 0 { Err(error()) } else { Ok(()) }
    }

    fn add_root(&mut self, groups: Vec<Group>, is_unordered: bool) -> usize {
        let mut node = Node { groups: Some(groups), ..Node::default() };
        node.document.is_unordered = is_unordered;
        self.roots.insert(self.roots.len() - 2, self.nodes.len());
        self.nodes.push(node);
        self.nodes.len() - 1
    }

    /// Adds the directories of the inputs: the class path, then other directories, then manifests.
    fn add_default_locations(&mut self) {
        let first = self.given.keys().next();
        self.class_path = first.map_or("", |it| FileName::of(it).root()).to_owned();
        let is_replaced = !self.control("config.location").is_empty();
        for name in ["bootstrap".to_owned(), self.name.clone()] {
            let mut roots = BTreeMap::<_, BTreeSet<String>>::new();
            for (path, source) in self.given.iter().filter(|it| FileName::of(it.0).is_named(&name))
            {
                let file = FileName::of(path);
                let root = file.root();
                let rank = [*source.name != *source.file, !root.ends_with("resources/")];
                let directories = [root.into(), format!("{root}config/"), file.directory.into()];
                roots.entry((rank, root.to_owned())).or_default().extend(directories);
            }
            let mut previous = None;
            for ((rank, root), directories) in roots {
                if previous.is_none() {
                    self.class_path = root;
                }
                let group = directories.iter().flat_map(|it| Candidate::in_directory(it, &name));
                if !is_replaced {
                    self.add_root(vec![group.collect()], previous == Some(rank));
                }
                previous = Some(rank);
            }
        }
    }

    /// Returns the profile that a file is for.
    fn profile_of<'p>(&self, path: &'p str) -> Option<&'p str> {
        let others = self.given.keys().chain(&self.loaded).map(|it| FileName::of(it).stem);
        let file = Some(FileName::of(path)).filter(|it| !it.extension.is_empty())?;
        [&*self.name, "bootstrap"].into_iter().chain(others).find_map(|base| file.profile(base))
    }

    /// Adds the inputs that Spring does not find by itself, as additional locations.
    fn add_other_inputs(&mut self) -> Result<(), Error> {
        let mut inputs: Vec<_> = self.given.clone().into_iter().collect();
        inputs.sort_by_key(|it| !it.1.pairs().any(|it| it.key.starts_with("spring.config.import")));
        for (path, _) in inputs {
            let inactive = (0..self.nodes.len()).filter(|id| !self.is_active(*id));
            let is_imported = inactive
                .flat_map(|id| self.nodes[id].document.control("config.import"))
                .any(|it| it.value.contains(base_name(&path)));
            let is_replaced = FileName::of(&path).is_named(&self.name) && !self.loaded.is_empty();
            if !is_imported && !is_replaced && self.profile_of(&path).is_none() {
                let id = self.add_root(vec![vec![Candidate::file(&path)]], true);
                self.visit(id)?;
            }
        }
        Ok(())
    }

    fn is_active(&self, id: usize) -> bool {
        let document = &self.nodes[id].document;
        let platform = self.platform.as_deref().unwrap_or("none");
        document.accepts(&self.profiles)
            && document.platform().is_none_or(|it| it.value.eq_ignore_ascii_case(platform))
    }

    /// Returns the active nodes, from the lowest precedence to the highest.
    fn active(&self) -> Vec<usize> {
        let mut pending: Vec<usize> = self.roots.iter().rev().copied().collect();
        let mut active = Vec::new();
        while let Some(id) = pending.pop() {
            if self.is_active(id) {
                active.push(id);
            }
            pending.extend(
                self.nodes[id].early_imports.iter().chain(&self.nodes[id].late_imports).rev(),
            );
        }
        active
    }

    fn control(&self, key: &str) -> Vec<Pair> {
        let mut all = self.active().into_iter().map(|id| self.nodes[id].document.control(key));
        all.rfind(|it| !it.is_empty()).unwrap_or_default().to_vec()
    }

    fn list(&mut self, key: &str) -> Vec<String> {
        self.control(key).iter().flat_map(|pair| self.items(pair)).collect()
    }

    /// Returns the items of a list, with the placeholders that the documents so far can fill.
    fn items(&mut self, pair: &Pair) -> Vec<String> {
        let is_needed = pair.value.contains("${") && self.budget > 0;
        let active = if is_needed { self.active() } else { Vec::new() };
        let pairs: Vec<_> = active.iter().flat_map(|id| &self.nodes[*id].document.pairs).collect();
        let size = pairs.iter().map(|it| it.key.len() + it.value.len() + 64).sum();
        self.budget = self.budget.saturating_sub(size);
        let mut resolver = Resolver::new(&pairs, self.application.options, true);
        let predicate = match resolver.resolve(pair, self.found).0 {
            Value::Text(text) => return split_list(&text).collect(),
            Value::Unresolved(name) => format!("has no known value; pass --var {name}=VALUE"),
            Value::Secret => "is not read".to_owned(),
        };
        self.found.unread_pair(pair, &predicate);
        Vec::new()
    }

    fn activate_profiles(&mut self) -> Result<(), Error> {
        let mut chosen: Vec<_> = split_list(&self.application.options.profiles.join(",")).collect();
        // Inputs that are all for one profile activate it.
        let implied: BTreeSet<_> = self.given.keys().map(|path| self.profile_of(path)).collect();
        let implied = implied.first().filter(|_| implied.len() == 1).copied().flatten();
        let implied = implied.map(str::to_owned);
        let has_it = |it: &Node| !it.document.control("profiles.active").is_empty();
        if chosen.is_empty() && (implied.is_none() || self.nodes[..2].iter().any(has_it)) {
            chosen = self.list("profiles.active");
        }
        let documents = self.active().into_iter().rev().map(|id| &self.nodes[id].document);
        let lists: Vec<_> =
            documents.flat_map(|it| it.control("profiles.include")).cloned().collect();
        let included = lists.iter().flat_map(|pair| self.items(pair));
        let mut names: Vec<String> = included.chain(chosen).chain(implied).collect();
        if names.is_empty() {
            names = self.list("profiles.default");
        }
        if names.is_empty() {
            names.push("default".to_owned());
        }
        self.profiles = profile::expand(names, |it| self.list(&format!("profiles.group.{it}")));
        if self.profiles.len() > MAX_PROFILES {
            let message = format!("more than {MAX_PROFILES} profiles are active");
            return Err(Error::at(&self.found.at(1), message, "select fewer with --profile"));
        }
        Ok(())
    }

    fn visit_roots(&mut self) -> Result<(), Error> {
        self.roots.clone().into_iter().rev().try_for_each(|id| self.visit(id))
    }

    /// Loads what a node imports. A file is loaded once, so the order of the visits matters.
    fn visit(&mut self, id: usize) -> Result<(), Error> {
        let early_imports = self.nodes[id].early_imports.clone();
        early_imports.iter().rev().try_for_each(|child| self.visit(*child))?;
        if !self.is_active(id) {
            return Ok(());
        }
        let groups = self.nodes[id].groups.take().map_or_else(|| self.imports(id), Ok)?;
        let profiles = self.profiles.clone();
        let mut children = Vec::new();
        for group in groups.iter().rev() {
            for profile in profiles.iter().rev().map(|it| Some(it.as_str())).chain([None]) {
                for candidate in group.iter().rev() {
                    children.splice(..0, self.load(id, candidate, profile)?);
                }
            }
        }
        self.nodes[id].groups = Some(groups);
        if profiles.is_empty() {
            self.nodes[id].early_imports.clone_from(&children);
        } else {
            self.nodes[id].late_imports.clone_from(&children);
            // The variants of an imported file take precedence over those of the importing file.
            for child in early_imports {
                for other in std::mem::take(&mut self.nodes[child].late_imports) {
                    let is_variant = std::mem::take(&mut self.nodes[other].is_variant);
                    self.nodes[if is_variant { id } else { child }].late_imports.push(other);
                }
            }
        }
        children.into_iter().rev().try_for_each(|child| self.visit(child))
    }

    /// Resolves the imports of a document, and refuses a cycle.
    fn imports(&mut self, id: usize) -> Result<Vec<Group>, Error> {
        let pairs = self.nodes[id].document.control("config.import").to_vec();
        let Some(first) = pairs.first() else { return Ok(Vec::new()) };
        let path = self.nodes[id].path.clone();
        let groups = self.groups(&pairs, FileName::of(&path).directory)?;
        // After `classpath:NAME` without a slash, Spring Boot 3.5 searches the working directory.
        let importer = &self.nodes[self.nodes[id].parent.unwrap_or(id)].document;
        let bare = format!("classpath:{}", base_name(&path));
        let is_relative =
            |it: String| it.strip_prefix("optional:").is_some_and(|it| !it.contains(':'));
        if importer.control("config.import").iter().any(|it| it.value.contains(&bare))
            && pairs.iter().flat_map(|it| split_list(&it.value)).any(is_relative)
        {
            let predicate = "may not be found by Spring; add `classpath:` or `file:`";
            self.found.unread(&first.location.origin, &first.key, predicate);
        }
        let chain: Vec<usize> = successors(Some(id), |it| self.nodes[*it].parent).collect();
        let is_open = |it: &Candidate| chain.iter().any(|id| self.nodes[*id].path == it.path(None));
        let message = if groups.iter().any(|group| matches!(&group[..], [file] if is_open(file))) {
            "spring.config.import forms a cycle: the file imports itself"
        } else if chain.len() > MAX_DEPTH {
            "spring.config.import is nested too deeply"
        } else {
            return Ok(groups);
        };
        Err(Error::at(&first.location.origin, message, "remove this import"))
    }

    fn groups(&mut self, pairs: &[Pair], directory: &str) -> Result<Vec<Group>, Error> {
        let mut groups = Vec::new();
        for pair in pairs {
            for item in self.items(pair) {
                let each = item.split(';').map(|it| self.candidates(pair, it, directory));
                groups.push(each.collect::<Result<Vec<_>, _>>()?.concat());
            }
        }
        Ok(groups)
    }

    /// Returns the files of one location, and reports a location that cannot be read.
    fn candidates(&mut self, pair: &Pair, text: &str, directory: &str) -> Result<Group, Error> {
        self.consume(OPEN_COST)?;
        let Pair { key, location, .. } = pair;
        let written = text.strip_prefix("optional:").unwrap_or(text);
        let Some(path) = location::resolve(written, &self.class_path, directory) else {
            let reason = "names a source that is not a file, and is not read";
            self.found.unread(&location.origin, key, reason);
            return Ok(Vec::new());
        };
        let group = match path.ends_with('/') {
            true => Candidate::in_directory(&path, &self.name).into(),
            false => vec![Candidate::file(&path)],
        };
        for path in group.iter().map(|it| it.path(None)) {
            if self.given.contains_key(&path) || self.open(&path)?.is_some() {
                return Ok(group);
            }
        }
        // A deployment mounts files at other paths, and a class path has several directories.
        let mut inputs = self.given.keys().filter(|it| base_name(it) == base_name(&path));
        if let (Some(input), None) = (inputs.next(), inputs.next())
            && !(FileName::of(input).is_named(&self.name) && self.loaded.contains(input))
        {
            return Ok(vec![Candidate::file(input)]);
        }
        if written == text || written.trim_start_matches("file:").starts_with('/') {
            let reason = "names a file that was not found; pass it too";
            self.found.unread(&location.origin, key, reason);
        } else {
            self.found.note(&location.origin, "skipped: an optional import was not found");
        }
        Ok(group)
    }

    fn open(&mut self, path: &str) -> Result<Option<Vec<u8>>, Error> {
        let bytes = (self.application.load)(path)?;
        self.consume(OPEN_COST + bytes.as_ref().map_or(0, Vec::len)).map(|()| bytes)
    }

    /// Adds the documents of a file, if it exists and is new.
    fn load(
        &mut self,
        parent: usize,
        file: &Candidate,
        profile: Option<&str>,
    ) -> Result<Vec<usize>, Error> {
        let path = file.path(profile);
        let source = if self.loaded.contains(&path) {
            return Ok(Vec::new());
        } else if let Some(source) = self.given.get(&path) {
            (*source).clone()
        } else if let Some(bytes) = self.open(&path)? {
            Source::from_bytes(&path, &bytes, file.syntax)?
        } else {
            return Ok(Vec::new());
        };
        self.consume(OPEN_COST * source.documents.len())?;
        self.found.names.push(source.file.to_string());
        self.found.notes.extend(source.notes_for(is_relevant));
        let first = self.nodes.len();
        let importer = &self.nodes[parent];
        let is_variant = profile.is_some();
        let is_unordered = importer.parent.is_none() && importer.document.is_unordered;
        for pairs in source.documents {
            let mut document = Document::new(pairs, false);
            document.is_unordered = is_unordered && !is_variant;
            if let Some(pair) = document.conditions().find(|it| it.value.len() > MAX_EXPRESSION) {
                let message = "the profile expression is too long";
                return Err(Error::at(&pair.location.origin, message, "use a profile group"));
            }
            let path = path.clone();
            let parent = Some(parent);
            self.nodes.push(Node { document, path, parent, is_variant, ..Node::default() });
        }
        self.loaded.insert(path);
        Ok((first..self.nodes.len()).collect())
    }

    /// Reports the documents that were skipped, and the conditions that were not evaluated.
    fn report_documents(&mut self) {
        let is_other = |name: &String| is_key(name) && !self.profiles.contains(name);
        for (id, Node { document, path, .. }) in self.nodes.iter().enumerate() {
            let is_active = self.is_active(id);
            let has = |test: fn(&str) -> bool| document.pairs.iter().any(|it| test(&it.key));
            for Pair { key, value, location } in document.conditions() {
                let words = value.replace(['&', '|', '(', ')', '!'], ",");
                let names: Vec<String> = split_list(&words).filter(|it| is_key(it)).collect();
                if value.contains(['$', '@', '{']) {
                    self.found.unread(&location.origin, key, "has a placeholder, and is not read");
                } else if !is_active && has(recognizes) {
                    let names = names.join(", ");
                    let note = format!("skipped: the condition on the profile {names} is not met");
                    self.found.note(&location.origin, note);
                }
                self.found.other_profiles.extend(names.into_iter().filter(is_other));
            }
            if let Some(pair) = document.platform().filter(|_| self.platform.is_none())
                && document.accepts(&self.profiles)
                && has(|key| may_affect_delivery(key) || key.contains("import"))
            {
                let predicate = "needs the platform; pass --var SPRING_MAIN_CLOUDPLATFORM=NAME";
                self.found.unread_pair(pair, predicate);
            }
            let keys = ["profiles.include", "profiles.active"].into_iter();
            for pair in keys.filter(|_| is_active).flat_map(|key| document.control(key)) {
                let is_late = !document.accepts(&[]) || self.profile_of(path).is_some();
                if is_late && split_list(&pair.value).any(|it| is_other(&it)) {
                    let predicate = "is invalid inside a profile since Spring Boot 2.4; \
                        list all profiles with --profile";
                    self.found.unread_pair(pair, predicate);
                }
            }
        }
    }

    /// Reports the inputs that were not loaded.
    fn report_files(&mut self) {
        for (path, source) in self.given.iter().filter(|it| !self.loaded.contains(it.0)) {
            let origin = start_of(source);
            match self.profile_of(path) {
                Some(name) if self.profiles.iter().any(|it| it == name) => {
                    let predicate = "does not include this file, although its profile is active";
                    self.found.unread(&origin, "spring.config.location", predicate);
                }
                Some(name) => {
                    self.found.note(&origin, format!("skipped: the profile {name} is not active"));
                    self.found.other_profiles.insert(name.to_owned());
                }
                None => self.found.note(&origin, "skipped: no active location has this file"),
            }
        }
    }
}
