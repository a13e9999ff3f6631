//! A trial: the copy of a leader gets any answers to a proposal that it has just sent, or none,
//! right at the end of the time in which a lost request may still arrive (KIP-497).

use seedlog::broker::Broker;
use seedlog::error::ErrorCode;
use seedlog::event::Event;
use seedlog::machine::{Effect, Effects};
use seedlog::message::partition::{AlterPartition, AlteredPartition};
use seedlog::replica::{Context, Replica};
use seedlog::rng::Rng;
use seedlog::time::{Duration, Instant, Now};

use super::context;
use super::isr::{DECIDED, PAUSE, REFUSED};

const UNANSWERED: [ErrorCode; 2] = [ErrorCode::NetworkException, ErrorCode::RequestTimedOut];
const MOMENT: Duration = Duration::from_nanos(1);

/// What becomes of a proposal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    SentAgain,
    AwaitsMetadata,
    Over,
}

/// The error tells what the copy has done wrong.
pub fn answer(
    sent: &AlterPartition,
    own: &Replica,
    broker: &Broker,
    now: Now,
) -> Result<(), String> {
    let (mut own, mut ctx) = (own.clone(), context(broker, now));
    let Some(isr) = own.isr_view().filter(|isr| isr.partition_epoch == sent.partition_epoch) else {
        return Ok(());
    };
    let (rng, timeout) = (&mut Rng::from_number(now.mono.as_nanos()), ctx.config.request_timeout);
    let mut lost: Option<Instant> = None;
    // It sends the proposal again when no copy that the real leader has sent is left.
    own.isr_answer(&ctx, sent, Err(ErrorCode::NotController), &mut Effects::new());
    ctx.now.mono += timeout + MOMENT;
    for _ in 0..4 {
        let (told, is_of_request) = draw(sent, &own, rng);
        let (error, now) = (told.error, ctx.now.mono);
        if own.isr_proposal(&ctx).is_some() {
            lost = lost.filter(|at| now.since(*at) <= timeout);
        }
        let is_current =
            told.leader_epoch == sent.leader_epoch && told.partition_epoch >= sent.partition_epoch;
        let may_still_join = isr.maximal != isr.committed && lost.is_some();
        let due = if (error.is_ok() && is_current) || (REFUSED.contains(&error) && !may_still_join)
        {
            Fate::Over
        } else if DECIDED.contains(&error) {
            Fate::AwaitsMetadata
        } else {
            Fate::SentAgain
        };
        let (answer, out) =
            (if is_of_request { Err(error) } else { Ok(&told) }, &mut Effects::new());
        own.isr_answer(&ctx, sent, answer, out);
        let members = match due {
            Fate::Over if error.is_ok() => &told.isr[..],
            Fate::Over => &isr.committed,
            Fate::SentAgain | Fate::AwaitsMetadata => &isr.maximal,
        };
        let has_members = own.isr_view().is_some_and(|isr| *isr.maximal == *members);
        if !has_members || fate(sent, &own, ctx, out) != Some(due) {
            return Err(format!(
                "is told {answer:?}, with {lost:?} lost, and this is due: {due:?}"
            ));
        } else if due != Fate::SentAgain {
            break;
        } else if UNANSWERED.contains(&error) {
            lost = Some(now);
        }
        ctx.now.mono += rng.pick(&[MOMENT, timeout, timeout]);
    }
    Ok(())
}

/// An answer, and whether its error is that of the whole request.
fn draw(sent: &AlterPartition, own: &Replica, rng: &mut Rng) -> (AlteredPartition, bool) {
    let others = [ErrorCode::NotController, ErrorCode::StaleBrokerEpoch];
    let kinds =
        [&UNANSWERED[..], &UNANSWERED, &REFUSED, &REFUSED, &DECIDED, &[ErrorCode::None], &others];
    let errors = rng.pick(&kinds);
    let mut told = AlteredPartition {
        partition: sent.partition,
        error: rng.pick(errors),
        leader: own.leader(),
        leader_epoch: sent.leader_epoch,
        partition_epoch: sent.partition_epoch,
        isr: sent.new_isr.iter().map(|(node, _)| *node).collect(),
        recovery: sent.recovery,
    };
    told.partition_epoch.0 += rng.pick(&[-1, 0, 1, 1]);
    told.leader_epoch.0 += i32::from(rng.chance(1, 4));
    (told, errors == UNANSWERED || (errors == others && rng.chance(1, 2)))
}

/// None if the leader asks again at once, or for something else.
fn fate(sent: &AlterPartition, own: &Replica, mut ctx: Context<'_>, out: &Effects) -> Option<Fate> {
    let mut own = own.clone();
    let at_once = own.isr_proposal(&ctx);
    ctx.now.mono += PAUSE;
    let is_over = out.as_slice().iter().any(|it| matches!(it, Effect::Note(Event::Isr { .. })));
    match (at_once, own.isr_proposal(&ctx)) {
        (None, None) if is_over => Some(Fate::Over),
        (None, None) => Some(Fate::AwaitsMetadata),
        (None, Some(again)) => (again == *sent && !is_over).then_some(Fate::SentAgain),
        (Some(_), _) => None,
    }
}
