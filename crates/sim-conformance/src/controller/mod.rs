//! D8: whatever the active controller changes has a cause, and it changes what has one.

mod brokers;
mod chores;
mod isr;
mod moves;
mod partitions;
mod standby;
mod strays;

use std::sync::Arc;

use seedlog::controller::Controller;
use seedlog::ids::{Offset, QuorumEpoch};
use seedlog::machine::Input;
use seedlog::message::{Request, Response};
use seedlog::metadata::Image;
use seedlog::time::Instant;

use self::brokers::Sessions;
use self::chores::{Chores, Due};
use super::court::{Court, Step};
use super::operators::{self, Errors};
use super::requests::{Requests, Turn};

#[derive(Clone, Default)]
pub struct Decisions {
    term: Option<Term>,
    /// When a copy of it was last given stray requests.
    tried: Instant,
}

/// What a controller has decided and heard since it became active.
#[derive(Clone)]
struct Term {
    epoch: QuorumEpoch,
    /// The metadata with all that it has decided, committed or not, and the end of its log.
    image: Arc<Image>,
    end: Offset,
    sessions: Sessions,
    chores: Chores,
    /// Of requests whose answers are still to come.
    verdicts: Vec<(Turn, Verdict)>,
}

/// What an answer has to be.
#[derive(Clone, Debug)]
enum Verdict {
    Whole(Box<Response>),
    Errors(Errors),
}

/// What one step has decided.
struct Change<'a> {
    step: &'a Step<'a>,
    request: Option<&'a Request>,
    due: Due,
    old: &'a Image,
    new: &'a Image,
    /// The end of the log before it, and after it.
    ends: (Offset, Offset),
}

impl Decisions {
    pub fn step(
        &mut self,
        step: &Step<'_>,
        controller: &Controller,
        requests: &Requests,
        court: &mut Court<'_>,
    ) {
        self.term
            .take_if(|term| term.epoch != controller.raft().epoch() || !controller.is_active());
        let has_snapshot = controller.applied() >= controller.raft().start_offset();
        rule!(court, JustController, has_snapshot, "has not read its snapshot of the metadata");
        let is_trial = step.now.mono.since(self.tried) >= strays::EVERY;
        if is_trial {
            self.tried = step.now.mono;
        }
        let Some(image) = controller.speculative() else {
            if step.is_audit {
                standby::audit(controller, requests, court);
            }
            if is_trial {
                standby::try_on_copy(step, controller, court);
            }
            return;
        };
        let is_new = self.term.is_none();
        let term = self.term.get_or_insert_with(|| Term {
            epoch: controller.raft().epoch(),
            image: Arc::clone(image),
            end: controller.raft().high_watermark(),
            sessions: Sessions::begin(controller.image(), step),
            chores: Chores::begin(step.now.mono),
            verdicts: Vec::new(),
        });
        term.step(step, controller, requests, is_new, court);
        if is_trial {
            strays::try_on_copy(term, step, controller, requests, court);
        }
    }
}

impl Term {
    fn step(
        &mut self,
        step: &Step<'_>,
        controller: &Controller,
        requests: &Requests,
        is_first: bool,
        court: &mut Court<'_>,
    ) {
        let Some(new) = controller.speculative() else { return };
        let old = std::mem::replace(&mut self.image, Arc::clone(new));
        let end = controller.raft().end_offset();
        let ends = (std::mem::replace(&mut self.end, end), end);
        let due = if is_first { Due::default() } else { self.chores.due(step) };
        let begun = requests.begun(step).next();
        let request = begun.map(|(_, request)| &**request);
        let change = Change { step, request, due, old: &old, new, ends };
        // What lay between two requests, or a timer and a request, cannot be seen.
        let is_plain = !is_first && step.begun.len() + usize::from(*step.input == Input::Wake) <= 1;
        if is_plain {
            let verdict = self.decides(&change, controller, court);
            self.verdicts.extend(begun.map(|(turn, _)| turn).zip(verdict));
        }
        self.sessions.step(&change, is_plain, controller, court);
        self.chores.step(&change, controller, court);
        self.answers(step, requests, court);
    }

    fn decides(
        &self,
        change: &Change<'_>,
        controller: &Controller,
        court: &mut Court<'_>,
    ) -> Option<Verdict> {
        let Change { step, old, new, .. } = *change;
        if !std::ptr::eq(old, new) {
            self.sessions.changes(change, court);
            change.partitions(court);
        }
        self.chores.does(change, court);
        let request = change.request?;
        let whole = if let Request::AlterPartition(request) = request {
            Some(Response::AlterPartition(change.alters(request, court)))
        } else if let Request::ListPartitionReassignments(request) = request {
            // It tells of what is committed.
            Some(operators::reassignments(request, controller.image()))
        } else {
            self.sessions.answer(change, court)
        };
        let whole = whole.map(|response| Verdict::Whole(Box::new(response)));
        whole.or_else(|| operators::judge(request, old, new, step, court).map(Verdict::Errors))
    }

    fn answers(&mut self, step: &Step<'_>, requests: &Requests, court: &mut Court<'_>) {
        for (turn, answer) in requests.answers(step) {
            let (request, told) = (&*answer.request, answer.response);
            if let (Request::CreateTopics(asked), Response::CreateTopics(told)) = (request, told) {
                let is_true = operators::describes_new_topics(asked, told);
                rule!(court, JustController, is_true, "gives {told:?} to {asked:?}");
            }
            let Some((_, verdict)) = self.verdicts.iter().find(|(of, _)| *of == turn) else {
                continue;
            };
            let is_right = match verdict {
                Verdict::Whole(wanted) => *told == **wanted,
                Verdict::Errors(wanted) => wanted.are_those_of(told),
            };
            rule!(court, JustController, is_right, "gives {told:?} to {request:?}: {verdict:?}");
        }
        self.verdicts.retain(|(turn, _)| requests.is_waiting(*turn));
    }
}
