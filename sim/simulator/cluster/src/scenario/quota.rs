//! Reads `[quota]`.

use seedlog::message::quota::ByteRate;

use super::read::Table;
use super::text::Error;

/// Reads the default quotas of client ids, in bytes per second.
pub(super) fn quotas(root: &mut Table<'_>) -> Result<Vec<(ByteRate, u64)>, Error> {
    let Some(mut table) = root.table("quota")? else { return Ok(Vec::new()) };
    let mut quotas = Vec::new();
    for quota in ByteRate::ALL {
        let limit = table.number(quota.name(), 1, i64::MAX.unsigned_abs())?;
        quotas.extend(limit.map(|limit| (quota, limit)));
    }
    table.end()?;
    Ok(quotas)
}
