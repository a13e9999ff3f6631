//! Reads the options with which a user states what the application does on purpose.

use super::Spec;
use super::error::SpecError;
use crate::fault::Class;
use crate::intent::Intent;

pub fn parse(spec: &Spec, has_claims: bool) -> Result<Intent, SpecError> {
    let mut classes = spec.faults.iter().flat_map(|list| list.split(',')).map(str::trim);
    // A user who names that class or writes its faults wants to know what they cause.
    let asks_for_operations = spec.fault.is_some()
        || classes.any(|name| [Class::Operations.name(), "all"].contains(&name));
    Ok(Intent {
        forbids_harm: !has_claims,
        doubts_normal_runs: true,
        allows_repeated_inputs: spec.allow_repeated_inputs || !asks_for_operations,
        filtered: spec.filtered.as_deref().map(str::parse).transpose()?.unwrap_or_default(),
        allowed_duplicates: spec.allow_duplicates.clone(),
        allowed_filtered: spec.allow_filtered.clone(),
        identical_outputs: spec.identical_outputs.clone(),
        diverted: spec.diverted.iter().map(|text| text.parse()).collect::<Result<_, _>>()?,
    })
}
