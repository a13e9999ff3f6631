//! Forwards client events and network isolation to the checkers and the delivery report.

use seedlog::ids::Offset;
use seedlog::op::{Outcome, Rebalance};
use seedlog::time::Instant;
use seedlog_cluster::cluster::Process;
use seedlog_world::{ProcessId, World};

use super::Watch;
use crate::workload::{ClientEvent, Sent};

impl Watch {
    /// Forwards all client events, and empties the list.
    pub fn forward_all(&mut self, events: &mut Vec<ClientEvent>, now: Instant) {
        for event in events.drain(..) {
            self.forward(&event, now);
        }
    }

    fn forward(&mut self, event: &ClientEvent, now: Instant) {
        if let Some(timeline) = &mut self.timeline {
            timeline.client_did(event, now);
        }
        if let Some(delivery) = &mut self.delivery {
            delivery.client_did(event, now);
        }
        let Some(checkers) = &mut self.checkers else { return };
        match event {
            ClientEvent::Fed(_) | ClientEvent::Abandoned { .. } | ClientEvent::Poisoned { .. } => {}
            ClientEvent::Sent(Sent { record, topic, outcome, .. }) => match outcome {
                Outcome::Sent { partition, offset, .. } if *offset != Offset::NONE => {
                    checkers.acknowledged(topic, *partition, *record, *offset);
                }
                Outcome::Failed(_) => checkers.send_failed(*record),
                Outcome::Sent { .. }
                | Outcome::Unknown(_)
                | Outcome::Done
                | Outcome::Polled(_)
                | Outcome::Rebalanced(_)
                | Outcome::Committed(_)
                | Outcome::Answered(_) => {}
            },
            ClientEvent::Polled { consumer, records } => checkers.polled(*consumer, records),
            ClientEvent::Joined(transaction, record) => {
                checkers.transaction_sent(*transaction, *record)
            }
            ClientEvent::Offsets(transaction, group, positions) => {
                checkers.transaction_offsets(*transaction, group, positions);
            }
            ClientEvent::Ending(transaction, decision) => {
                checkers.transaction_ending(*transaction, *decision);
            }
            ClientEvent::Ended(transaction, decision, outcome) => {
                checkers.transaction_ended(*transaction, *decision, outcome);
            }
            ClientEvent::Rebalanced { consumer, group, change } => {
                checkers.rebalanced(*consumer, group, change);
                let (Rebalance::Revoked(partitions)
                | Rebalance::Lost(partitions)
                | Rebalance::Assigned(partitions, _)) = &**change;
                for (topic, partition) in partitions {
                    checkers.consumer_moved(*consumer, topic, *partition);
                }
            }
            ClientEvent::Worked { group, records } => checkers.worked(group, records),
            ClientEvent::Left { consumer } => {
                checkers.member_gone(*consumer);
                checkers.consumer_gone(*consumer);
            }
            ClientEvent::Committed { consumer, group, positions, outcome } => {
                checkers.committed(*consumer, group, positions, outcome);
            }
        }
    }

    /// Records in the delivery report that processes were isolated or reconnected.
    pub fn cut_off(&mut self, processes: &[ProcessId], is_cut: bool, world: &World<Process>) {
        let Some(delivery) = &mut self.delivery else { return };
        for process in processes {
            delivery.cut_off((*process, world.name(*process)), is_cut, world.now());
        }
    }

    /// Prunes deleted records from the delivery report, to bound its memory use.
    pub fn tidy(&mut self, now: Instant) {
        if let (Some(delivery), Some(checkers)) = (&mut self.delivery, &self.checkers) {
            delivery.tidy(checkers, now);
        }
    }
}
