//! The syntax of a file with all its keys, for a caller that reads more than Kafka's settings.
//!
//! Unlike the rest of this crate, these functions return passwords.

use std::collections::BTreeMap;

use crate::found::Found;
use crate::model::Error;
pub use crate::yaml::Node;

/// Returns the root of each document of a YAML or JSON file.
pub fn yaml(text: &str) -> Result<Vec<Node>, Error> {
    crate::yaml::parse(text, &mut Found::default())
}

/// Returns the values of each document of a properties file, by their keys.
pub fn properties(text: &str) -> Result<Vec<BTreeMap<String, String>>, Error> {
    let sections = crate::properties::parse(&"".into(), text)?.sections.into_iter();
    let pairs = sections.map(|section| section.pairs.into_iter());
    Ok(pairs.map(|pairs| pairs.map(|pair| (pair.key, pair.value)).collect()).collect())
}
