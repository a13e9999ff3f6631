//! Requests, postings and receipts.

use alloc::string::String;

use serde::{Deserialize, Serialize};

use crate::client::app::format::Format;

/// A request to the ledger.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LedgerRequest {
    /// The request id. It stays the same when the request is retried.
    pub id: String,
    #[serde(flatten)]
    pub action: Action,
}

/// What a request does.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "lowercase")]
pub enum Action {
    /// Deposits money from outside the ledger. The request id also identifies this funding.
    Fund {
        account: String,
        amount: i64,
    },
    /// Withdraws money. If `funding` is set, the amount is limited to what remains of that funding.
    Spend {
        account: String,
        amount: i64,
        funding: Option<String>,
    },
    Transfer {
        from: String,
        to: String,
        amount: i64,
    },
    /// The second half of a transfer, which the ledger sends to itself.
    Credit {
        account: String,
        amount: i64,
    },
}

impl LedgerRequest {
    /// Returns the account whose writer must handle the request. It is used as the record key.
    #[must_use]
    pub fn account(&self) -> &str {
        match &self.action {
            Action::Fund { account, .. }
            | Action::Spend { account, .. }
            | Action::Credit { account, .. } => account,
            Action::Transfer { from, .. } => from,
        }
    }
}

/// One leg of an accepted request. The legs of one step add up to zero.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Posting {
    pub request: String,
    /// An account, or [`EXTERNAL`](super::EXTERNAL) or [`TRANSIT`](super::TRANSIT), which have no
    /// limit.
    pub account: String,
    pub delta: i64,
    /// The balance after this leg.
    pub balance: Option<i64>,
    /// The funding that the money was spent from, if the request specified one.
    pub funding: Option<String>,
}

/// The result of a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Receipt {
    pub request: String,
    pub accepted: bool,
}

/// The formats of the ledger's topics.
#[derive(Clone, Debug)]
pub struct Formats {
    pub requests: Format<LedgerRequest>,
    pub postings: Format<Posting>,
    pub receipts: Format<Receipt>,
}

impl Formats {
    #[must_use]
    pub fn json() -> Self {
        Formats { requests: Format::json(), postings: Format::json(), receipts: Format::json() }
    }
}
