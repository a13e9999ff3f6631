//! The values of `--budget`.

use std::time::Duration;

use super::{SpecError, duration};
use crate::coverage::Extent;

const DEFAULT_SECONDS: u64 = 120;

#[derive(Clone, Copy)]
pub struct Budget {
    pub extent: Extent,
    /// It limits only the runs without faults, unless the extent is `Unlimited`.
    pub time: Duration,
    /// Whether the user has chosen the time.
    pub is_time_given: bool,
}

impl Budget {
    pub fn parse(text: Option<&String>) -> Result<Budget, SpecError> {
        let extent = match text.map(String::as_str) {
            Some("essential") => Extent::Essential,
            Some("full") => Extent::Plan,
            Some(_) | None => Extent::Unlimited,
        };
        let given = text.filter(|_| extent == Extent::Unlimited);
        let time = duration("budget", given, DEFAULT_SECONDS)
            .map_err(|_| SpecError::Budget(given.cloned().unwrap_or_default()))?;
        Ok(Budget { extent, time, is_time_given: given.is_some() })
    }
}
