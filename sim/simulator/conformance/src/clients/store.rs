//! The external store grants each fencing token once, and accepts writes only with the newest
//! token.

use std::collections::BTreeMap;
use std::sync::Arc;

use seedlog::message::store::{Apply, Fence, StoreRequest, StoreResponse};
use seedlog::message::{Request, Response};

use crate::context::{CheckContext, Step};

/// The newest token of each scope.
#[derive(Clone, Default)]
pub struct Tokens(BTreeMap<Arc<str>, i64>);

impl Tokens {
    pub fn step(&mut self, step: &Step<'_>, cx: &mut CheckContext<'_>) {
        for sent in &step.responses {
            if let (Request::Store(request), Response::Store(it)) = (&*sent.request, sent.response)
            {
                let name = if fence_of(request).is_some() { "a write" } else { "a request" };
                rule!(
                    cx,
                    JustClient,
                    self.is_expected(request, it),
                    "sent a response to {name} that contradicts its fencing tokens"
                );
            }
        }
    }

    fn is_expected(&mut self, request: &StoreRequest, response: &StoreResponse) -> bool {
        match request {
            StoreRequest::Tokens { scopes } => {
                let newest = scopes.iter().map(|scope| self.newest(scope));
                *response == StoreResponse::Tokens(newest.collect())
            }
            StoreRequest::Claim { fences } => {
                let given = fences.iter().map(|fence| self.claim(fence));
                *response == StoreResponse::Claimed(given.collect())
            }
            StoreRequest::Get { .. } | StoreRequest::Put { .. } | StoreRequest::Apply(_) => {
                let is_old = fence_of(request).is_some_and(|it| it.token != self.newest(&it.scope));
                is_old == (*response == StoreResponse::Fenced)
            }
        }
    }

    fn newest(&self, scope: &str) -> i64 {
        self.0.get(scope).copied().unwrap_or(0)
    }

    fn claim(&mut self, fence: &Fence) -> bool {
        let newest = self.0.entry(Arc::clone(&fence.scope)).or_default();
        let is_next = fence.token - *newest == 1;
        *newest += i64::from(is_next);
        is_next
    }
}

/// Returns the fencing token of a write.
pub fn fence_of(request: &StoreRequest) -> Option<&Fence> {
    match request {
        StoreRequest::Put { fence, .. } | StoreRequest::Apply(Apply { fence, .. }) => {
            fence.as_ref()
        }
        StoreRequest::Get { .. } | StoreRequest::Tokens { .. } | StoreRequest::Claim { .. } => None,
    }
}
