//! Splits a deployment into the parts whose settings do not apply to each other.

use seedlog_config_files::{Format, Scope};

use super::{Deployment, File};
use crate::scenario::text::Error;

const CLIENT_SCOPES: [Scope; 3] = [Scope::Producer, Scope::Consumer, Scope::Listener];

impl File {
    pub(super) fn has_client(&self) -> bool {
        self.scopes.iter().any(|scope| CLIENT_SCOPES.contains(scope) || *scope == Scope::Streams)
    }

    fn without(&self, omitted: &[Scope]) -> Option<File> {
        let mut file = self.clone();
        // The producer and the consumer of one stream are not clients of their own.
        if self.scopes.contains(&Scope::Streams)
            && self.content.roles.iter().eq([&Scope::Streams])
            && self.content.format != Format::Spring
        {
            return (!omitted.contains(&Scope::Streams)).then_some(file);
        }
        file.scopes.retain(|scope| !omitted.contains(scope));
        file.content.entries.retain(|entry| !omitted.contains(&entry.scope));
        file.has_client().then_some(file)
    }
}

impl Deployment {
    /// Returns one deployment for each channel, binding or connector on each cluster. Kafka Streams
    /// is separate from the plain clients, which come first.
    #[must_use]
    pub fn applications(&self) -> Vec<Deployment> {
        let (clients, servers): (Vec<&File>, Vec<&File>) =
            self.files.iter().partition(|file| file.has_client());
        let (named, merged): (Vec<&File>, Vec<&File>) =
            clients.into_iter().partition(|file| file.content.part.is_some());
        let mut parts: Vec<Vec<File>> = Vec::new();
        for files in [&merged[..]].into_iter().chain(named.chunks(1)) {
            for omitted in [&[Scope::Streams][..], &CLIENT_SCOPES] {
                parts.push(files.iter().filter_map(|file| file.without(omitted)).collect());
            }
        }
        parts.retain(|files| !files.is_empty());
        parts.resize(parts.len().max(1), Vec::new());
        let mut clusters: Vec<Option<&String>> = Vec::new();
        for part in servers.iter().filter_map(|file| file.content.part.as_ref()) {
            if !clusters.contains(&Some(part)) {
                clusters.push(Some(part));
            }
        }
        clusters.resize(clusters.len().max(1), None);
        let mut all = Vec::new();
        for cluster in clusters {
            let is_in = |it: &&&File| [None, cluster].contains(&it.content.part.as_ref());
            for clients in &parts {
                // A topic that exists keeps its settings, whatever a client would create it with.
                let files = clients.iter().chain(servers.iter().filter(is_in).copied()).cloned();
                all.push(self.part_with(files).expect("the settings were valid before"));
            }
        }
        all.extend(self.other_profiles.iter().flat_map(Deployment::applications));
        all
    }

    pub(super) fn part_with(
        &self,
        files: impl IntoIterator<Item = File>,
    ) -> Result<Deployment, Error> {
        let mut part = Deployment {
            is_in_repository: self.is_in_repository,
            profile: self.profile.clone(),
            ..Deployment::default()
        };
        files.into_iter().try_for_each(|file| part.add_file(file))?;
        part.add_guesses();
        part.add_concurrent_sends();
        Ok(part)
    }

    /// Returns what tells one of the [`applications`](Self::applications) from the others, such as
    /// `binding orders-out-0`.
    #[must_use]
    pub fn part(&self) -> Option<String> {
        let mut parts = Vec::from_iter(self.files.iter().flat_map(|it| it.content.part.as_deref()));
        parts.dedup();
        let part = (!parts.is_empty()).then(|| parts.join(" on "));
        let profile = self.profile.iter().map(|name| format!("profile {name}"));
        profile.chain(part).reduce(|profile, part| format!("{profile}, {part}"))
    }

    pub(in crate::scenario) fn mixes_streams_and_clients(&self) -> bool {
        self.configures(&Scope::Streams) && CLIENT_SCOPES.iter().any(|scope| self.configures(scope))
    }

    /// Returns the topics that its only channel uses, if the others need no check.
    pub(super) fn used_topics(&self) -> Option<Vec<&str>> {
        let (clients, servers): (Vec<&File>, Vec<&File>) =
            self.files.iter().partition(|file| file.has_client());
        let [File { content, .. }] = clients[..] else { return None };
        let names: Vec<&str> = content.topics.iter().map(|topic| &*topic.name).collect();
        // A description that the user has named may be that of its topic under another name.
        let is_described = |name: &&str| {
            servers.iter().any(|file| file.scopes.contains(&Scope::Topic((*name).into())))
        };
        let is_complete = names.iter().all(is_described);
        (content.part.is_some() && !names.is_empty() && is_complete).then_some(names)
    }
}
