//! Three replicas and a minimal controller under random delays, elections and restarts. Checks that
//! every replica that may become leader keeps all committed records.

use alloc::collections::VecDeque;
use alloc::string::String;

use super::*;
use crate::rng::Rng;

/// A message in transit.
#[derive(Clone)]
enum Message {
    Fetch { from: usize, to: usize, epoch: BrokerEpoch, fetch: FetchPartition },
    Fetched { from: usize, to: usize, fetch: FetchPartition, response: FetchedPartition },
    Alter { from: usize, sent: AlterPartition },
    Altered { to: usize, sent: AlterPartition, response: AlteredPartition },
}

/// The brokers, the controller's partition state, and the reference state for the checks.
struct Model {
    world: World,
    rng: Rng,
    hosts: [Host; 3],
    /// All metadata versions so far. `applied` is how many of them each broker has received.
    metadata: Vec<(Image, PartitionImage)>,
    applied: [usize; 3],
    messages: VecDeque<Message>,
    /// The committed batches, with their offsets and leader epochs.
    committed: Vec<Bytes>,
    next_epoch: i64,
    /// Whether this run fences brokers, and whether AlterPartition requests time out. Each fault is
    /// disabled in half of the runs, so that the others are explored in more depth.
    fences: bool,
    timeouts: bool,
    written: u32,
    /// The numbers of elections, ISR expansions and truncations. A run without them proves nothing.
    elections: u32,
    joins: u32,
    truncations: u32,
}

fn index(node: NodeId) -> usize {
    usize::try_from(node.0 - 1).unwrap()
}

/// Removes a failed broker as the controller does. The last ISR member stays.
fn leave(state: &mut PartitionImage, gone: NodeId) {
    if state.isr.len() > 1 {
        state.isr = state.isr.iter().copied().filter(|member| *member != gone).collect();
    }
    if state.leader == gone {
        state.leader = state.isr[0];
        state.leader_epoch = state.leader_epoch.next();
    }
}

impl Model {
    fn new(seed: u64, defects: Defects) -> Self {
        let mut world = World::new(2);
        world.defects = defects;
        world.config.replica_lag_time_max = Duration::from_secs(4);
        let hosts = world.cluster();
        let metadata = alloc::vec![(world.image.clone(), partition(1, 1, &[1, 2, 3]))];
        Model {
            world,
            rng: Rng::from_number(seed),
            hosts,
            metadata,
            applied: [1; 3],
            messages: VecDeque::new(),
            committed: Vec::new(),
            next_epoch: 100,
            fences: seed % 2 == 1,
            timeouts: seed % 4 >= 2,
            written: 0,
            elections: 0,
            joins: 0,
            truncations: 0,
        }
    }

    fn now(&self) -> &(Image, PartitionImage) {
        self.metadata.last().unwrap()
    }

    /// Publishes a new metadata version.
    fn publish(&mut self, change: impl FnOnce(&mut Image, &mut PartitionImage)) {
        let (mut image, mut state) = self.now().clone();
        let leader = state.leader;
        change(&mut image, &mut state);
        state.partition_epoch = state.partition_epoch.next();
        let same_epoch = state.leader_epoch == self.now().1.leader_epoch;
        if state.leader != leader && same_epoch {
            state.leader_epoch = state.leader_epoch.next();
        }
        self.metadata.push((image, state));
    }

    /// Sets the image to the one that this broker last received.
    fn as_known(&mut self, host: usize) {
        self.world.image = self.metadata[self.applied[host] - 1].0.clone();
    }

    fn apply_metadata(&mut self, host: usize) {
        let left = self.metadata.len() - self.applied[host];
        if left == 0 {
            return;
        }
        // The broker may receive several changes as one image.
        self.applied[host] += 1 + self.rng.index(left);
        self.as_known(host);
        let state = self.metadata[self.applied[host] - 1].1.clone();
        self.hosts[host].apply(&self.world, &state);
    }

    fn alter(&self, from: usize, sent: &AlterPartition) -> ErrorCode {
        let (image, state) = self.now();
        let eligible = |(node, epoch): &(NodeId, BrokerEpoch)| {
            let broker = &image.brokers[node];
            !broker.fenced && (*epoch == BrokerEpoch::NONE || *epoch == broker.epoch)
        };
        if sent.leader_epoch < state.leader_epoch {
            ErrorCode::FencedLeaderEpoch
        } else if index(state.leader) != from {
            ErrorCode::InvalidRequest
        } else if sent.partition_epoch < state.partition_epoch {
            ErrorCode::InvalidUpdateVersion
        } else if !sent.new_isr.iter().all(eligible) {
            ErrorCode::IneligibleReplica
        } else {
            ErrorCode::None
        }
    }

    fn deliver(&mut self, message: Message) {
        match message {
            Message::Fetch { from, to, epoch, fetch } => {
                self.as_known(to);
                let response =
                    self.hosts[to].serve(&self.world, (self.hosts[from].node, epoch), &fetch);
                self.messages.push_back(Message::Fetched { from: to, to: from, fetch, response });
            }
            Message::Fetched { from, to, fetch, response } => {
                self.as_known(to);
                if self.hosts[to].replica.follows().is_some_and(|leader| index(leader) == from) {
                    let fetched = self.hosts[to].take(&self.world, &fetch, &response);
                    self.truncations += u32::from(fetched == Fetched::Truncated);
                }
            }
            Message::Alter { from, sent } => {
                let error = self.alter(from, &sent);
                if error.is_ok() {
                    let isr: Arc<[NodeId]> = sent.new_isr.iter().map(|(node, _)| *node).collect();
                    self.joins += u32::from(isr.len() > self.now().1.isr.len());
                    self.publish(|_, state| state.isr = isr);
                }
                let (_, state) = self.now();
                let response = AlteredPartition {
                    partition: ID,
                    error,
                    leader: state.leader,
                    leader_epoch: state.leader_epoch,
                    partition_epoch: state.partition_epoch,
                    isr: state.isr.to_vec(),
                    recovery: LeaderRecovery::Recovered,
                };
                self.messages.push_back(Message::Altered { to: from, sent, response });
            }
            Message::Altered { to, sent, response } => {
                self.as_known(to);
                self.hosts[to].deliver_result(&self.world, &sent, Ok(&response));
            }
        }
    }

    /// Restarts a broker with its log and a stale high watermark. The controller removes it from
    /// the ISR unless it is the last member.
    fn restart(&mut self, host: usize) {
        let node = self.hosts[host].node;
        let epoch = BrokerEpoch(self.next_epoch);
        self.next_epoch += 1;
        let log = self.hosts[host].replica.log().clone();
        let checkpoint = Offset(self.hosts[host].hw() / 2);
        self.hosts[host].replica = Replica::recover(ID, log, Some(checkpoint));
        self.hosts[host].epoch = epoch;
        self.publish(|image, state| {
            image.brokers.get_mut(&node).unwrap().epoch = epoch;
            leave(state, node);
        });
    }

    fn step(&mut self) {
        let host = self.rng.index(3);
        self.as_known(host);
        match self.rng.below(200) {
            0..50 => {
                if let Some(fetch) = self.hosts[host].next_fetch(&self.world) {
                    let to = index(self.hosts[host].replica.follows().unwrap());
                    let epoch = self.hosts[host].epoch;
                    self.messages.push_back(Message::Fetch { from: host, to, epoch, fetch });
                }
            }
            50..140 => self.deliver_one(),
            140..160 => {
                let value = alloc::format!("v{}", self.written);
                let appended = self.hosts[host].append(&self.world, Acks::All, &value);
                self.written += u32::from(appended.is_ok());
            }
            160..180 => self.apply_metadata(host),
            180..188 => {
                self.world.pass(1);
                self.hosts[host].tick(&self.world);
            }
            188..196 => {
                if let Some(sent) = self.hosts[host].proposal(&self.world) {
                    self.messages.push_back(Message::Alter { from: host, sent });
                }
            }
            196..198 => self.elect(),
            198 if self.fences => self.fence_or_unfence(host),
            198 => {}
            _ => self.restart(host),
        }
    }

    /// Unfences the fenced broker if there is one, and otherwise fences this one.
    fn fence_or_unfence(&mut self, host: usize) {
        let fenced = (0..3).find(|other| self.now().0.brokers[&self.hosts[*other].node].fenced);
        let node = self.hosts[fenced.unwrap_or(host)].node;
        self.publish(|image, state| {
            image.brokers.get_mut(&node).unwrap().fenced = fenced.is_none();
            if fenced.is_none() {
                leave(state, node);
            }
        });
    }

    /// Fails a proposal at the leader while the request is still in transit.
    fn time_out(&mut self, message: &Message) {
        if let Message::Alter { from, sent } = message {
            let from = *from;
            self.as_known(from);
            self.hosts[from].deliver_result(&self.world, sent, Err(ErrorCode::NetworkException));
        }
    }

    /// Delivers one of the oldest messages. Sometimes duplicates it, or drops a fetch.
    fn deliver_one(&mut self) {
        if self.messages.is_empty() {
            return;
        }
        let at = self.rng.index(self.messages.len().min(4));
        let message = self.messages.remove(at).unwrap();
        match self.rng.below(20) {
            0 => self.messages.push_back(message.clone()),
            1..3 if self.timeouts && matches!(message, Message::Alter { .. }) => {
                self.time_out(&message);
                // Deliver it after all messages that are now in transit.
                self.messages.push_back(message);
                return;
            }
            1 if matches!(message, Message::Fetch { .. } | Message::Fetched { .. }) => return,
            _ => {}
        }
        self.deliver(message);
    }

    fn elect(&mut self) {
        let isr = Arc::clone(&self.now().1.isr);
        let leader = isr[self.rng.index(isr.len())];
        if leader != self.now().1.leader {
            self.elections += 1;
            self.publish(|_, state| state.leader = leader);
        }
    }

    /// Checks the invariants, and returns the first violation.
    fn violation(&mut self) -> Option<String> {
        for host in &self.hosts {
            let hw = usize::try_from(host.hw()).unwrap();
            if host.replica.leads() && hw > self.committed.len() {
                self.committed.extend_from_slice(&host.batches[self.committed.len()..hw]);
            }
            let known = hw.min(self.committed.len());
            if host.batches[..known] != self.committed[..known] {
                return Some(alloc::format!("{} differs below its high watermark", host.node));
            }
        }
        for node in self.now().1.isr.iter() {
            if !self.hosts[index(*node)].batches.starts_with(&self.committed) {
                return Some(alloc::format!("{node} is in the ISR but lacks committed records"));
            }
        }
        None
    }

    fn run(&mut self, steps: u32) -> Option<String> {
        (0..steps).find_map(|step| {
            self.step();
            self.violation().map(|violation| alloc::format!("step {step}: {violation}"))
        })
    }
}

#[test]
fn every_isr_member_keeps_committed_records() {
    let mut committed = 0;
    let mut elections = 0;
    let mut joins = 0;
    let mut truncations = 0;
    for seed in 0..200 {
        let mut model = Model::new(seed, Defects::NONE);
        assert_eq!(model.run(1_500), None, "seed {seed}");
        committed += model.committed.len();
        elections += model.elections;
        joins += model.joins;
        truncations += model.truncations;
    }
    let work = (committed, elections, joins, truncations);
    assert!(committed > 1_500 && elections > 300 && joins > 300 && truncations > 300, "{work:?}");
}

#[cfg(feature = "defects")]
#[test]
fn the_model_detects_the_defects() {
    for defect in [
        Defect::TruncateToHw,
        Defect::TruncateSingleEpochLookup,
        Defect::SkipTruncateOnMissedEpoch,
        Defect::IsrJoinBelowHw,
        Defect::DivergingFetchCounts,
        Defect::HwOptimisticShrink,
        Defect::HwCommittedIsrOnExpand,
        Defect::LeaderServesBeforeBarrier,
    ] {
        let found = (0..300).find(|seed| {
            let defects = Defects::NONE.with(defect);
            Model::new(*seed, defects).run(1_500).is_some()
        });
        assert!(found.is_some(), "{defect}");
    }
}
