//! Adds the clients that source code creates to the applications of a repository.
//!
//! `settings` writes the settings of one client into a configuration.

mod settings;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use seedlog::collections::CollectTree as _;
use seedlog_config_files::{Format, MAX_BYTES, Note, Origin, Scope};
pub use seedlog_source_settings::is_source_file;
use seedlog_source_settings::{
    Client, Doubt, Ecosystem, Findings, Input, Key, Relation, Setting, TopicRisk, Value, is_input,
};

pub(super) use self::settings::Spellings;
use self::settings::{configured, empty_file, scope};
use super::{Assumptions, File, Options, Place, ScanOptions, Unread, UnreadKind};
use crate::scenario::text::{Error, read_bytes};

/// The settings with a risky default. In the Java client, only the first has one.
pub(super) const ABSENT_SETTINGS: [Key; 3] = [Key::OffsetReset, Key::AutoCommit, Key::Idempotence];

pub(super) struct Code {
    findings: Findings,
    /// The source files that cannot be read, by name.
    pub unreadable: BTreeMap<String, Error>,
    /// The directories with a file of a framework in or below them.
    with_files: BTreeSet<PathBuf>,
}

/// The clients of a module that no framework configures.
pub(super) struct CodeApplication {
    pub directory: PathBuf,
    pub kind: String,
    pub files: Vec<File>,
}

/// The application that the files of a framework configure.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Framework {
    directory: PathBuf,
    ecosystem: Ecosystem,
}

impl Framework {
    fn of(directory: &Path, files: &[File]) -> Framework {
        let is_dot_net = files.iter().any(|file| file.content.format == Format::DotNet);
        let ecosystem = if is_dot_net { Ecosystem::DotNet } else { Ecosystem::Jvm };
        Framework { directory: directory.into(), ecosystem }
    }
}

fn read_input(path: &Path, scan: &ScanOptions) -> Result<Input, Error> {
    let bytes = match scan.rendered.get(path) {
        Some(text) => text.clone().into_bytes(),
        None => read_bytes(path, MAX_BYTES, "make it readable, or leave it out with --exclude")?,
    };
    if bytes.len() > MAX_BYTES {
        let problem = format!("is larger than {} MiB, and is not read", MAX_BYTES >> 20);
        let fix = "if it configures no Kafka client, leave it out with --exclude";
        return Err(Error::new(path.display(), "", &problem, fix));
    }
    // Code must not hide a setting because it is UTF-16 without a byte order mark.
    let text = seedlog_text::decode_lossy(&bytes).replace('\0', "");
    let text = if text.contains('\n') { text } else { text.replace('\r', "\n") };
    Ok(Input { name: path.display().to_string(), text })
}

fn is_framework_file(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    name.starts_with("application.") || name.starts_with("appsettings.")
}

/// Keeps the settings of some of the clients of a file.
fn retain_scopes(file: &mut File, is_kept: impl Fn(&Scope) -> bool) {
    file.scopes.retain(&is_kept);
    file.content.entries.retain(|entry| {
        matches!(entry.scope, Scope::Clients | Scope::Flat)
            || is_kept(if entry.scope == Scope::Listener { &Scope::Consumer } else { &entry.scope })
    });
}

/// Returns whether a file has the settings that a client starts from or replaces.
fn is_base(file: &File, client: &Client) -> bool {
    let is_binding = file.content.format == Format::Spring && file.content.part.is_some();
    file.scopes.contains(&scope(client.role)) && !is_binding
}

/// Returns what a client takes from a file of its framework.
fn inherited(file: &File, client: &Client) -> File {
    let mut file = file.clone();
    retain_scopes(&mut file, |kept| *kept == scope(client.role));
    if client.relation == Relation::Independent {
        file.content.entries.retain(|entry| entry.scope == Scope::Listener);
    }
    file
}

impl Code {
    pub fn read(
        paths: &[PathBuf],
        options: &Options,
        scan: &ScanOptions,
        assumptions: &mut Assumptions,
    ) -> Code {
        let mut inputs = Vec::new();
        let mut unreadable = BTreeMap::new();
        for path in paths.iter().filter(|path| is_input(path)) {
            match read_input(path, scan) {
                Ok(input) => inputs.push(input),
                Err(error) if is_source_file(path) => {
                    unreadable.insert(path.display().to_string(), error);
                }
                // The survey reports configuration files.
                Err(_) => {}
            }
        }
        let files = paths.iter().filter(|path| is_framework_file(path));
        let with_files = files.flat_map(|path| path.ancestors()).map(PathBuf::from).collect_tree();
        let mut findings = seedlog_source_settings::scan(&inputs, &options.variables);
        findings.clients.retain_mut(|client| assumptions.complete(client));
        Code { findings, unreadable, with_files }
    }

    /// Returns the lines that may create a topic which loses records.
    pub fn topics(&self) -> impl Iterator<Item = Unread> {
        self.findings.topic_risks.iter().map(|TopicRisk { setting, value, place, .. }| {
            let origin = Origin::Line { file: place.file.as_str().into(), line: place.line };
            let problem = match value {
                Some(value) => format!("a topic is created with {setting}={value}"),
                None => format!("a topic is created with a computed value of {setting}"),
            };
            let warning = Error::new(&origin, "", &problem, "");
            let kind = UnreadKind::TopicInCode;
            let mut unread = Unread::new(&origin, &Scope::Broker, setting, warning, kind);
            unread.shown = *value;
            unread
        })
    }

    /// Returns whether a script creates its risky topics only in a local container.
    pub fn is_local(&self, file: &str) -> bool {
        let mut risks =
            self.findings.topic_risks.iter().filter(|risk| risk.place.file == file).peekable();
        risks.peek().is_some() && risks.all(|risk| risk.is_local)
    }

    /// Reports the risky defaults of a file whose program is not known, if any code replaces them.
    pub fn doubt_defaults(&self, file: &mut File) {
        let entries = &file.content.entries;
        let first = entries.iter().find(|entry| Place::of(&entry.origin).is_some());
        let is_plain = matches!(
            file.content.format,
            Format::Properties | Format::Environment | Format::DotNet
        );
        let Some(first) = first.filter(|_| is_plain) else { return };
        let keys = match file.client == crate::scenario::Client::Java {
            true => &ABSENT_SETTINGS[..1],
            false => &ABSENT_SETTINGS,
        };
        for key in keys {
            let safe = Value::Written(key.values()[0].into());
            let sets_it = |client: &Client| {
                file.scopes.contains(&scope(client.role))
                    && client.settings.get(key).is_some_and(|setting| setting.value == safe)
            };
            let name = key.name();
            if self.findings.clients.iter().any(sets_it)
                && entries.iter().all(|entry| !entry.name.ends_with(name))
            {
                let text =
                    format!("{name} is not in this file, but the code that reads it may set it");
                let unread = Some(name.into());
                file.content.notes.push(Note { origin: first.origin.clone(), unread, text });
            }
        }
    }

    /// Returns whether a client whose settings were read from code may get some files.
    pub fn may_read(&self, files: &[File]) -> bool {
        let is_dot_net = files.iter().any(|file| file.content.format == Format::DotNet);
        let clients = self.findings.clients.iter();
        let readers = clients.filter(|client| !is_dot_net || client.ecosystem == Ecosystem::DotNet);
        let mut settings = readers.flat_map(|client| client.settings.values());
        settings.any(|setting| setting.value.text().is_some())
    }

    /// Returns whether all delivery settings of a file were traced to clients in code.
    pub fn has_read(&self, file: &str) -> bool {
        self.findings.traced_files.contains(file)
    }

    /// Returns whether a client runs in the application of a framework. A module without files of
    /// its own is taken as a library of the applications next to it.
    fn belongs_to(&self, client: &Client, framework: &Framework) -> bool {
        if client.ecosystem != framework.ecosystem {
            return false;
        }
        let application = &framework.directory;
        let module = Path::new(&client.module);
        if client.relation == Relation::Independent && client.ecosystem != Ecosystem::DotNet {
            return client.is_bean && module == application;
        }
        let parent = module.parent().filter(|_| !self.with_files.contains(module));
        application.starts_with(parent.unwrap_or(module))
    }

    /// Returns whether a file has a main setting of a client's role that no code was seen to read.
    fn has_untraced(&self, file: &File, client: &Client) -> bool {
        let mut keys = client.role.keys().iter().filter(|key| !key.values().is_empty());
        keys.any(|key| file.content.entries.iter().any(|entry| entry.name.ends_with(key.name())))
            && !file.content.names.iter().all(|name| self.has_read(name))
    }

    /// Applies the code that overrides the files of the application in a directory.
    pub fn apply(&self, directory: &Path, files: &mut Vec<File>) -> Framework {
        let framework = Framework::of(directory, files);
        let is_dot_net = framework.ecosystem == Ecosystem::DotNet;
        let mut clients = Vec::from_iter(&self.findings.clients);
        clients.retain(|client| {
            client.relation != Relation::Fallback && self.belongs_to(client, &framework)
        });
        for file in files.iter_mut() {
            file.content.notes.retain(
                |note| !matches!(&note.origin, Origin::Line { file, .. } if self.has_read(file)),
            );
        }
        let mut added = Vec::new();
        let mut replacing = Vec::new();
        let mut unchanged = BTreeSet::new();
        for client in clients {
            let is_own = Path::new(&client.module) == directory;
            let mut values = client.settings.values().map(|setting| &setting.value);
            let overrides = client.relation == Relation::Independent
                || values.any(|value| !matches!(value, Value::Default(_)));
            let bases: Vec<&mut File> =
                files.iter_mut().filter(|file| is_base(file, client)).collect();
            if bases.is_empty() {
                if is_own || overrides || !client.settings.is_empty() {
                    added.push(configured(empty_file(client), client));
                }
            } else if overrides {
                added.extend(bases.iter().map(|file| configured(inherited(file, client), client)));
                // .NET creates no client by itself, so a section counts only for what it sets.
                let is_replaced = if is_dot_net {
                    client.relation == Relation::Inherits
                        || !bases.iter().any(|file| self.has_untraced(file, client))
                } else {
                    is_own
                };
                replacing.extend(is_replaced.then_some(client));
            } else {
                bases.into_iter().for_each(|file| settings::add(file, client));
                unchanged.extend((is_own || is_dot_net).then_some(client.role));
            }
        }
        for client in replacing.into_iter().filter(|client| !unchanged.contains(&client.role)) {
            files.retain_mut(|file| {
                let is_replaced = is_base(file, client);
                retain_scopes(file, |kept| !is_replaced || *kept != scope(client.role));
                !is_replaced || file.has_client()
            });
        }
        files.extend(added);
        framework
    }

    /// Returns the clients that [`apply`](Self::apply) does not add to one of these applications.
    pub fn applications(
        &self,
        frameworks: &[Framework],
        assumptions: &mut Assumptions,
    ) -> Vec<CodeApplication> {
        let mut modules: BTreeMap<&str, CodeApplication> = BTreeMap::new();
        for client in &self.findings.clients {
            if frameworks.iter().any(|framework| self.belongs_to(client, framework)) {
                continue;
            }
            let application = modules.entry(&client.module).or_insert_with(|| CodeApplication {
                directory: client.module.clone().into(),
                kind: client.library.name.into(),
                files: Vec::new(),
            });
            let mut client = without_files(client);
            assumptions.complete(&mut client);
            application.files.push(configured(empty_file(&client), &client));
        }
        modules.into_values().collect()
    }
}

/// Returns a client whose files were not found. In .NET, its section may be anywhere else.
fn without_files(client: &Client) -> Client {
    let mut client = client.clone();
    if client.ecosystem == Ecosystem::DotNet && client.relation == Relation::Inherits {
        for key in client.role.keys() {
            let unknown =
                Setting { value: Value::Unknown(Doubt::External), place: client.place.clone() };
            client.settings.entry(*key).or_insert(unknown);
        }
    }
    client
}
