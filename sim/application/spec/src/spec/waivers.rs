//! Checks the options that exempt writes from the verdict.

use seedlog::config::suggestion;

use super::Test;
use super::error::SpecError;
use crate::history::HostPort;

fn check_name(option: &str, kind: &str, name: &str, known: &[&str]) -> Result<(), SpecError> {
    if known.contains(&name) {
        return Ok(());
    }
    Err(SpecError::UnknownName {
        option: option.into(),
        name: name.into(),
        kind: kind.into(),
        hint: suggestion(name, known),
    })
}

fn is_address(call: &str) -> bool {
    HostPort::parse(call).is_some() || call.starts_with(['/', '.'])
}

impl Test {
    /// Returns the addresses and the sockets of `--ignore-call`.
    pub fn direct_addresses(&self) -> impl Iterator<Item = &String> {
        self.spec.ignore_call.iter().filter(|call| is_address(call))
    }

    /// Checks the names, and writes each call with single spaces and its dependency's exact name.
    pub(super) fn check_waivers(&mut self) -> Result<(), SpecError> {
        for topic in &self.spec.ignore_topic {
            let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
            if topic.is_empty() || !topic.bytes().all(is_legal) {
                return Err(SpecError::IgnoredTopic { topic: topic.into() });
            }
        }
        let processes: Vec<&str> = self.processes.iter().map(|process| &*process.name).collect();
        for name in &self.spec.ignore_process {
            check_name("ignore-process", "process", name, &processes)?;
        }
        let mut known: Vec<&str> = self.services.iter().map(|service| &*service.name).collect();
        let products = Vec::from_iter(self.products());
        known.extend(products.iter().map(|product| product.name));
        for call in &mut self.spec.ignore_call {
            if is_address(call) {
                continue;
            }
            let mut words: Vec<&str> = call.split_whitespace().collect();
            let Some(name) = words.first_mut().filter(|_| !known.is_empty()) else {
                return Err(SpecError::IgnoredCall);
            };
            let product = products.iter().find(|product| {
                name.eq_ignore_ascii_case(product.option) || name.eq_ignore_ascii_case(product.name)
            });
            if let Some(product) = product
                && !known.contains(name)
            {
                *name = product.name;
            }
            check_name("ignore-call", "dependency", name, &known)?;
            *call = words.join(" ");
        }
        Ok(())
    }
}
