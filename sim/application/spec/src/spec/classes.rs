//! Reads the classes of `--faults`.

use seedlog::config::suggestion;
use strum::VariantArray as _;

use crate::fault::{Action, Class};

const ALL: &str = "all";

#[derive(Debug, thiserror::Error)]
pub enum UnknownClass {
    #[error(
        "faults: {:?} is a single fault; name its class {}, and leave out others with --skip",
        .0.name(),
        .0.class().name()
    )]
    Action(Action),
    #[error("faults: {name:?} is not a class of faults; {hint}")]
    Other { name: String, hint: String },
}

/// Returns the named classes, or else all, without the skipped ones and in the order of the report.
pub fn parse(names: &[String], skipped: &[String]) -> Result<Vec<Class>, UnknownClass> {
    let mut classes = if names.is_empty() { Class::VARIANTS.to_vec() } else { Vec::new() };
    for name in names.iter().flat_map(|list| list.split(',')).map(str::trim) {
        match Class::VARIANTS.iter().find(|class| class.name() == name) {
            Some(class) => classes.push(*class),
            None if name == ALL => classes.extend(Class::VARIANTS),
            None => return Err(unknown(name)),
        }
    }
    classes.retain(|class| skipped.iter().all(|name| name != class.name()));
    classes.sort_unstable();
    classes.dedup();
    Ok(classes)
}

fn unknown(name: &str) -> UnknownClass {
    if let Some(action) = Action::VARIANTS.iter().find(|action| action.name() == name) {
        return UnknownClass::Action(*action);
    }
    let known: Vec<&str> = Class::VARIANTS.iter().map(|class| class.name()).chain([ALL]).collect();
    UnknownClass::Other { name: name.into(), hint: suggestion(name, &known) }
}
