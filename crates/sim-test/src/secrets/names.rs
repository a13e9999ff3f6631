//! Decides from the name of an option, a variable or a field whether its value is a secret.

use seedlog_config_files::is_secret_name;

/// Names with these endings say where a secret is, or only resemble the name of one.
const PUBLIC_SUFFIXES: &str = "file path dir field stdin endpoint location oldpwd toolchain";
/// Last words of the same kind, and those of settings about secrets.
const PUBLIC_LAST_WORDS: &str = "url uri host port addr address topic table column type class \
    algorithm mechanism mode format provider source issuer audience scope prefix version enabled \
    required ttl timeout interval expiry expiration lifetime ms seconds minutes hours days count \
    size length limit rate serializer deserializer bypass compass monkey blockchain";
const PUBLIC_FIRST_WORDS: &str = "no max min num enable disable skip tokenizer";
/// The kinds of key that identify data.
const DATA_KEYS: &str = "partition partitioning routing message msg record event sort shard \
    sharding foreign idempotency dedup dedupe deduplication cache group grouping join lookup row \
    object unique business correlation aggregate ordering order customer product entity lock \
    state input output id public";
const CERTAIN_PARTS: &str = "password passwd passphrase secret token credential authorization jaas \
    apikey accesskey privatekey requirepass";
const CERTAIN_LAST_WORDS: &str = "pass pw pwd";
const PUBLIC_VALUES: &str = "true false yes no on off none null";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Sensitivity {
    Public,
    /// A name such as `username` or `STRIPE_KEY`.
    Possible,
    Certain,
}

/// Returns whether a list of words with spaces between them has a word.
pub fn is_in(list: &str, word: &str) -> bool {
    list.split(' ').any(|listed| listed == word)
}

/// Returns the words of an identifier in lower case.
fn words(name: &str) -> Vec<String> {
    let mut spaced = String::new();
    for character in name.chars() {
        if character.is_uppercase() && spaced.ends_with(char::is_lowercase) {
            spaced.push(' ');
        }
        spaced.push(if character.is_alphabetic() { character } else { ' ' });
    }
    spaced.split_whitespace().map(str::to_lowercase).collect()
}

impl Sensitivity {
    pub fn of(name: &str) -> Sensitivity {
        let words = words(name);
        let Some((last, before)) = words.split_last() else { return Sensitivity::Public };
        let letters = words.concat();
        let is_certain = is_in(CERTAIN_LAST_WORDS, last)
            || CERTAIN_PARTS.split(' ').any(|part| letters.contains(part));
        let is_data_key =
            is_in("key keys", last) && before.last().is_some_and(|kind| is_in(DATA_KEYS, kind));
        if name == "PWD"
            || is_in(PUBLIC_FIRST_WORDS, &words[0])
            || (is_in(PUBLIC_LAST_WORDS, last) && !letters.ends_with("secreturl"))
            || PUBLIC_SUFFIXES.split(' ').any(|suffix| letters.ends_with(suffix))
        {
            Sensitivity::Public
        } else if is_certain {
            Sensitivity::Certain
        } else if is_secret_name(name) && !is_data_key {
            Sensitivity::Possible
        } else {
            Sensitivity::Public
        }
    }
}

pub fn names_secret(name: &str) -> bool {
    Sensitivity::of(name) != Sensitivity::Public
}

pub fn is_public_value(value: &str) -> bool {
    value.is_empty() || is_in(PUBLIC_VALUES, &value.to_ascii_lowercase())
}
