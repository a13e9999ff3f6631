//! A probe in which a leader's clone gets arbitrary responses, or none, to a proposal that it has
//! just sent. They come exactly at the end of the window in which a lost request may still arrive
//! (KIP-497).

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

const NO_RESPONSE: [ErrorCode; 2] = [ErrorCode::NetworkException, ErrorCode::RequestTimedOut];
const EPSILON: Duration = Duration::from_nanos(1);

/// The state of a proposal after a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ProposalState {
    SentAgain,
    AwaitsMetadata,
    Over,
}

/// Runs the probe. The error describes what the clone did wrong.
pub fn respond(
    sent: &AlterPartition,
    replica: &Replica,
    broker: &Broker,
    now: Now,
) -> Result<(), String> {
    let mut replica = replica.clone();
    let mut ctx = context(broker, now);
    let Some(isr) = replica.isr_view().filter(|isr| isr.partition_epoch == sent.partition_epoch)
    else {
        return Ok(());
    };
    let rng = &mut Rng::from_number(now.mono.as_nanos());
    let timeout = ctx.config.request_timeout;
    let mut lost: Option<Instant> = None;
    // The clone resends the proposal after all attempts of the real leader have expired.
    replica.isr_answer(&ctx, sent, Err(ErrorCode::NotController), &mut Effects::new());
    ctx.now.mono += timeout + EPSILON;
    for _ in 0..4 {
        let (reply, is_top_level) = draw(sent, &replica, rng);
        let error = reply.error;
        let now = ctx.now.mono;
        if replica.isr_proposal(&ctx).is_some() {
            lost = lost.filter(|at| now.since(*at) <= timeout);
        }
        let is_current = reply.leader_epoch == sent.leader_epoch
            && reply.partition_epoch >= sent.partition_epoch;
        let may_still_join = isr.maximal != isr.committed && lost.is_some();
        let expected =
            if (error.is_ok() && is_current) || (REFUSED.contains(&error) && !may_still_join) {
                ProposalState::Over
            } else if DECIDED.contains(&error) {
                ProposalState::AwaitsMetadata
            } else {
                ProposalState::SentAgain
            };
        let response = if is_top_level { Err(error) } else { Ok(&reply) };
        let out = &mut Effects::new();
        replica.isr_answer(&ctx, sent, response, out);
        let members = match expected {
            ProposalState::Over if error.is_ok() => &reply.isr[..],
            ProposalState::Over => &isr.committed,
            ProposalState::SentAgain | ProposalState::AwaitsMetadata => &isr.maximal,
        };
        let has_members = replica.isr_view().is_some_and(|isr| *isr.maximal == *members);
        if !has_members || proposal_state(sent, &replica, ctx, out) != Some(expected) {
            return Err(format!(
                "mishandled {response:?} with a request lost at {lost:?}; expected {expected:?}"
            ));
        } else if expected != ProposalState::SentAgain {
            break;
        } else if NO_RESPONSE.contains(&error) {
            lost = Some(now);
        }
        ctx.now.mono += rng.pick(&[EPSILON, timeout, timeout]);
    }
    Ok(())
}

/// Picks a response, and whether its error applies to the whole request.
fn draw(sent: &AlterPartition, replica: &Replica, rng: &mut Rng) -> (AlteredPartition, bool) {
    let others = [ErrorCode::NotController, ErrorCode::StaleBrokerEpoch];
    let kinds =
        [&NO_RESPONSE[..], &NO_RESPONSE, &REFUSED, &REFUSED, &DECIDED, &[ErrorCode::None], &others];
    let errors = rng.pick(&kinds);
    let mut reply = AlteredPartition {
        partition: sent.partition,
        error: rng.pick(errors),
        leader: replica.leader(),
        leader_epoch: sent.leader_epoch,
        partition_epoch: sent.partition_epoch,
        isr: sent.new_isr.iter().map(|(node, _)| *node).collect(),
        recovery: sent.recovery,
    };
    reply.partition_epoch.0 += rng.pick(&[-1, 0, 1, 1]);
    reply.leader_epoch.0 += i32::from(rng.chance(1, 4));
    (reply, errors == NO_RESPONSE || (errors == others && rng.chance(1, 2)))
}

/// Returns the proposal's state, or `None` if the leader resends immediately or proposes something
/// else.
fn proposal_state(
    sent: &AlterPartition,
    replica: &Replica,
    mut ctx: Context<'_>,
    out: &Effects,
) -> Option<ProposalState> {
    let mut replica = replica.clone();
    let immediate = replica.isr_proposal(&ctx);
    ctx.now.mono += PAUSE;
    let is_done = out.as_slice().iter().any(|it| matches!(it, Effect::Note(Event::Isr { .. })));
    match (immediate, replica.isr_proposal(&ctx)) {
        (None, None) if is_done => Some(ProposalState::Over),
        (None, None) => Some(ProposalState::AwaitsMetadata),
        (None, Some(again)) => (again == *sent && !is_done).then_some(ProposalState::SentAgain),
        (Some(_), _) => None,
    }
}
