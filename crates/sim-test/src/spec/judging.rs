//! Extracts the options on which the verdict depends.

use super::{Backend, Test};
use crate::inventory::{Ignored, Scope};
use crate::pace::IdleOption;

impl Test {
    /// Returns the options that decide which writes are judged.
    pub(crate) fn judged_scope(&self) -> Scope {
        let services = self.services.iter();
        let mocks = services.filter(|service| matches!(service.backend, Backend::Mock { .. }));
        Scope {
            named: self.destinations(),
            claims: self.claims.clone(),
            processes: self.processes.iter().map(|process| process.name.to_string()).collect(),
            mocks: mocks.map(|service| service.name.to_string()).collect(),
            ignored: Ignored {
                topics: self.options.ignore_topic.clone(),
                tables: self.spec.ignore_table.clone(),
                calls: self.options.ignore_call.clone(),
                processes: self.options.ignore_process.clone(),
                fields: self.spec.ignore_field.clone(),
            },
        }
    }

    pub(crate) const fn idle_option(&self) -> IdleOption {
        IdleOption { time: self.idle, is_given: self.spec.idle.is_some() }
    }
}
