//! Decides from the name of a field what it identifies.

use seedlog_text::words;

/// The things of which each record usually has a new one.
const PER_RECORD: &str = "event message msg request transaction txn tx idempotency dedup dedupe \
                          deduplication command operation";
/// The things that many records usually refer to.
const SHARED: &str = "customer user account client tenant merchant product sku store shop seller \
                      buyer vendor supplier owner org organization company category region country \
                      warehouse device sensor wallet sender recipient parent type schema";

/// What an ID field identifies. An earlier kind is more likely to differ between all records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum IdKind {
    /// A field such as `id` or `transactionId`.
    Record,
    /// A field such as `shipmentId`.
    Unknown,
    /// A field such as `customerId`.
    Shared,
}

impl IdKind {
    /// Returns the kind of the field at a dotted path, if it is an ID.
    pub fn of(path: &str) -> Option<IdKind> {
        let words = words(path);
        let (last, before) = words.split_last()?;
        let is_in = |list: &str| {
            before.last().is_some_and(|owner| list.split(' ').any(|word| word == owner))
        };
        match last.as_str() {
            "id" | "uuid" | "guid" if before.is_empty() || is_in(PER_RECORD) => Some(Self::Record),
            "id" | "uuid" | "guid" if is_in(SHARED) => Some(Self::Shared),
            "key" if is_in("idempotency dedup dedupe deduplication") => Some(Self::Record),
            "id" | "uuid" | "guid" => Some(Self::Unknown),
            "number" | "no" | "ref" | "reference"
                if !is_in(SHARED) && !is_in("phone card line") =>
            {
                Some(Self::Unknown)
            }
            _ => None,
        }
    }
}
