//! The keys that are not simulated as they are written, and the claims that each can affect.

use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter};

use seedlog_config_files::{Origin, Scope, may_affect_delivery};
use seedlog_source_settings::Doubt;

use super::{Change, Deployment};
use crate::scenario::claims::ClaimKind;
use crate::scenario::text::Error;

// These lists have parts of keys, in lower case and without separators.
const DURABILITY: &str = "acks requiredack replicationfactor replicas insync minisr unclean";
const OTHER_DECISIVE: &str = "idempot autocommit offsetreset offsetstore isolationlevel \
    processingguarantee frombeginning";
const READING: &str = "maxpoll pollfreq pollinterval polltimeout autocommit commitinterval \
    commitstrategy offsetreset resetoffset startoffset initialoffset offsetstore frombeginning \
    sessiontimeout heartbeat rebalance isolation ackmode assignmentstrategy groupinstance fetch";
const SENDING: &str = "linger batchsize batchnum buffer inflight idempot partitioner compression \
    maxblock deliverytimeout messagetimeout requestsize";
const TIMING: &str = "retry retries backoff timeout attempts streamthreads taskidle refresh";
/// The starts of the names of server settings.
const SERVER_READING: &str = "max.compaction. min.compaction. min.cleanable. log.cleaner. \
    local.retention. log.local.retention. remote.storage. remote.log.storage. group. fetch.";
const SERVER_TIMING: &str = "max.connection socket. leader.imbalance. flush.ms \
    log.flush.interval.ms leader.replication.throttled. follower.replication.throttled.";

/// A file, or a line in it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    pub file: String,
    pub line: Option<u32>,
}

impl Display for Place {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(&self.file)?;
        self.line.map_or(Ok(()), |line| write!(f, ":{line}"))
    }
}

impl Place {
    /// Reads `FILE` or `FILE:LINE`.
    pub(super) fn parse(text: &str) -> Place {
        let with_line = text.rsplit_once(':').and_then(|(file, line)| {
            Some(Place { file: file.into(), line: Some(line.parse().ok()?) })
        });
        with_line.unwrap_or_else(|| Place { file: text.into(), line: None })
    }

    pub(super) fn in_code(place: &seedlog_source_settings::Place) -> Place {
        Place { file: place.file.clone(), line: Some(place.line) }
    }

    pub(super) fn of(origin: &Origin) -> Option<Place> {
        let Origin::Line { file, line } = origin else { return None };
        Some(Place { file: file.to_string(), line: Some(*line) })
    }
}

/// A key that may affect delivery, and that is not simulated as it is written.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Unread {
    /// The key, or its place if it cannot be quoted.
    pub key: String,
    /// The warning about it, which is also among the notes.
    pub warning: Error,
    pub kind: UnreadKind,
    pub place: Option<Place>,
    /// The only topic that it applies to.
    pub topic: Option<String>,
    /// The change that states a guessed value.
    pub fix: Option<Change>,
    effect: Effect,
    /// Whether it stands for the configuration of brokers, which are then assumed to be sound.
    hides_brokers: bool,
    pub(super) in_code: Option<CodeDoubt>,
    /// The value that its line has.
    pub(super) shown: Option<&'static str>,
}

/// Why the code of a client does not show a setting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct CodeDoubt {
    pub doubt: Doubt,
    /// The names of all settings that are unknown for this reason.
    pub keys: Vec<&'static str>,
    /// The defaults of the library, by the name of their setting.
    pub defaults: BTreeMap<&'static str, String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum UnreadKind {
    NotSimulated,
    UnknownValue,
    /// A similar setting of the consumer is simulated, which cannot change what is written.
    SimilarConsumer,
    /// No file has the setting, and its default is not known. The safe value is simulated.
    Guessed,
    /// A Kustomize overlay that was not applied.
    Overlay,
    /// Code or a script creates a topic with a value that may lose records.
    TopicInCode,
    /// The client library has a bug that depends on how it is called.
    KnownIssue,
}

/// What a key can change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Effect {
    Anything,
    /// What consumers get.
    Reading,
    /// Whether, when and how often a record is written.
    Sending,
    /// Both of these, but not whether an acknowledged record stays in the log.
    Timing,
}

/// Returns whether a key refers to a whole configuration.
pub(super) fn is_reference(key: &str) -> bool {
    let references = "configMap server.properties envFrom env_file extends existingConfigmap";
    references.split(' ').any(|reference| key.ends_with(reference))
}

fn has_any(key: &str, parts: &str) -> bool {
    let letters = key.to_lowercase().replace(['.', '_', '-'], "");
    parts.split(' ').any(|part| letters.contains(part))
}

impl Effect {
    /// `Scope::Flat` stands for a key of an application that need not be one of Kafka's names.
    fn of(scope: &Scope, key: &str) -> Effect {
        let starts_with = |list: &str| list.split(' ').any(|start| key.starts_with(start));
        match scope {
            Scope::Consumer | Scope::Listener => Effect::Reading,
            Scope::Broker | Scope::Topic(_) if starts_with(SERVER_READING) => Effect::Reading,
            Scope::Broker | Scope::Topic(_) if starts_with(SERVER_TIMING) => Effect::Timing,
            Scope::Broker | Scope::Topic(_) => Effect::Anything,
            Scope::Flat | Scope::Clients | Scope::Producer | Scope::Streams => {
                Effect::of_client(key)
            }
        }
    }

    fn of_client(key: &str) -> Effect {
        // The start of a key may be the name of a client, such as `heartbeat` or `retry`.
        let last = key.rsplit(['.', '_', '-']).next().unwrap_or(key).to_lowercase();
        let is_mode = ["ack", "sync", "async", "rf", "isr", "opts", "options"].contains(&&*last);
        let is_of_consumer = has_any(key, "consumer listener incoming") && may_affect_delivery(key);
        if has_any(key, DURABILITY) || has_any(key, "profiles waitfor acknowledg") {
            Effect::Anything
        } else if has_any(key, SENDING) && !is_mode {
            if is_of_consumer { Effect::Timing } else { Effect::Sending }
        } else if !has_any(key, "producer outgoing")
            && (is_of_consumer || last == "group" || has_any(key, READING) && !is_mode)
        {
            Effect::Reading
        } else if (has_any(key, TIMING) || has_any(key, "poll")) && !is_mode {
            Effect::Timing
        } else {
            Effect::Anything
        }
    }
}

impl Unread {
    pub(super) fn new(
        origin: &Origin,
        scope: &Scope,
        key: &str,
        warning: Error,
        kind: UnreadKind,
    ) -> Unread {
        let topic = if let Scope::Topic(name) = scope { Some(name.clone()) } else { None };
        Unread {
            effect: Effect::of(scope, key),
            key: if key.is_empty() { warning.place.clone() } else { key.into() },
            place: Place::of(origin),
            topic: topic.filter(|name| !name.is_empty() && !name.starts_with("__")),
            fix: None,
            hides_brokers: *scope == Scope::Broker && is_reference(key),
            in_code: None,
            shown: None,
            warning,
            kind,
        }
    }

    /// Returns the same line as another setting of a client.
    pub(super) fn as_key(&self, key: &str) -> Unread {
        Unread { key: key.into(), effect: Effect::of_client(key), ..self.clone() }
    }

    pub(super) fn general_risk(&self) -> &'static str {
        match self.effect {
            Effect::Anything => {
                "it may stand for any setting, such as acks or the replicas of a topic"
            }
            Effect::Reading => "it may make consumers skip or repeat records",
            Effect::Sending => "it may make sends fail, or duplicate or reorder records",
            Effect::Timing => "it may make sends fail, or consumers skip or repeat records",
        }
    }

    /// Returns whether the key can change the result of a claim about producers and consumers.
    #[must_use]
    pub fn affects(&self, kind: ClaimKind) -> bool {
        match kind {
            ClaimKind::Lost => self.effect == Effect::Anything,
            ClaimKind::Skipped => self.effect != Effect::Sending,
            ClaimKind::Failed
            | ClaimKind::Duplicated
            | ClaimKind::Reordered
            | ClaimKind::Unflushed => self.effect != Effect::Reading,
            ClaimKind::Reprocessed
            | ClaimKind::Fenced
            | ClaimKind::Blocked
            | ClaimKind::Aborted
            | ClaimKind::Misordered => true,
        }
    }

    /// Returns whether the value of the key alone can violate a claim.
    #[must_use]
    pub fn is_decisive(&self) -> bool {
        matches!(self.kind, UnreadKind::Overlay | UnreadKind::KnownIssue)
            || self.hides_brokers
            || has_any(&self.key, DURABILITY)
            || has_any(&self.key, OTHER_DECISIVE)
    }
}

impl Deployment {
    pub(super) fn add_unread(&mut self, unread: Unread) {
        self.notes.warn(&unread.warning);
        if !self.unread.contains(&unread) {
            self.unread.push(unread);
        }
    }

    /// Returns whether a key can change the result of a claim. Kafka Streams writes what it reads.
    #[must_use]
    pub fn affects(&self, unread: &Unread, kind: ClaimKind) -> bool {
        unread.affects(kind) || kind != ClaimKind::Lost && self.configures(&Scope::Streams)
    }
}
