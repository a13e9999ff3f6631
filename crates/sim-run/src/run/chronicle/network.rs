//! What chance does to single messages, in words. No action says it: the world only counts it.

use std::collections::BTreeSet;

use seedlog::machine::{Effect, Input};
use seedlog::message::Api;
use seedlog_sim_cluster::cluster::Process;
use seedlog_sim_world::{Fault, World};

use super::told::{About, Told, Weight};

#[derive(Clone, Debug, Default)]
pub struct Network {
    /// What the last step has sent.
    last: BTreeSet<(Api, &'static str)>,
    lost: u64,
    doubled: u64,
}

impl Network {
    pub fn sent(&mut self, effects: &[Effect]) {
        self.last.clear();
        for effect in effects {
            if let Effect::Send { request, .. } = effect {
                self.last.insert((request.api(), "request"));
            } else if let Effect::Respond { response, .. } = effect {
                self.last.insert((response.api(), "answer"));
            }
        }
    }

    /// Whether something of the last step was lost.
    pub fn lost(&mut self, world: &World<Process>) -> Option<Told> {
        let counts = world.delivered_faults();
        let lost = counts.get(Fault::Loss) + counts.get(Fault::Break);
        let is_new = std::mem::replace(&mut self.lost, lost) < lost;
        let (api, _) = self.last.first().filter(|_| is_new)?;
        let all: Vec<String> =
            self.last.iter().map(|(api, kind)| format!("{} {kind}", api.name())).collect();
        Some(told(*api, format!("sends one {} that the network loses", all.join(" or "))))
    }

    /// Whether a request is a second copy. That of an answer does nothing.
    pub fn doubled(&mut self, world: &World<Process>, input: &Input) -> Option<Told> {
        let doubled = world.delivered_faults().get(Fault::Duplicate);
        let is_copy = std::mem::replace(&mut self.doubled, doubled) < doubled;
        let Input::Request { request, .. } = input else { return None };
        let api = request.api();
        let is_news = is_copy
            && !matches!(api, Api::Fetch | Api::QuorumFetch | Api::Metadata | Api::BrokerHeartbeat);
        is_news
            .then(|| told(api, format!("gets one {} request twice from the network", api.name())))
    }
}

fn told(api: Api, what: String) -> Told {
    let about = if api == Api::QuorumFetch { About::Quorum } else { About::Everything };
    about.says(Weight::Change, what)
}
