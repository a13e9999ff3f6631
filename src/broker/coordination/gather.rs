//! Scatter-gather for requests that name several groups or transactional ids. Each key's part goes
//! to its own coordinator, and the client receives one merged response.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::coordinator::Requester;
use crate::ids::{ConnId, CorrelationId};
use crate::machine::{Effect, Effects};
use crate::message::Response;

/// The connection id space for parts. No real connection uses it, so every response in this space
/// is a part.
const SPACE: u8 = 127;

/// Split requests that still wait for the response to some part.
#[derive(Clone, Debug, Default)]
pub(super) struct SplitRequests {
    next: u64,
    pending: BTreeMap<u64, SplitRequest>,
}

#[derive(Clone, Debug)]
struct SplitRequest {
    /// `None` once the client has disconnected.
    client: Option<Requester>,
    parts: Vec<Option<Response>>,
}

impl SplitRequests {
    /// Starts a request with `parts` parts. Returns the response address for each part.
    pub(super) fn begin(
        &mut self,
        client: Requester,
        parts: usize,
    ) -> impl Iterator<Item = Requester> + use<> {
        let number = self.next;
        self.next += 1;
        self.pending
            .insert(number, SplitRequest { client: Some(client), parts: alloc::vec![None; parts] });
        let parts = u32::try_from(parts).expect("the number of parts fits in u32");
        let conn = ConnId::outbound(SPACE, number);
        (0..parts).map(move |part| (conn, CorrelationId(part)))
    }

    pub(super) fn hang_up(&mut self, conn: ConnId) {
        for split in self.pending.values_mut() {
            if split.client.is_some_and(|(to, _)| to == conn) {
                split.client = None;
            }
        }
    }

    /// Extracts the partial responses from a step's effects, and responds to each client whose
    /// parts are all complete.
    pub(super) fn settle(&mut self, out: &mut Effects) {
        if self.pending.is_empty() {
            return;
        }
        let is_part =
            |effect: &Effect| matches!(effect, Effect::Respond { to, .. } if to.space() == SPACE);
        for part in out.extract(is_part) {
            let Effect::Respond { to, correlation, response } = part else { continue };
            let number = to.0 & ConnId::inbound(u64::MAX).0;
            let split =
                self.pending.get_mut(&number).expect("every part belongs to a pending request");
            let index = usize::try_from(correlation.0).expect("u32 fits in usize");
            let old = split.parts[index].replace(Response::clone(&response));
            assert!(old.is_none(), "each part receives one response");
        }
        let whole = |_: &u64, split: &mut SplitRequest| split.parts.iter().all(Option::is_some);
        let done: Vec<(u64, SplitRequest)> = self.pending.extract_if(.., whole).collect();
        for (_, split) in done {
            let Some((to, correlation)) = split.client else { continue };
            let response = join(split.parts.into_iter().flatten());
            let response = alloc::sync::Arc::new(response);
            out.push(Effect::Respond { to, correlation, response });
        }
    }
}

/// Merges partial responses by concatenating their lists and keeping the first error.
fn join(mut parts: impl Iterator<Item = Response>) -> Response {
    let mut whole = parts.next().expect("a split request has at least one part");
    for part in parts {
        add(&mut whole, part);
    }
    whole
}

fn add(whole: &mut Response, part: Response) {
    match (whole, part) {
        (Response::OffsetFetch(whole), Response::OffsetFetch(part)) => {
            whole.groups.extend(part.groups);
        }
        (Response::DescribeGroups(whole), Response::DescribeGroups(part)) => {
            whole.groups.extend(part.groups);
        }
        (Response::ConsumerGroupDescribe(whole), Response::ConsumerGroupDescribe(part)) => {
            whole.groups.extend(part.groups);
        }
        (Response::DeleteGroups(whole), Response::DeleteGroups(part)) => {
            whole.groups.extend(part.groups);
        }
        (Response::ListGroups(whole), Response::ListGroups(part)) => {
            whole.groups.extend(part.groups);
            if whole.error.is_ok() {
                whole.error = part.error;
            }
        }
        (Response::AddPartitionsToTxn(whole), Response::AddPartitionsToTxn(part)) => {
            whole.transactions.extend(part.transactions);
            if whole.error.is_ok() {
                whole.error = part.error;
            }
        }
        (Response::DescribeTransactions(whole), Response::DescribeTransactions(part)) => {
            whole.transactions.extend(part.transactions);
        }
        (Response::ListTransactions(whole), Response::ListTransactions(part)) => {
            whole.transactions.extend(part.transactions);
            if whole.error.is_ok() {
                whole.error = part.error;
            }
        }
        (whole, part) => {
            panic!("cannot merge a {:?} response into a {:?} response", part.api(), whole.api())
        }
    }
}
