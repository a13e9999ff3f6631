//! Describes the settings of a client to its maintainer.

use crate::files::{Ecosystem, Kind, kind};
use crate::key::Key;
use crate::library::Preset;
use crate::model::{Client, Doubt, Place, Version};

impl Client {
    /// Returns the client to simulate. If no setting is known, it is the one with safe defaults.
    pub fn preset(&self) -> Preset {
        let own = self.library.preset(self.role);
        let is_unknown = self.settings.values().all(|setting| setting.value.text().is_none());
        let is_replaced = is_unknown && !self.settings.is_empty() && own != Preset::Spring;
        if is_replaced { Preset::Java } else { own }
    }

    /// Returns the option that has the effect of a setting. Manual commits replace stored offsets.
    fn settable(&self, key: Key) -> Key {
        if key == Key::OffsetStore && !self.library.has_option(key) { Key::AutoCommit } else { key }
    }

    /// Returns where a setting has to be changed.
    pub fn place_of(&self, key: Key) -> &Place {
        self.settings.get(&self.settable(key)).map_or(&self.place, |setting| &setting.place)
    }

    /// Returns the instruction that gives a setting a value, or `None` if the library cannot.
    pub fn fix(&self, key: Key, value: &str) -> Option<String> {
        let in_code = self.library.fix(self.settable(key), value)?;
        if self.library.name == "kafka-python"
            && matches!(key, Key::Idempotence | Key::DeliveryTimeout | Key::Isolation)
            && self.version < Some(Version { major: 2, minor: 2 })
        {
            return Some(format!("use kafka-python 2.2 or later, and {in_code}"));
        }

        if kind(&self.place_of(key).file) != Some(Kind::Data) {
            return Some(in_code);
        }
        let is_numeric = matches!(self.ecosystem, Ecosystem::Go | Ecosystem::Node);
        Some(format!(
            "set this value of {} to {}",
            key.name(),
            if is_numeric && value == "all" { "-1" } else { value }
        ))
    }

    /// Returns the name of the library, with its version if the defaults depend on that.
    pub fn owner_of_defaults(&self) -> String {
        let name = self.library.name;
        match self.version.filter(|version| !self.library.former.is_empty() && version.major < 3) {
            Some(_) if self.ecosystem == Ecosystem::Jvm => "the Java client before 3.0".into(),
            Some(_) => format!("{name} before 3.0"),
            None => name.into(),
        }
    }

    /// Returns the value to simulate for an unknown setting, so that no finding depends on it.
    pub fn assumed(&self, key: Key) -> Option<&'static str> {
        let text = |key| self.settings.get(&key).and_then(|setting| setting.value.text());
        let prevents_idempotence = matches!(text(Key::Acks), Some("0" | "1"))
            || text(Key::Retries) == Some("0")
            || text(Key::InFlight).and_then(|count| count.parse::<u32>().ok()) > Some(5);
        if matches!(key, Key::OffsetStore | Key::Retries) && self.preset() == Preset::Java {
            None
        } else if key == Key::Retries {
            Some("2147483647")
        } else if key == Key::Idempotence && prevents_idempotence {
            Some("false")
        } else {
            key.values().first().copied()
        }
    }

    /// Says why a setting is unknown and what to do. If a whole configuration is unknown, only its
    /// first setting is reported.
    pub fn explanation(&self, key: Key, doubt: Doubt) -> Option<String> {
        let own = self.settings.get(&key)?;
        let is_shared = !matches!(doubt, Doubt::Computed | Doubt::Varies | Doubt::Scope);
        if is_shared && self.settings.range(..key).any(|(_, earlier)| earlier == own) {
            return None;
        }
        let library = self.library.name;
        let role = self.role.name();
        let reason = match doubt {
            Doubt::Unconfirmed => "with Async and no Completion, a write succeeds before a broker \
                 has the record; remove Async, or run `sim test`"
                .into(),
            Doubt::Computed => "its value is computed at run time; \
                 use a literal, pass its variable with --var, or run `sim test`"
                .into(),
            Doubt::External => format!(
                "the {role} gets settings here that cannot be traced; \
                 set it after them, or run `sim test`"
            ),
            Doubt::PossiblyWeak => "this line sets it to 0 or 1, which loses records unless other \
                 settings override it; set it to all, or run `sim test`"
                .into(),
            Doubt::Varies => "it differs between branches, callers or deployments; \
                 use one value, or run `sim test`"
                .into(),
            Doubt::Scope => format!(
                "this line may set it for any {role}; \
                 set it where the {role} is created, or run `sim test`"
            ),
            Doubt::Version => format!(
                "its default changed in version 3 of the client, and no file selects one \
                 version of {library}; set it, or pin the version"
            ),
            Doubt::NoGroup => "this consumer has no group, so its code decides where it resumes; \
                 run `sim test`"
                .into(),
            Doubt::NoConstructor => format!(
                "{library} is a dependency, but no code that creates its client was found; \
                 run `sim test`"
            ),
            Doubt::UnknownLibrary => format!(
                "the settings of {} are not read; run `sim test`",
                self.package.as_deref().unwrap_or("this Kafka library")
            ),
        };
        Some(format!("{} is unknown: {reason}", key.name()))
    }
}
