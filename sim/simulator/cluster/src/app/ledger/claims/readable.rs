//! Every record in a ledger's topics can be decoded.

use seedlog::client::app::ledger::format::{LedgerRequest, Posting};
use seedlog_invariants::{Invariant, Values, Visible};

/// Checks that no request or posting is malformed.
#[derive(Clone)]
pub struct Readable {
    requests: Values<LedgerRequest>,
    postings: Values<Posting>,
    judged: u64,
}

impl Readable {
    pub fn new(requests: Values<LedgerRequest>, postings: Values<Posting>) -> Self {
        Readable { requests, postings, judged: 0 }
    }
}

impl Invariant for Readable {
    common_methods!(Readable, UserInvariant);

    fn visible(&mut self, visible: &Visible<'_>) -> Result<(), String> {
        let is_request = self.requests.expect(visible)?.is_some();
        let is_posting = self.postings.expect(visible)?.is_some();
        self.judged += u64::from(is_request || is_posting);
        Ok(())
    }
}
