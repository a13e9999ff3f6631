//! Computes the changes that a request makes to each account.

use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::client::app::ledger::format::{Action, LedgerRequest};
use crate::message::store::Change;

/// The counter-account for deposits and withdrawals.
pub const EXTERNAL: &str = "external";
/// The account that holds the money of a transfer between its debit and its credit.
pub const TRANSIT: &str = "transit";

/// Returns the key of an account's balance, in both the store and the state.
#[must_use]
pub fn balance_key(account: &str) -> Arc<str> {
    format!("balance:{account}").into()
}

/// Returns the account name in a balance key.
pub(super) fn account_of(key: &str) -> Option<&str> {
    key.strip_prefix("balance:")
}

/// Returns the key for the remaining amount of one funding of an account.
fn funding_key(account: &str, funding: &str) -> Arc<str> {
    format!("funding:{account}:{funding}").into()
}

/// Returns all changes of a request, starting with those that have a limit. With `halves`, returns
/// only the first half of a transfer.
pub(super) fn legs(request: &LedgerRequest, limit: i64, halves: bool) -> Vec<Change> {
    let change = |key, delta, floor| Change { key, delta, floor };
    let plain = |account: &str, delta: i64| change(balance_key(account), delta, None);
    let limited = |account: &str, delta: i64| change(balance_key(account), delta, Some(-limit));
    match &request.action {
        Action::Fund { account, amount } => [
            plain(EXTERNAL, -amount),
            plain(account, *amount),
            change(funding_key(account, &request.id), *amount, None),
        ]
        .into(),
        Action::Spend { account, amount, funding } => {
            let left = |id: &String| change(funding_key(account, id), -amount, Some(0));
            let drawn = funding.as_ref().map(left);
            let legs = [limited(account, -amount)].into_iter().chain(drawn);
            legs.chain([plain(EXTERNAL, *amount)]).collect()
        }
        Action::Transfer { from, to, amount } => {
            let to = if halves { TRANSIT } else { to };
            [limited(from, -amount), plain(to, *amount)].into()
        }
        Action::Credit { account, amount } => {
            [plain(TRANSIT, -amount), plain(account, *amount)].into()
        }
    }
}

/// Returns whether a request is valid: the amount is positive, and a transfer has two different
/// accounts.
pub(super) fn is_sound(request: &LedgerRequest) -> bool {
    match &request.action {
        Action::Fund { amount, .. }
        | Action::Spend { amount, .. }
        | Action::Credit { amount, .. } => *amount > 0,
        Action::Transfer { from, to, amount } => *amount > 0 && from != to,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debits_have_an_overdraft_limit_and_credits_have_none() {
        let amount = 5;
        let spend = Action::Spend { account: "a".into(), amount, funding: Some("f".into()) };
        let transfer = Action::Transfer { from: "a".into(), to: "b".into(), amount };
        let floors = |action: &Action, limit| -> Vec<Option<i64>> {
            let request = LedgerRequest { id: "r".into(), action: action.clone() };
            legs(&request, limit, false).iter().map(|change| change.floor).collect()
        };
        for limit in [0, 30] {
            // A funding cannot be overdrawn.
            assert_eq!(floors(&spend, limit), [Some(-limit), Some(0), None]);
            assert_eq!(floors(&transfer, limit), [Some(-limit), None]);
        }
    }
}
