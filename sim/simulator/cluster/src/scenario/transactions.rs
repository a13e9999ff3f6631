//! Reads `[transactions]`.

use std::sync::Arc;

use seedlog_world::value::{Range, Ratio};

use super::read::{Table, u32_of};
use super::text::Error;
use super::workload::WorkloadSettings;

/// The behavior of transactional producers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionSettings {
    /// The first `producers` producers are transactional.
    pub producers: u32,
    /// The number of records per transaction.
    pub size: Range,
    /// The probability that the application aborts a transaction.
    pub aborts: Ratio,
    /// Transactional ids, assigned round-robin. If empty, the process names are used.
    pub ids: Vec<Arc<str>>,
    /// The first `old` producers use the protocol before KIP-890, regardless of
    /// `transaction.protocol`.
    pub old: u32,
}

impl TransactionSettings {
    /// Reads `[transactions]`.
    ///
    /// # Errors
    /// Returns the first error, with its location and a suggested fix.
    pub(super) fn read(
        root: &mut Table<'_>,
        workload: &WorkloadSettings,
    ) -> Result<Option<Self>, Error> {
        let Some(mut table) = root.table("transactions")? else { return Ok(None) };
        let producers = table.number("producers", 1, u64::from(workload.producers))?;
        let transactions = TransactionSettings {
            producers: producers.map_or(workload.producers, u32_of),
            size: table.range("size")?.unwrap_or(Range::new(1, 5)),
            aborts: table.ratio("aborts")?.unwrap_or(Ratio::new(1, 5)),
            old: table.number("old", 0, u64::from(workload.producers))?.map_or(0, u32_of),
            ids: table.strings("ids")?.into_iter().map(|(_, id)| id.into()).collect(),
        };
        table.end()?;
        Ok(Some(transactions))
    }

    /// Returns the transactional id of the producer with this zero-based index, if it has one.
    #[must_use]
    pub fn id(&self, producer: u32) -> Option<Arc<str>> {
        if producer >= self.producers {
            return None;
        }
        let default = || Arc::from(format!("p{}", producer + 1));
        let index = usize::try_from(producer).expect("the producer index fits usize");
        Some(self.ids.get(index % self.ids.len().max(1)).cloned().unwrap_or_else(default))
    }
}
