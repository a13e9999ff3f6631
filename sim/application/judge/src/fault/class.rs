//! The classes of faults that `--faults` chooses.

use serde::{Deserialize, Serialize};
use strum::{IntoStaticStr, VariantArray};

use super::Fault;

/// The order is that of the report.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Deserialize,
    Serialize,
    IntoStaticStr,
    VariantArray,
)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub enum Class {
    Load,
    Deploys,
    Races,
    Crashes,
    Errors,
    Outages,
    BadRecords,
    Operations,
}

impl Class {
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// Returns the class of the most disruptive fault. Input without any fault is load.
    pub fn of(faults: &[Fault]) -> Class {
        let classes = faults.iter().map(|fault| fault.action.class());
        classes.max_by_key(|class| class.disruption()).unwrap_or(Class::Load)
    }

    const fn disruption(self) -> u8 {
        match self {
            Class::Load => 0,
            Class::Deploys => 1,
            Class::Races => 2,
            Class::Errors => 3,
            Class::Crashes => 4,
            Class::Outages => 5,
            Class::BadRecords => 6,
            Class::Operations => 7,
        }
    }
}
