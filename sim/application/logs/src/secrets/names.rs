//! Decides from the name of an option, a variable or a field whether its value is a secret.

use seedlog_config_files::is_secret_name;

use crate::text::{contains_any, is_listed, split_name};

/// Names with these endings say where a secret is, or only resemble the name of one.
const PUBLIC_SUFFIXES: &str = "file path dir field stdin endpoint location oldpwd toolchain";
/// The last words of settings about secrets.
const PUBLIC_LAST_WORDS: &str = "type algorithm mechanism enabled required ttl timeout interval \
    expiry expiration lifetime seconds minutes hours days count size length limit serializer \
    deserializer host hostname port rounds iterations attempts issuer audience mode queue table";
/// The last two words of other names that only resemble the name of a secret.
const PUBLIC_LAST_PAIRS: &str = "token-url token-uri authorization-url authorization-uri \
    max-tokens min-tokens num-tokens max-keys no-auth skip-auth enable-auth disable-auth ttl-ms \
    timeout-ms interval-ms partition-key partitioning-key sort-key shard-key sharding-key \
    foreign-key idempotency-key dedup-key deduplication-key";
/// The kinds of key that identify data, unless the name has more words.
const DATA_KEYS: &str = "routing message msg record cache group grouping join lookup row unique \
    correlation aggregate ordering order entity";
/// A word of this length with letters and digits looks like a generated key.
const MIN_GENERATED_KEY: usize = 12;
const CERTAIN_PARTS: &str = "password passwd passphrase secret token credential authorization jaas \
    apikey accesskey privatekey requirepass";
const CERTAIN_LAST_WORDS: &str = "pass pat pw pwd salt";
const PUBLIC_VALUES: &str = "true false yes no on off none null";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Sensitivity {
    Public,
    /// A name such as `username` or `STRIPE_KEY`.
    Possible,
    Certain,
}

/// Returns the words of an identifier in lower case.
pub fn words(name: &str) -> Vec<String> {
    split_name(name, |character| !character.is_alphabetic())
}

impl Sensitivity {
    pub fn of(name: &str) -> Sensitivity {
        let words = words(name);
        let Some((last, before)) = words.split_last() else { return Sensitivity::Public };
        let letters = words.concat();
        let is_certain =
            is_listed(CERTAIN_LAST_WORDS, last) || contains_any(&letters, CERTAIN_PARTS);
        let is_data_key = last == "key" && matches!(before, [kind] if is_listed(DATA_KEYS, kind));
        let last_pair = words[words.len().saturating_sub(2)..].join("-");
        // As in KAFKA_TOPIC_PASSWORD_RESET, but not in KAFKA_TOPIC_PASSWORD.
        let is_topic = before.iter().any(|word| word == "topic")
            && Sensitivity::of(last) == Sensitivity::Public
            && !letters.contains("jaas");
        let names_topic = is_topic
            || ((last == "topic" || words[0] == "topic")
                && !is_listed("password secret key token", last));
        // These describe a secret, such as its file or its lifetime, and are none themselves.
        let has_public_ending =
            is_listed(PUBLIC_LAST_WORDS, last) || is_listed(PUBLIC_LAST_PAIRS, &last_pair);
        let is_switch = name.starts_with("--no-");
        if is_location(name) || names_topic || has_public_ending || is_switch {
            Sensitivity::Public
        } else if is_certain {
            Sensitivity::Certain
        } else if is_secret_name(name) && !is_data_key {
            Sensitivity::Possible
        } else {
            Sensitivity::Public
        }
    }

    /// Lets the value decide if the name suggests no secret, but does not rule one out.
    pub fn of_setting(name: &str, value: &str) -> Sensitivity {
        let is_key = is_secret_name(name) && !is_location(name) && looks_generated(value);
        let is_webhook = names_webhook(name) && remote_path(value).is_some();
        let of_value =
            if is_key || is_webhook { Sensitivity::Possible } else { Sensitivity::Public };
        Sensitivity::of(name).max(of_value)
    }
}

fn is_location(name: &str) -> bool {
    let lower = name.to_ascii_lowercase();
    name == "PWD" || PUBLIC_SUFFIXES.split(' ').any(|suffix| lower.ends_with(suffix))
}

fn looks_generated(value: &str) -> bool {
    value.split(['/', ':', '.', ' ']).any(|word| {
        word.len() >= MIN_GENERATED_KEY
            && word.contains(char::is_numeric)
            && word.contains(char::is_alphabetic)
    })
}

pub fn names_webhook(text: &str) -> bool {
    words(text).iter().any(|word| is_listed("hook hooks webhook webhooks", word))
}

/// Returns what follows the host of an HTTP URL, unless the server is a local one.
pub fn remote_path(url: &str) -> Option<&str> {
    let (host, path) =
        url.strip_prefix("https://").or(url.strip_prefix("http://"))?.split_once('/')?;
    (host.contains('.') && !host.starts_with("127.") && !path.is_empty()).then_some(path)
}

pub fn names_secret(name: &str) -> bool {
    Sensitivity::of(name) != Sensitivity::Public
}

pub fn names_certain_secret(name: &str) -> bool {
    Sensitivity::of(name) == Sensitivity::Certain
}

pub fn is_public_value(value: &str) -> bool {
    value.is_empty() || is_listed(PUBLIC_VALUES, &value.to_ascii_lowercase())
}
