//! Macros and helpers that define settings: each has a name, a parseable type and a default.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::known::{Known, broker_settings};
use crate::time::{Duration, millis};

/// A setting value that can be parsed from text and printed.
pub trait Setting: Sized {
    /// # Errors
    /// Returns a description of the expected value.
    fn parse(text: &str) -> Result<Self, &'static str>;
    fn print(&self) -> String;
}

macro_rules! number_setting {
    ($($type:ty),*) => {$(
        impl Setting for $type {
            fn parse(text: &str) -> Result<Self, &'static str> {
                text.trim().parse().map_err(|_| concat!("a number (", stringify!($type), ")"))
            }
            fn print(&self) -> String {
                self.to_string()
            }
        }
    )*};
}
number_setting!(i16, i32, u32, i64, u64, usize);

impl Setting for bool {
    fn parse(text: &str) -> Result<Self, &'static str> {
        let is = |word: &str| text.trim().eq_ignore_ascii_case(word);
        if is("true") { Ok(true) } else { is("false").then_some(false).ok_or("true or false") }
    }
    fn print(&self) -> String {
        self.to_string()
    }
}

/// A name. It is empty if the setting is not set.
impl Setting for Arc<str> {
    fn parse(text: &str) -> Result<Self, &'static str> {
        Ok(text.trim().into())
    }

    fn print(&self) -> String {
        self.to_string()
    }
}

/// In milliseconds, like all of Kafka's `.ms` settings.
impl Setting for Duration {
    fn parse(text: &str) -> Result<Self, &'static str> {
        text.trim().parse().map(Duration::from_millis).map_err(|_| "milliseconds (a whole number)")
    }
    fn print(&self) -> String {
        millis(*self).to_string()
    }
}

/// An optional limit. -1 means unlimited.
impl<T: Setting> Setting for Option<T> {
    fn parse(text: &str) -> Result<Self, &'static str> {
        if text.trim() == "-1" { Ok(None) } else { T::parse(text).map(Some) }
    }
    fn print(&self) -> String {
        self.as_ref().map_or_else(|| "-1".to_string(), T::print)
    }
}

/// Defines a setting with a fixed set of values. The values are literals because the error message
/// lists them in one compile-time string, which a derive macro cannot build.
macro_rules! setting_enum {
    ($(#[$doc:meta])* $name:ident { $($variant:ident = $text:literal,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $name { $($variant,)* }

        impl Setting for $name {
            fn parse(text: &str) -> Result<Self, &'static str> {
                match text.trim() {
                    $($text => Ok($name::$variant),)*
                    _ => Err(concat!("one of:" $(, " ", $text)*)),
                }
            }
            fn print(&self) -> String {
                match self { $($name::$variant => $text,)* }.to_string()
            }
        }
    };
}

/// Defines a numeric setting whose valid range is more than a minimum.
macro_rules! level_setting {
    ($(#[$doc:meta])* $name:ident: $range:pat, $expected:literal) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(pub i32);

        impl Setting for $name {
            fn parse(text: &str) -> Result<Self, &'static str> {
                match text.trim().parse() {
                    Ok(level @ ($range)) => Ok($name(level)),
                    Ok(_) | Err(_) => Err($expected),
                }
            }
            fn print(&self) -> String {
                self.0.to_string()
            }
        }
    };
}

/// The reason why a setting was rejected. It never has the value, which may be a password.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SettingError {
    UnknownName,
    /// The value does not match this description, such as `at least 1`.
    Expected(String),
}

/// Rejects a number below `low`. A non-numeric value passes here and fails when it is parsed.
pub(super) fn at_least(low: i64, value: &str) -> Result<(), SettingError> {
    match value.trim().parse::<i128>() {
        Ok(number) if number < i128::from(low) => {
            Err(SettingError::Expected(format!("at least {low}")))
        }
        Ok(_) | Err(_) => Ok(()),
    }
}

/// A setting's name and value.
pub type Pair = (String, String);

pub(super) fn pair(
    text: &str,
    names: &[&str],
    set: impl FnOnce(&str, &str) -> Result<(), String>,
) -> Result<Pair, String> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE")?;
    let name = name.trim();
    let value = value.trim();
    set(name, value).map_err(|error| match (broker_settings(name), names.contains(&name)) {
        (_, true) => error,
        ([(synonym, _), ..], false) => {
            format!("this is a topic setting; for brokers, use {synonym:?}")
        }
        ([], false) => format!("unknown setting; {}", suggestion(name, names)),
    })?;
    Ok((name.to_string(), value.to_string()))
}

/// The Kafka settings that were specified but have no dedicated field, by name.
pub type ExtraSettings = BTreeMap<&'static str, Arc<str>>;

/// Validates and stores a setting that has no dedicated field.
pub(super) fn set_extra(
    others: &mut ExtraSettings,
    known: Option<&'static Known>,
    value: &str,
) -> Result<(), SettingError> {
    let known = known.ok_or(SettingError::UnknownName)?;
    known.check(value).map_err(SettingError::Expected)?;
    others.insert(known.name, known.shown(value).into());
    Ok(())
}

/// Defines a struct of settings that can be listed, set and printed by name. A number after the
/// name is the minimum value: Kafka's minimum, or 1 where a lower value would cause a busy loop.
/// With `others`, the struct also accepts the listed Kafka settings that have no field.
macro_rules! settings {
    ($(#[$meta:meta])* $name:ident $(, others: $others:ty = $known:path, $all:path)? {
        $(
            $(#[$doc:meta])*
            $field:ident: $type:ty = $default:expr, $key:literal $(, $low:literal)?;
        )*
    }) => {
        $(#[$meta])*
        #[derive(Clone, Debug, PartialEq, Eq, Hash)]
        pub struct $name {
            $($(#[$doc])* pub $field: $type,)*
            $(
                /// The Kafka settings that were specified but have no dedicated field.
                pub others: $others,
            )?
        }

        impl Default for $name {
            fn default() -> Self {
                $name { $($field: $default,)* $(others: <$others>::new(),)? }
            }
        }

        impl $name {
            /// The names of the settings that have a field.
            pub const NAMES: &'static [&'static str] = &[$($key,)*];

            /// Sets a value by name.
            ///
            /// # Errors
            /// Returns a one-line message if the name is unknown or the value is invalid.
            pub fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
                self.try_set(name, value).map_err(|error| match error {
                    $crate::config::SettingError::UnknownName => {
                        format!("unknown setting {name:?}")
                    }
                    $crate::config::SettingError::Expected(expected) => {
                        format!("{name} = {value:?}: expected {expected}")
                    }
                })
            }

            /// Sets a value like [`Self::set`], with an error that does not quote it.
            ///
            /// # Errors
            /// If the name is unknown or the value is invalid.
            #[allow(unreachable_code, reason = "unreachable when the struct has `others`")]
            pub fn try_set(
                &mut self,
                name: &str,
                value: &str,
            ) -> Result<(), $crate::config::SettingError> {
                match name {
                    $($key => {
                        $($crate::config::setting::at_least($low, value)?;)?
                        self.$field = <$type as $crate::config::Setting>::parse(value)
                            .map_err(|text| $crate::config::SettingError::Expected(text.into()))?;
                    })*
                    _ => {
                        $(return $crate::config::setting::set_extra(
                            &mut self.others, $known(name), value,
                        );)?
                        return Err($crate::config::SettingError::UnknownName);
                    }
                }
                Ok(())
            }

            /// Parses and validates `name=value`.
            ///
            /// # Errors
            /// Returns a one-line message that describes the problem and suggests a fix.
            pub fn pair(text: &str) -> Result<$crate::config::Pair, String> {
                let set = |name: &str, value: &str| Self::default().set(name, value);
                $crate::config::setting::pair(text, &Self::all_names(), set)
            }

            /// Returns the names that [`Self::set`] accepts.
            #[must_use]
            pub fn all_names() -> alloc::vec::Vec<&'static str> {
                let names = Self::NAMES.iter().copied();
                $(let names = names.chain($all().map(|known| known.name));)?
                let names: alloc::collections::BTreeSet<&'static str> =
                    $crate::collections::CollectTree::collect_tree(names);
                names.into_iter().collect()
            }

            /// Applies pairs returned by [`Self::pair`].
            ///
            /// # Errors
            /// Returns a one-line message if a pair from another source is invalid.
            pub fn set_pairs(&mut self, pairs: &[$crate::config::Pair]) -> Result<(), String> {
                pairs.iter().try_for_each(|(name, value)| self.set(name, value))
            }

            /// Returns a value by name, as text.
            #[must_use]
            pub fn get(&self, name: &str) -> Option<String> {
                match name {
                    $($key => Some(self.$field.print()),)*
                    $(_ if $known(name).is_some() => {
                        self.others.get(name).map(|value| alloc::string::String::from(&**value))
                    })?
                    _ => None,
                }
            }
        }
    };
}

/// The maximum number of names in a suggestion. A longer list would obscure the error.
const MAX_SUGGESTIONS: usize = 100;

/// Returns the known name that an unknown one is probably a misspelling of.
#[must_use]
pub fn closest_name<'a>(unknown: &str, known: &[&'a str]) -> Option<&'a str> {
    let (edits, name) = known.iter().map(|name| (distance(unknown, name), *name)).min()?;
    (edits <= 2.max(unknown.len() / 3)).then_some(name)
}

/// Suggests a fix for an unknown name: the closest known name, the names that contain it, or all
/// names.
#[must_use]
pub fn suggestion(unknown: &str, known: &[&str]) -> String {
    if let Some(name) = closest_name(unknown, known) {
        return format!("did you mean {name:?}?");
    }
    let contains = |name: &&str| unknown.len() > 2 && name.contains(unknown);
    let mut similar: Vec<&str> = known.iter().copied().filter(contains).collect();
    if similar.is_empty() {
        similar = known.to_vec();
        similar.sort_unstable();
    }
    match similar.len() {
        0 => "remove it".into(),
        1..=MAX_SUGGESTIONS => format!("one of: {}", similar.join(", ")),
        many => format!("none of the {many} known names is similar"),
    }
}

/// Returns whether a name differs from a known one by at most two characters.
#[must_use]
pub fn is_misspelled(name: &str, known: &[&str]) -> bool {
    known.iter().any(|other| distance(name, other) <= 2)
}

/// Returns the Levenshtein distance between two names.
fn distance(a: &str, b: &str) -> usize {
    let mut row: Vec<usize> = (0..=b.len()).collect();
    for (i, x) in a.bytes().enumerate() {
        let mut diagonal = row[0];
        row[0] = i + 1;
        for (j, y) in b.bytes().enumerate() {
            let cost = diagonal + usize::from(x != y);
            diagonal = row[j + 1];
            row[j + 1] = cost.min(diagonal + 1).min(row[j] + 1);
        }
    }
    row[b.len()]
}
