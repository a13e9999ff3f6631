//! The `[[test.accept]]` tables, each of which describes one finding that the user tolerates.

use std::fmt::{self, Display, Formatter};

use schemars::JsonSchema;
use seedlog::config::suggestion;
use serde::{Deserialize, Serialize, Serializer};
use strum::VariantArray as _;

use super::{cause_hint, one_or_many, skippable_names};
use crate::claim::Kind;
use crate::code::{FailurePoint, Place};
use crate::diagnosis::{AffectedInput, Cause, Diagnosis};
use crate::fault::{Action, Class, Fault, main_fault};
use crate::verdict::Violation;

/// One failure that does not fail the test.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "test.accept", extend("required" = ["cause", "reason"]))]
pub struct Accepted {
    /// The identifier of its cause, or several. `sim describe --kind cause` lists them.
    #[serde(deserialize_with = "one_or_many", serialize_with = "one_without_list")]
    cause: Vec<String>,
    /// `FILE:LINE`, or `FILE` for any line. It is compared with the place of the logged error. An
    /// entry without it matches only failures without such a place.
    place: Option<String>,
    /// The topics, tables or routes that may be affected, as the report names them [default: all].
    #[serde(default, deserialize_with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    output: Vec<String>,
    /// The call that has failed, such as `INSERT payments`, or several [default: any].
    #[schemars(with = "Option<Vec<String>>")]
    call: Option<Calls>,
    /// One or more faults or classes of faults. `sim describe --kind fault` lists them. Only an
    /// entry for a broadcast has none.
    #[serde(default, deserialize_with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    fault: Vec<String>,
    /// Why you tolerate it. It must not be empty.
    #[serde(default)]
    reason: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(transparent)]
struct Calls(
    #[serde(deserialize_with = "one_or_many", serialize_with = "one_without_list")] Vec<String>,
);

fn one_without_list<S: Serializer>(names: &[String], serializer: S) -> Result<S::Ok, S::Error> {
    match names {
        [name] => name.serialize(serializer),
        _ => names.serialize(serializer),
    }
}

#[derive(Debug, thiserror::Error)]
pub enum InvalidEntry {
    #[error("cause: name at least one cause")]
    NoCause,
    #[error("cause: {name:?} is not a cause; {hint}")]
    Cause { name: String, hint: String },
    #[error("fault: {name:?} is neither a fault nor a class of faults; {hint}")]
    Fault { name: String, hint: String },
    #[error("fault: name at least one fault or class of faults")]
    NoFault,
    #[error("reason: say why this finding is acceptable")]
    NoReason,
}

impl Accepted {
    /// Names the sends to a topic as a call.
    pub fn send_to(topic: &str) -> String {
        format!("Produce {topic}")
    }

    /// Returns the entry for a finding, without a reason. It needs a fault.
    pub fn of(diagnosis: &Diagnosis, point: FailurePoint, faults: &[Fault]) -> Option<Accepted> {
        let fault = main_fault(faults)?;
        Some(Accepted {
            cause: vec![diagnosis.cause_in_trial().id().into()],
            output: diagnosis.outputs.clone(),
            place: point.place.as_ref().map(Place::to_string),
            call: point.call.map(|call| Calls(vec![call])),
            fault: vec![fault.action.name().into()],
            reason: String::new(),
        })
    }

    /// Returns the entry for the duplicates of instances that each get every record.
    pub fn of_broadcast(diagnosis: &Diagnosis) -> Option<Accepted> {
        let is_duplicate = diagnosis.violation == Violation::Claim(Kind::Duplicated);
        (is_duplicate && diagnosis.cause == Cause::UnstableGroupId).then(|| Accepted {
            cause: vec![diagnosis.cause.id().into()],
            output: diagnosis.outputs.clone(),
            place: None,
            call: None,
            fault: Vec::new(),
            reason: String::new(),
        })
    }

    pub fn is_broadcast(&self) -> bool {
        self.fault.is_empty() && self.cause == [Cause::UnstableGroupId.id()]
    }

    pub(super) fn check(&self) -> Result<(), InvalidEntry> {
        let mut causes = skippable_names().causes;
        causes.push(Cause::Unknown.id());
        let mut faults = Vec::from_iter(Action::VARIANTS.iter().map(|action| action.name()));
        faults.extend(Class::VARIANTS.iter().map(|class| class.name()));
        if let Some(name) = self.cause.iter().find(|name| !causes.contains(&name.as_str())) {
            Err(InvalidEntry::Cause { name: name.clone(), hint: cause_hint(name, &causes) })
        } else if self.cause.is_empty() {
            Err(InvalidEntry::NoCause)
        } else if let Some(name) = self.fault.iter().find(|name| !faults.contains(&name.as_str())) {
            Err(InvalidEntry::Fault { name: name.clone(), hint: suggestion(name, &faults) })
        } else if self.fault.is_empty() && !self.is_broadcast() {
            Err(InvalidEntry::NoFault)
        } else if self.reason.trim().is_empty() {
            Err(InvalidEntry::NoReason)
        } else {
            Ok(())
        }
    }

    pub fn applies_to(&self, kind: Kind, faults: &[Fault]) -> bool {
        if self.is_broadcast() {
            return kind == Kind::Duplicated;
        }
        faults.iter().any(|fault| {
            let names = [fault.action.name(), fault.action.class().name()];
            self.fault.iter().any(|name| names.contains(&name.as_str()))
        })
    }

    pub fn lacks_call(&self) -> bool {
        self.call.is_none() && !self.is_broadcast()
    }

    fn matches_call(&self, affected: &AffectedInput, failed: Option<&String>) -> bool {
        let Some(Calls(calls)) = &self.call else { return true };
        match failed {
            Some(failed) => calls.contains(failed),
            // A send can also time out in the client, where the test does not see it.
            None => {
                affected.outputs.iter().any(|output| calls.contains(&Accepted::send_to(output)))
            }
        }
    }

    /// An entry without a place matches only a failure without one.
    pub fn matches(&self, affected: &AffectedInput, point: &FailurePoint) -> bool {
        let is_same_place = match (&self.place, &point.place) {
            (Some(given), Some(place)) => *given == place.file || *given == place.to_string(),
            (given, place) => given.is_none() && (place.is_none() || self.is_broadcast()),
        };
        let has_outputs = self.output.is_empty()
            || affected.outputs.iter().all(|output| self.output.contains(output));
        self.cause.iter().any(|name| name == affected.cause.id())
            && has_outputs
            && is_same_place
            && self.matches_call(affected, point.call.as_ref())
    }

    pub fn to_toml(&self) -> String {
        format!("[[test.accept]]\n{}", toml::to_string(self).expect("an entry is serializable"))
    }
}

impl Display for Accepted {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.cause.join(" or "))?;
        let calls = self.call.as_ref().map(|Calls(calls)| calls.join(" or "));
        for place in self.place.iter().chain(&calls) {
            write!(f, " at {}", place.escape_debug())?;
        }
        if self.is_broadcast() {
            return f.write_str(", as a broadcast");
        }
        write!(f, " after {}", self.fault.join(" or "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_duplicates_of_a_broadcast_need_no_fault() {
        let entry = |cause: &str| -> Accepted {
            toml::from_str(&format!("cause = {cause}\nreason = 'intended'")).unwrap()
        };
        let broadcast = entry("'unstable-group-id'");
        assert!(broadcast.check().is_ok() && broadcast.applies_to(Kind::Duplicated, &[]));
        assert!(!broadcast.applies_to(Kind::Lost, &[]));
        assert!(entry("['unstable-group-id', 'swallowed-error']").check().is_err());
    }

    #[test]
    fn a_recording_has_no_call_or_one_or_several() {
        for call in ["None", r#"Some("GET /a")"#, r#"Some(["GET /a","PUT /b"])"#] {
            let text = format!(r#"(cause:"a",place:None,call:{call},fault:["kill"],reason:"b")"#);
            let entry: Accepted = ron::from_str(&text).unwrap();
            assert_eq!(ron::to_string(&entry).unwrap(), text);
        }
    }
}
