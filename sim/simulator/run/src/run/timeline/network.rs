//! Describes random loss and duplication of single messages. These have no action, so they are
//! detected from the world's fault counters.

use std::collections::BTreeSet;

use seedlog::machine::{Effect, Input};
use seedlog::message::Api;
use seedlog_cluster::cluster::Process;
use seedlog_world::{Fault, World};

use super::description::{Description, Entity, Weight};

#[derive(Clone, Debug, Default)]
pub struct Network {
    /// The messages that the last step sent.
    last: BTreeSet<(Api, &'static str)>,
    lost: u64,
    duplicated: u64,
}

impl Network {
    pub fn sent(&mut self, effects: &[Effect]) {
        self.last.clear();
        for effect in effects {
            if let Effect::Send { request, .. } = effect {
                self.last.insert((request.api(), "request"));
            } else if let Effect::Respond { response, .. } = effect {
                self.last.insert((response.api(), "response"));
            }
        }
    }

    /// Describes the loss of a message from the last step, if there was one.
    pub fn lost(&mut self, world: &World<Process>) -> Option<Description> {
        let counts = world.delivered_faults();
        let lost = counts.get(Fault::Loss) + counts.get(Fault::Break);
        let is_new = std::mem::replace(&mut self.lost, lost) < lost;
        let (api, _) = self.last.first().filter(|_| is_new)?;
        let all: Vec<String> =
            self.last.iter().map(|(api, kind)| format!("{} {kind}", api.name())).collect();
        Some(described(*api, format!("sends one {} that the network drops", all.join(" or "))))
    }

    /// Describes a duplicated request. Duplicated responses have no effect and are ignored.
    pub fn duplicated(&mut self, world: &World<Process>, input: &Input) -> Option<Description> {
        let duplicated = world.delivered_faults().get(Fault::Duplicate);
        let is_copy = std::mem::replace(&mut self.duplicated, duplicated) < duplicated;
        let Input::Request { request, .. } = input else { return None };
        let api = request.api();
        let is_news = is_copy
            && !matches!(api, Api::Fetch | Api::QuorumFetch | Api::Metadata | Api::BrokerHeartbeat);
        is_news.then(|| {
            described(api, format!("receives a duplicate {} request from the network", api.name()))
        })
    }
}

fn described(api: Api, text: String) -> Description {
    let entity = if api == Api::QuorumFetch { Entity::Quorum } else { Entity::Everything };
    entity.describe(Weight::Change, text)
}
