//! Merges the files and variables of an application by their precedence.

use std::collections::{BTreeMap, BTreeSet};

use seedlog_text::{contains_any, letters};

use crate::delivery::{is_kafka_delivery, may_affect_delivery};
use crate::found::Found;
use crate::location::{Location, Pair};
use crate::model::{Format, Origin, Value};
use crate::placeholder::Resolver;
use crate::secret::is_key;
use crate::source::{Application, Source};
use crate::text::base_name;

/// The rank of variables, which is above that of every file.
pub const VARIABLES: usize = usize::MAX;

/// The words in the system properties that configure channels, or select profiles or files.
const SYSTEM_PROPERTIES: &str =
    "mp.messaging quarkus.profile .environments quarkus.config. micronaut.config.";

/// One of the values of a key.
pub struct Candidate<'a> {
    /// The key in the form that a file has, without a profile.
    pub key: String,
    pub pair: &'a Pair,
    /// The precedence of its file.
    pub rank: usize,
    /// The precedence of the profile in its key, or 0 if it has none.
    pub profile: usize,
}

/// The effective value of a key.
pub struct Property {
    pub key: String,
    pub written: String,
    pub value: Value,
    pub location: Location,
    pub is_variable: bool,
    /// Whether a placeholder in a key about Kafka refers to it.
    pub is_referenced: bool,
}

impl Property {
    pub fn text(&self) -> Option<&str> {
        if let Value::Text(text) = &self.value { Some(text) } else { None }
    }

    /// Reports that the key is not read, unless its value was read through a placeholder.
    pub fn report(&self, found: &mut Found) {
        if !self.is_referenced {
            let reason = "may affect delivery, but is not read";
            found.unread(&self.location.origin, &self.written, reason);
        }
    }
}

impl<'a> Candidate<'a> {
    pub fn new(pair: &'a Pair, rank: usize) -> Self {
        let key = if rank == VARIABLES { dotted(&pair.key) } else { pair.key.clone() };
        Self { key, pair, rank, profile: 0 }
    }
}

/// Returns the form that a key shares with the variable that overrides it.
pub fn dotted(key: &str) -> String {
    key.to_ascii_lowercase().replace(['_', '-', '"'], ".")
}

/// Returns the items of a list with commas.
pub fn list(text: &str) -> Vec<String> {
    text.split(',').map(str::trim).filter(|it| !it.is_empty()).map(str::to_owned).collect()
}

/// A file that is read.
pub struct Active<'a> {
    pub source: &'a Source,
    /// The precedence of its profile, or 0 if it has none.
    pub profile: usize,
    /// Whether it is in a ConfigMap or a `config` directory.
    pub is_external: bool,
}

/// Returns the profile in a name such as `application-prod.yml` or `appsettings.Staging.json`.
pub fn profile_of(source: &Source) -> Option<&str> {
    let (stem, _) = base_name(&source.name).rsplit_once('.')?;
    ["application-", "bootstrap-", "appsettings.", "appSettings.", "microprofile-config-"]
        .iter()
        .find_map(|start| stem.strip_prefix(start))
}

/// Returns the active profiles. `stated` lists those that the files or variables activate.
pub fn profiles(application: &Application<'_>, stated: Option<&str>, default: &str) -> Vec<String> {
    let file_profile = if let [only] = application.sources { profile_of(only) } else { None };
    let given = application.options.profiles.join(",");
    let lists = [Some(given.as_str()), stated, file_profile, Some(default)];
    lists.into_iter().flatten().map(list).find(|it| !it.is_empty()).unwrap_or_default()
}

/// Returns the files that are read with these profiles, the main one first.
pub fn active<'a>(
    sources: &'a [Source],
    profiles: &[String],
    found: &mut Found,
) -> Vec<Active<'a>> {
    let mut files = Vec::new();
    for source in sources {
        let name = profile_of(source);
        let position = profiles.iter().rposition(|it| Some(it.as_str()) == name);
        if let (Some(name), None) = (name, position) {
            if is_key(name) {
                found.other_profiles.insert(name.to_owned());
            }
            let origin = Origin::Line { file: source.file.clone(), line: 1 };
            found.note(&origin, "skipped: the profile of this file is not active");
            continue;
        }
        let is_external = source.is_embedded() || source.name.rsplit('/').nth(1) == Some("config");
        files.push(Active { source, profile: position.map_or(0, |at| at + 1), is_external });
        found.notes.extend(source.notes_for(may_affect_delivery));
    }
    files.sort_by_key(|it| (it.profile, it.is_external));
    found.names.extend(files.iter().map(|it| it.source.file.to_string()));
    files
}

/// Returns the effective value of each key. Placeholders are resolved in all of them.
pub fn merge(
    mut candidates: Vec<Candidate<'_>>,
    application: &Application<'_>,
    found: &mut Found,
) -> Vec<Property> {
    let in_files = candidates.iter().filter(|it| it.rank != VARIABLES);
    // Of `a-b` and `a.b`, the latter is Kafka's spelling, and sorts last.
    let in_files: BTreeSet<String> = in_files.map(|it| it.key.clone()).collect();
    let spellings: BTreeMap<String, &String> = in_files.iter().map(|it| (dotted(it), it)).collect();
    for variable in candidates.iter_mut().filter(|it| it.rank == VARIABLES) {
        if let Some(key) = spellings.get(&variable.key) {
            variable.key.clone_from(key);
        }
    }
    candidates.sort_by(|a, b| (&a.key, a.profile, a.rank).cmp(&(&b.key, b.profile, b.rank)));
    let winners: Vec<&Candidate<'_>> =
        candidates.chunk_by(|a, b| a.key == b.key).filter_map(|it| winner(it, found)).collect();
    let pairs: Vec<Pair> =
        winners.iter().map(|it| Pair { key: it.key.clone(), ..it.pair.clone() }).collect();
    let relevant = pairs.iter().filter(|it| it.key.contains("kafka") || it.key.starts_with("mp."));
    let referenced: BTreeSet<String> = relevant
        .flat_map(|pair| pair.references().filter(|name| *name != letters(&pair.key)))
        .collect();
    let has_plain_defaults = !matches!(found.format, Format::Connect | Format::Environment);
    let mut resolver =
        Resolver::new(&pairs.iter().collect::<Vec<_>>(), application.options, has_plain_defaults);
    let property = |(candidate, pair): (&Candidate<'_>, &Pair)| {
        let (value, location) = resolver.resolve(pair, found);
        let is_option = |word: &str| {
            let Some((key, _)) = word.split_once('=') else { return false };
            key.starts_with("-D")
                && (is_kafka_delivery(key) || contains_any(key, SYSTEM_PROPERTIES))
        };
        let is_variable = candidate.rank == VARIABLES;
        let written = candidate.pair.key.clone();
        if is_variable && pair.value.split(' ').any(is_option) {
            found.unread(&location.origin, &written, "has system properties, which are not read");
        }
        let is_referenced = referenced.contains(&letters(&pair.key));
        Property { key: pair.key.clone(), written, value, location, is_variable, is_referenced }
    };
    let mut properties: Vec<Property> = winners.into_iter().zip(&pairs).map(property).collect();
    properties.sort_by_key(|it| it.is_variable);
    properties
}

/// Picks the value of the last profile, unless a file of a higher rank has one without a profile
/// (SmallRye Config 3.13, `ProfileConfigSourceInterceptor`).
fn winner<'c, 'a>(sorted: &'c [Candidate<'a>], found: &mut Found) -> Option<&'c Candidate<'a>> {
    let last = sorted.last()?;
    let best = sorted.iter().rfind(|it| it.profile == 0 && it.rank > last.rank).unwrap_or(last);
    let is_tied = |it: &Candidate<'_>| {
        (it.rank, it.profile) == (best.rank, best.profile)
            && it.pair.value != best.pair.value
            && it.pair.location.file() != best.pair.location.file()
    };
    if sorted.iter().any(is_tied) && may_affect_delivery(&best.key) {
        let predicate = "has another value in a file of the same precedence";
        found.unread(&best.pair.location.origin, &best.pair.key, predicate);
    }
    Some(best)
}

/// Returns the value of the first variable that is set, of those that select a profile.
pub fn profile_variable<'a>(
    application: &Application<'a>,
    names: &[&str],
    found: &mut Found,
) -> Option<&'a str> {
    let pair =
        names.iter().find_map(|name| application.variables.iter().find(|it| it.key == *name))?;
    if application.options.profiles.is_empty() && !list(&pair.value).iter().all(|it| is_key(it)) {
        found.unread_pair(pair, "has no known value; use --profile");
    }
    Some(&pair.value)
}
