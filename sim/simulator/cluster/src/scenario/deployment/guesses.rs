//! The decisive settings that no file has, and whose defaults are not known.
//!
//! The safe value is simulated, so that a guess leaves a claim undecided and does not violate it.

use seedlog_config_files::{Format, Origin, Scope, Topic};

use super::unread::is_reference;
use super::{Deployment, Unread, UnreadKind};
use crate::scenario::claims::ClaimKind;
use crate::scenario::text::Error;

const MIN_IN_SYNC: &str = "min.insync.replicas";
const OFFSET_RESET: &str = "auto.offset.reset";

impl Deployment {
    /// Returns whether the brokers take settings from a file that was not read.
    pub(super) fn lacks_broker_file(&self) -> bool {
        let brokers = self.files.iter().filter(|file| file.scopes.contains(&Scope::Broker));
        let notes = brokers.flat_map(|file| &file.content.notes);
        notes.filter_map(|note| note.unread.as_deref()).any(is_reference)
    }

    /// Returns whether the files show what the brokers set. `--describe` lists inherited values.
    pub(super) fn knows_broker_defaults(&self) -> bool {
        self.configures(&Scope::Broker) && !self.lacks_broker_file()
            || self.files.iter().any(|file| file.content.format == Format::Describe)
    }

    /// Returns whether a described topic inherits `min.insync.replicas` from unknown brokers.
    pub(super) fn guesses_min_in_sync(&self, topic: &Topic) -> bool {
        let scope = Scope::Topic(topic.name.clone());
        let mut servers = self.files.iter().filter(|file| !file.has_client());
        let is_described = servers
            .any(|file| file.scopes.contains(&scope) || file.scopes.contains(&super::ANY_TOPIC));
        (is_described || topic.replicas == Some(2))
            && topic.replicas != Some(1)
            && !self.knows_broker_defaults()
            && self.origin(&scope, MIN_IN_SYNC).is_none()
    }

    /// Returns the place of a consumer of which only some variables are known, and not its start.
    pub(super) fn guessed_offset_reset(&self) -> Option<&Origin> {
        let file = self.files.iter().rfind(|file| file.scopes.contains(&Scope::Consumer))?;
        let is_guessed = file.content.format == Format::Environment
            && file.code.library().is_none()
            && self.given(&Scope::Consumer, OFFSET_RESET).is_none();
        file.content.entries.first().filter(|_| is_guessed).map(|entry| &entry.origin)
    }

    pub(super) fn add_guesses(&mut self) {
        let mut topics = self.topics();
        topics.retain(|topic| self.guesses_min_in_sync(topic));
        for Topic { name, origin, .. } in topics {
            let problem = "is a guess, because no file describes the brokers: Amazon MSK has 2, \
                           but Kafka's default of 1 can lose records";
            let fix = "set it to 2 for each topic, or add the configuration of the brokers";
            let warning = Error::new(&origin, MIN_IN_SYNC, problem, fix);
            let scope = Scope::Topic(name);
            let mut unread =
                Unread::new(&origin, &scope, MIN_IN_SYNC, warning, UnreadKind::Guessed);
            unread.fix = self.change(&scope, MIN_IN_SYNC, "2");
            self.add_unread(unread);
        }
        if let Some(origin) = self.guessed_offset_reset() {
            let problem = "is a guess, because no variable of this consumer sets it";
            let fix = "set it to earliest, or run the consumer with `sim test`";
            let warning = Error::new(origin, OFFSET_RESET, problem, fix);
            let kind = UnreadKind::Guessed;
            self.add_unread(Unread::new(origin, &Scope::Consumer, OFFSET_RESET, warning, kind));
        }
    }

    /// Returns whether a violation may be due to a guess. With two replicas, the value that keeps
    /// records also stops writes while a broker is down.
    #[must_use]
    pub fn guess_decides(&self, topic: &str, kind: ClaimKind) -> bool {
        matches!(kind, ClaimKind::Failed | ClaimKind::Blocked)
            && self.topics().iter().any(|known| {
                known.name == topic && known.replicas == Some(2) && self.guesses_min_in_sync(known)
            })
    }
}
