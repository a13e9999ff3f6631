//! The Avro schemas of requests, postings and receipts.

use seedlog::client::app::ledger::format::{Formats, LedgerRequest, Posting, Receipt};

use crate::app::{Described, ValueFormat};

/// A flat record, as in JSON. The fields of other actions are null.
impl Described for LedgerRequest {
    const SCHEMA: &'static str = r#"{"type": "record", "name": "LedgerRequest", "fields": [
        {"name": "id", "type": "string"},
        {"name": "kind", "type": "string"},
        {"name": "account", "type": ["null", "string"], "default": null},
        {"name": "from", "type": ["null", "string"], "default": null},
        {"name": "to", "type": ["null", "string"], "default": null},
        {"name": "amount", "type": "long"},
        {"name": "funding", "type": ["null", "string"], "default": null}]}"#;
}

impl Described for Posting {
    const SCHEMA: &'static str = r#"{"type": "record", "name": "Posting", "fields": [
        {"name": "request", "type": "string"},
        {"name": "account", "type": "string"},
        {"name": "delta", "type": "long"},
        {"name": "balance", "type": ["null", "long"], "default": null},
        {"name": "funding", "type": ["null", "string"], "default": null}]}"#;
}

impl Described for Receipt {
    const SCHEMA: &'static str = r#"{"type": "record", "name": "Receipt", "fields": [
        {"name": "request", "type": "string"},
        {"name": "accepted", "type": "boolean"}]}"#;
}

/// Returns the codecs for a ledger's values.
pub fn formats(format: ValueFormat) -> Formats {
    Formats { requests: format.of(), postings: format.of(), receipts: format.of() }
}

#[cfg(test)]
mod tests {
    use seedlog::client::app::ledger::format::Action;

    use super::*;

    #[test]
    fn every_value_round_trips() {
        for &format in ValueFormat::TYPED {
            let formats = formats(format);
            let account = "a".to_owned();
            let amount = i64::MIN;
            let actions = [
                Action::Fund { account: account.clone(), amount },
                Action::Spend { account: account.clone(), amount, funding: None },
                Action::Spend { account: account.clone(), amount, funding: Some("f".into()) },
                Action::Transfer { from: account.clone(), to: "b".into(), amount },
                Action::Credit { account: account.clone(), amount },
            ];
            for action in actions {
                let request = LedgerRequest { id: "q1".into(), action };
                let bytes = formats.requests.encode(&request);
                assert_eq!(formats.requests.decode(Some(&bytes)), Ok(request), "{format:?}");
            }
            for (balance, funding) in [(None, None), (Some(-3), Some("f".to_owned()))] {
                let account = account.clone();
                let posting =
                    Posting { request: "q1".into(), account, delta: -1, balance, funding };
                let bytes = formats.postings.encode(&posting);
                assert_eq!(formats.postings.decode(Some(&bytes)), Ok(posting), "{format:?}");
            }
            let receipt = Receipt { request: "q1".into(), accepted: true };
            let bytes = formats.receipts.encode(&receipt);
            assert_eq!(formats.receipts.decode(Some(&bytes)), Ok(receipt), "{format:?}");
        }
    }
}
