//! The values that the settings of a configuration object may have.

use std::collections::{BTreeMap, BTreeSet};

use crate::key::{Key, Role};
use crate::model::{Doubt, Place, Setting, Value};

/// The alternatives for one setting. `None` means that it is not set.
pub type Choices = BTreeSet<Option<Setting>>;

#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Configuration {
    pub settings: BTreeMap<Key, Choices>,
    /// Whether it starts from the files of a framework.
    pub inherits: bool,
}

impl Configuration {
    pub fn of(key: Key, choices: Choices) -> Self {
        Self { settings: BTreeMap::from([(key, choices)]), inherits: false }
    }

    pub fn inherited() -> Self {
        Self { inherits: true, ..Self::default() }
    }

    /// Returns a configuration in which any setting may have any value.
    pub fn unknown(role: Role, doubt: Doubt, place: &Place) -> Self {
        let choices = Choices::from([None, Some(Setting::unknown(doubt, place.clone()))]);
        let keys = role.keys().iter();
        Self { settings: keys.map(|key| (*key, choices.clone())).collect(), inherits: false }
    }

    /// Applies later settings.
    pub fn apply(&mut self, later: Self) {
        self.inherits |= later.inherits;
        for (key, mut choices) in later.settings {
            if let Some(earlier) = self.settings.remove(&key)
                && choices.remove(&None)
            {
                choices.extend(earlier);
            }
            self.settings.insert(key, choices);
        }
    }

    pub fn then(mut self, later: Self) -> Self {
        self.apply(later);
        self
    }

    /// Returns a configuration that is one of the two.
    pub fn or(mut self, mut other: Self) -> Self {
        for (key, choices) in &mut self.settings {
            choices.extend(other.settings.remove(key).unwrap_or(Choices::from([None])));
        }
        for (key, mut choices) in other.settings {
            choices.insert(None);
            self.settings.insert(key, choices);
        }
        self.inherits |= other.inherits;
        self
    }

    pub fn optional_if(self, is_optional: bool) -> Self {
        if is_optional { self.or(Self::default()) } else { self }
    }

    /// Keeps only the settings that the code names.
    pub fn without_external(mut self) -> Self {
        for choices in self.settings.values_mut() {
            choices.retain(|choice| {
                choice
                    .as_ref()
                    .is_none_or(|setting| setting.value != Value::Unknown(Doubt::External))
            });
        }
        self.settings.retain(|_, choices| choices.iter().any(Option::is_some));
        self
    }

    /// Returns the only value of a setting, or why it has none.
    pub fn decide(&self, key: Key, default: Option<Setting>) -> Option<Setting> {
        let Some(choices) = self.settings.get(&key) else { return default };
        let Some(first) = choices.iter().flatten().next() else { return default };
        if let Some(unknown) =
            choices.iter().flatten().find(|setting| setting.value.text().is_none())
        {
            let weak = choices.iter().flatten().find(|setting| setting.is_weak(key));
            return Some(weak.map_or(unknown.clone(), |weak| {
                Setting::unknown(Doubt::PossiblyWeak, weak.place.clone())
            }));
        }
        let mut values =
            choices.iter().map(|choice| choice.as_ref().or(default.as_ref())?.value.text());
        let is_certain = values.all(|value| value == first.value.text());
        Some(if is_certain {
            first.clone()
        } else {
            Setting::unknown(Doubt::Varies, first.place.clone())
        })
    }
}
