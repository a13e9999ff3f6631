//! The known bugs of client libraries that some settings expose. Simulated clients lack them.

use seedlog_config_files::Scope;

use super::{Change, Deployment, File, Given, Place, Unread, UnreadKind};
use crate::scenario::client::Client;
use crate::scenario::text::Error;

const IDEMPOTENCE: &str = "enable.idempotence";
const IN_FLIGHT: &str = "max.in.flight.requests.per.connection";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum KnownIssue {
    LibrdkafkaFirstBatch,
    KafkaJsLeaderMove,
}

/// A known issue by which a producer can lose records.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Exposure {
    pub issue: KnownIssue,
    pub place: Option<Place>,
    /// The change that avoids it, if a setting does.
    pub workaround: Option<Change>,
}

impl Deployment {
    fn producer_file(&self) -> Option<&File> {
        self.files.iter().rfind(|file| file.scopes.contains(&Scope::Producer))
    }

    fn uses_kafkajs(&self) -> bool {
        let library = self.producer_file().and_then(File::library);
        library.is_some_and(|name| name.eq_ignore_ascii_case("KafkaJS"))
    }

    /// Returns the entry that turns idempotence on, unless it stands for an unknown value.
    fn idempotence(&self) -> Option<&Given> {
        let given = self.given(&Scope::Producer, IDEMPOTENCE)?;
        (given.value == "true" && !self.files[given.file].code.is_unknown(IDEMPOTENCE))
            .then_some(given)
    }

    /// Returns the issues that need rare failures, and so leave a claim decided.
    #[must_use]
    pub fn known_issues(&self) -> Vec<Exposure> {
        let mut all = Vec::new();
        if let Some(given) = self.idempotence()
            && self.clients.producer == Some(Client::Librdkafka)
            && self.value(&Scope::Producer, IN_FLIGHT) != Some("1")
        {
            all.push(Exposure {
                issue: KnownIssue::LibrdkafkaFirstBatch,
                place: Place::of(&given.entry.origin),
                workaround: self.change(&Scope::Producer, IN_FLIGHT, "1"),
            });
        }
        if self.uses_kafkajs() {
            let place = self.producer_file().and_then(|file| file.code.place());
            all.push(Exposure { issue: KnownIssue::KafkaJsLeaderMove, place, workaround: None });
        }
        all
    }

    /// One lost response suffices for this issue, but only the user knows whether sends overlap.
    pub(super) fn add_concurrent_sends(&mut self) {
        let Some(given) = self.idempotence().filter(|_| self.uses_kafkajs()) else { return };
        let origin = given.entry.origin.clone();
        let problem = "KafkaJS can lose records with idempotent: true, if sends overlap";
        let fix = "turn off idempotent, or await each send before the next";
        let warning = Error::new(&origin, "", problem, fix);
        let kind = UnreadKind::KnownIssue;
        self.add_unread(Unread::new(&origin, &Scope::Flat, "sequential-sends", warning, kind));
    }
}
