//! SASL mechanisms, and user names and passwords in the format of Kafka's `sasl.jaas.config`:
//! `MODULE required username=".." ..;`.

use std::collections::BTreeMap;

use seedlog::access::ScramMechanism;

use crate::error::{SaslError, SettingError};

/// A supported SASL mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mechanism {
    Plain,
    Scram(ScramMechanism),
}

impl Mechanism {
    pub const ALL: [Mechanism; 3] = [
        Mechanism::Plain,
        Mechanism::Scram(ScramMechanism::Sha256),
        Mechanism::Scram(ScramMechanism::Sha512),
    ];

    pub fn name(self) -> &'static str {
        match self {
            Mechanism::Plain => "PLAIN",
            Mechanism::Scram(mechanism) => mechanism.name(),
        }
    }

    /// Returns the class name of the JAAS login module.
    pub fn module(self) -> &'static str {
        match self {
            Mechanism::Plain => "org.apache.kafka.common.security.plain.PlainLoginModule",
            Mechanism::Scram(_) => "org.apache.kafka.common.security.scram.ScramLoginModule",
        }
    }

    pub fn read(name: &str) -> Result<Mechanism, SettingError> {
        let found = Mechanism::ALL.into_iter().find(|mechanism| mechanism.name() == name.trim());
        let all = Mechanism::ALL.map(Mechanism::name).join(", ");
        found.ok_or_else(|| {
            SaslError::UnsupportedMechanism { name: name.to_string(), supported: all }.into()
        })
    }
}

/// The options of a login module.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Jaas(BTreeMap<String, String>);

/// The prefix of an option that defines a user: `user_ann="password"`.
const USER: &str = "user_";

impl Jaas {
    /// Parses the JAAS configuration of a mechanism. Errors never include option values.
    pub fn read(text: &str, mechanism: Mechanism) -> Result<Jaas, SettingError> {
        let module = mechanism.module();
        let mut tokens = Tokens(text);
        let given = tokens.next();
        let flag = tokens.next();
        let flags = ["required", "requisite", "sufficient", "optional"];
        let is_flag = |flag: String| flags.contains(&&*flag.to_lowercase());
        if given.as_deref() != Some(module) || !flag.is_some_and(is_flag) {
            return Err(SaslError::InvalidJaas { module }.into());
        }
        let mut options = BTreeMap::new();
        loop {
            match (tokens.next().as_deref(), tokens.next().as_deref()) {
                (Some(";"), None) => return Ok(Jaas(options)),
                (Some(name), Some("=")) => {
                    let value = tokens.next().filter(|value| value != ";");
                    let value = value
                        .ok_or_else(|| SaslError::EmptyJaasOption { name: name.to_string() })?;
                    options.insert(name.to_owned(), value);
                }
                _ => return Err(SaslError::UnterminatedJaas { module }.into()),
            }
        }
    }

    /// Returns the user name and password with which this process authenticates.
    pub fn login(&self) -> Option<(&str, &str)> {
        Some((self.0.get("username")?, self.0.get("password")?))
    }

    /// Returns the password of a user who connects to this listener.
    pub fn password(&self, user: &str) -> Option<&str> {
        self.0.get(&format!("{USER}{user}")).map(String::as_str)
    }

    pub fn has_users(&self) -> bool {
        self.0.keys().any(|name| name.starts_with(USER))
    }
}

/// Splits a JAAS configuration into words, punctuation and quoted strings.
struct Tokens<'a>(&'a str);

impl Iterator for Tokens<'_> {
    type Item = String;

    fn next(&mut self) -> Option<String> {
        let text = self.0.trim_start();
        let quote = text.chars().next()?;
        if !matches!(quote, '"' | '\'') {
            let sign = |letter: char| letter.is_whitespace() || "=;\"'".contains(letter);
            let end = text.find(sign).unwrap_or(text.len()).max(quote.len_utf8());
            let (word, rest) = text.split_at(end);
            self.0 = rest;
            return Some(word.to_owned());
        }
        let mut word = String::new();
        let mut letters = text[1..].char_indices();
        while let Some((at, letter)) = letters.next() {
            match letter {
                '\\' => word.extend(letters.next().map(|(_, letter)| letter)),
                _ if letter == quote => {
                    self.0 = &text[1 + at + 1..];
                    return Some(word);
                }
                _ => word.push(letter),
            }
        }
        // An unterminated quote ends the input.
        self.0 = "";
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule";

    #[test]
    fn names_and_passwords_parse_as_in_kafka() {
        let text = format!(
            "{PLAIN} required\n  username=\"broker\" password='a \"b\"'\n user_ann = \"x\\\"=;\";"
        );
        let read = Jaas::read(&text, Mechanism::Plain).unwrap_or_else(|reason| panic!("{reason}"));
        assert_eq!(read.login(), Some(("broker", "a \"b\"")));
        assert_eq!((read.password("ann"), read.password("broker")), (Some("x\"=;"), None));
    }

    #[test]
    fn errors_do_not_contain_passwords() {
        for rest in [
            "",
            " required",
            " required password=\"secret\"",
            " required password=\"secret;",
            " required password=;",
            " password=\"secret\";",
            " required \"secret\";",
        ] {
            let error = Jaas::read(&format!("{PLAIN}{rest}"), Mechanism::Plain);
            let error = error.err().expect("the input is invalid");
            assert!(!error.to_string().contains("secret"), "{error}");
        }
        let other = Jaas::read("a.ScramLoginModule required;", Mechanism::Plain);
        assert!(
            other
                .err()
                .expect("the module belongs to another mechanism")
                .to_string()
                .contains(PLAIN)
        );
    }
}
