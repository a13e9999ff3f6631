//! An application's consumer returns the group's committed offsets. The lookup fails only on a
//! timeout, a non-retriable error, or a close.

use seedlog::client::app::journal::{Cause, Command, Entry, Purpose};
use seedlog::error::ErrorCode;
use seedlog::ids::{Offset, TopicRef};
use seedlog::machine::Input;
use seedlog::message::Response;
use seedlog::op::{Op, Outcome, Position};
use seedlog::time::Instant;

use crate::clients::context::{ClientContext, passes};

/// The lookups in progress, each with its deadline.
#[derive(Clone, Default)]
pub struct Lookups(Vec<(Purpose, Instant)>);

impl Lookups {
    pub fn take(&mut self, entry: &Entry, is_closing: bool, ctx: &mut ClientContext<'_, '_>) {
        if let Cause::Outcome(purpose, outcome) = &entry.cause
            && let Some(index) = self.0.iter().position(|(pending, _)| pending == purpose)
        {
            let (_, until) = self.0.remove(index);
            let is_right = if let Outcome::Committed(positions) = outcome {
                positions.iter().all(|position| is_in_response(position, ctx.step.input))
            } else if *outcome == Outcome::Failed(ErrorCode::RequestTimedOut) {
                until <= ctx.now
            } else if *outcome == Outcome::Failed(ErrorCode::NetworkException) {
                is_closing
            } else {
                matches!(outcome, Outcome::Failed(error) if !passes(*error))
            };
            must!(
                ctx,
                is_right,
                "got {outcome:?} from an offset lookup, which no coordinator response justifies"
            );
        }
        for command in &entry.asks {
            if let Command::Consumer(purpose, Op::Committed(_)) = command {
                self.0.push((purpose.clone(), ctx.now + ctx.settings.consumer.api_timeout));
            }
        }
    }

    pub fn settled(&self, ctx: &mut ClientContext<'_, '_>) {
        self.0.iter().for_each(|(_, until)| ctx.must_wake_by(*until, "time out an offset lookup"));
    }
}

fn is_in_response(position: &Position, input: &Input) -> bool {
    let Input::Response { response, .. } = input else { return false };
    let Response::OffsetFetch(response) = &**response else { return false };
    let groups = response.groups.iter().filter(|group| group.error.is_ok());
    groups.flat_map(|group| &group.partitions).any(|it| {
        let is_whole =
            (it.leader_epoch, &it.metadata) == (position.leader_epoch, &position.metadata);
        matches!(&it.topic, TopicRef::Name(name) if *name == position.topic)
            && (it.partition, it.offset, it.error)
                == (position.partition, position.offset, ErrorCode::None)
            && (is_whole || it.offset == Offset::NONE)
    })
}
