//! A consumer: its polls, its positions, its place in its group, and its commits.

mod assignments;
mod classic;
mod commits;
mod consumer848;
mod member;
mod polls;
mod positions;
mod reading;

use self::commits::Commits;
use self::member::Member;
use self::polls::Polls;
use self::positions::Positions;
use super::Known;
use super::turn::{Deed, Turn};

#[derive(Clone, Default)]
pub struct Consumer {
    polls: Polls,
    positions: Positions,
    member: Member,
    commits: Commits,
}

impl Consumer {
    pub fn take(&mut self, deed: Deed<'_>, known: &mut Known, turn: &mut Turn<'_, '_>) {
        self.positions.take(deed, &mut known.leaders, turn);
        self.commits.take(deed, &self.member, known, turn);
        self.member.take(deed, &known.leaders, turn);
        self.polls.take(deed, &mut self.member, known, turn);
    }

    pub fn is_subscribed(&self) -> bool {
        !self.member.topics.is_empty()
    }

    pub fn is_classic(&self) -> bool {
        self.member.is_classic
    }

    pub fn is_leaving(&self) -> bool {
        self.member.is_leaving
    }

    pub fn is_polled(&self) -> bool {
        self.polls.is_open()
    }

    pub fn settled(&mut self, known: &Known, turn: &mut Turn<'_, '_>) {
        if self.is_polled() && !self.is_subscribed() {
            self.positions.settled(&known.leaders, turn);
        }
        let reaches = known.coordinators.reaches_group(&known.links);
        self.polls.settled(&self.member, reaches, turn);
        // One that is silent while its application works may be about to join, and not say so.
        let is_heard = turn.settings.consumer.heartbeat_while_working;
        let can_commit = reaches && (is_heard || self.member.is_at_rest(&known.leaders));
        self.commits.settled(&self.member, can_commit, turn);
        if reaches && !self.member.is_leaving {
            // Revoked partitions are given up with the next poll, once their commits are answered.
            let is_free = self.polls.is_open() && !self.commits.is_busy();
            self.member.settled((self.polls.is_open(), is_free), &known.leaders, turn);
        }
    }
}
