//! The tokens that identify inputs, and the search for them in any output.

use std::collections::{BTreeMap, BTreeSet};

use base64::prelude::{BASE64_STANDARD_NO_PAD, Engine as _};

/// A token has nine digits, and begins with these. As a number, it fits in 32 bits.
const PREFIX: &[u8] = b"73";
const FIRST_TOKEN: usize = 731_900_001;
const TOKEN_LENGTH: usize = 9;
/// The number of an entity is this plus the number of its first input.
const FIRST_ENTITY: usize = 641_900_001;
pub const MAX_TOKENS: usize = 130_000;
/// The number of tokens that begin with 7319, on which a user's scripts and data may rely.
pub const COMMON_PREFIX_TOKENS: usize = 99_999;
/// A UUID of version 4 without its token. It ends with a letter, so the token is a whole number.
const UUID_PREFIX: &str = "5eed1060-0000-4000-8000-abc";

/// Returns the token of the input with this number.
pub const fn token_number(number: usize) -> usize {
    FIRST_TOKEN + number
}

pub fn token(number: usize) -> String {
    token_number(number).to_string()
}

pub fn uuid(number: usize) -> String {
    format!("{UUID_PREFIX}{}", token_number(number))
}

/// Returns `{entity}` for the entity that begins with an input.
pub const fn entity_number(first_input: usize) -> usize {
    FIRST_ENTITY + first_input
}

pub fn entity_uuid(first_input: usize) -> String {
    format!("{UUID_PREFIX}{}", entity_number(first_input))
}

/// The user's data has a number that is also a token.
#[derive(Debug, thiserror::Error)]
#[error(
    "the number {} is also the token of an input; change it, or replace it with {{token}}",
    token(*.number)
)]
pub struct TokenCollision {
    number: usize,
}

/// The digits around a token that is only a part of a longer number in the user's data.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct FalseMatch {
    before: Vec<u8>,
    after: Vec<u8>,
}

impl FalseMatch {
    /// The most digits that are compared on each side.
    const MAX_DIGITS: usize = 20;

    fn around(bytes: &[u8], at: usize) -> FalseMatch {
        let is_digit = |byte: &&u8| byte.is_ascii_digit();
        let before = bytes[..at].iter().rev().take(Self::MAX_DIGITS).take_while(is_digit).count();
        let after = bytes[at + TOKEN_LENGTH..].iter().take(Self::MAX_DIGITS).take_while(is_digit);
        FalseMatch { before: bytes[at - before..at].to_vec(), after: after.copied().collect() }
    }

    fn is_empty(&self) -> bool {
        self.before.is_empty() && self.after.is_empty()
    }
}

/// Nine digits that have the form of a token.
struct Match {
    at: usize,
    number: usize,
}

fn find_matches(bytes: &[u8], limit: usize) -> impl Iterator<Item = Match> {
    bytes.windows(TOKEN_LENGTH).enumerate().filter_map(move |(at, window)| {
        if window[0] != PREFIX[0] || window[1] != PREFIX[1] {
            return None;
        }
        let number =
            str::from_utf8(window).ok()?.parse::<usize>().ok()?.checked_sub(FIRST_TOKEN)?;
        (number < limit).then_some(Match { at, number })
    })
}

pub fn may_have_token(text: &str) -> bool {
    find_matches(text.as_bytes(), MAX_TOKENS).next().is_some()
}

/// Returns whether bytes are UTF-8 without control characters other than the allowed ones.
fn is_text(bytes: &[u8], allowed: &[u8]) -> bool {
    bytes.iter().all(|byte| !byte.is_ascii_control() || allowed.contains(byte))
        && str::from_utf8(bytes).is_ok()
}

/// Returns whether a key, a value or a header is text.
pub fn is_text_field(field: &[u8]) -> bool {
    // In Protobuf, a line feed is the tag of field 1, and a tab is the length of a token.
    let is_document = matches!(field.first(), Some(b'{' | b'[' | b'<'));
    is_text(field.trim_ascii_end(), if is_document { b"\t\r\n" } else { b"" })
}

#[derive(Clone, Debug, Default)]
pub struct Finder {
    /// The number of tokens.
    pub capacity: usize,
    /// Whether a write without a token belongs to the first input of the entity that it names.
    pub has_entities: bool,
    /// Whether a template puts a digit next to its token, as `{token}{index}` does.
    has_joined_tokens: bool,
    false_matches: BTreeMap<usize, BTreeSet<FalseMatch>>,
}

impl Finder {
    pub fn new(capacity: usize) -> Finder {
        Finder { capacity, ..Finder::default() }
    }

    /// Records the numbers that contain a token in the parts of the user's data between its tokens.
    pub fn scan(&mut self, parts: &[Vec<u8>]) -> Result<(), TokenCollision> {
        self.has_joined_tokens |= parts
            .windows(2)
            .any(|pair| pair[0].last().into_iter().chain(pair[1].first()).any(u8::is_ascii_digit));
        for part in parts {
            for Match { at, number } in find_matches(part, self.capacity) {
                let false_match = FalseMatch::around(part, at);
                if false_match.is_empty() && number >= COMMON_PREFIX_TOKENS {
                    self.capacity = self.capacity.min(number);
                } else if false_match.is_empty() {
                    return Err(TokenCollision { number });
                }
                self.false_matches.entry(number).or_default().insert(false_match);
            }
        }
        Ok(())
    }

    /// Returns the number of each token in the output of a command, once for each occurrence.
    pub fn in_line(&self, bytes: &[u8]) -> impl Iterator<Item = usize> {
        self.find(bytes, is_text(bytes, b"\t\r\n"))
    }

    /// Returns the tokens that a key, a value or a header has as text.
    pub fn in_field(&self, field: &[u8]) -> impl Iterator<Item = usize> {
        self.find(field, is_text_field(field))
    }

    /// Returns the distinct tokens in the values of a row or a request, in order.
    pub fn in_values<'a>(&self, values: impl IntoIterator<Item = &'a Vec<u8>>) -> Vec<usize> {
        let mut found = BTreeSet::new();
        let mut entities = BTreeSet::new();
        for value in values {
            entities.extend(self.entities(value));
            found.extend(self.in_field(value));
            if !is_text_field(value) {
                found.extend(self.in_binary(value));
            }
        }
        Vec::from_iter(if found.is_empty() { entities } else { found })
    }

    /// Returns the first input of each entity whose number a field has.
    pub fn entities(&self, field: &[u8]) -> Vec<usize> {
        if !self.has_entities {
            return Vec::new();
        }
        let words =
            field.split(|byte| !byte.is_ascii_digit()).filter(|word| word.len() == TOKEN_LENGTH);
        let mut numbers: Vec<u64> =
            words.filter_map(|word| str::from_utf8(word).ok()?.parse().ok()).collect();
        // The first byte of such a number is printable, and so all four can be.
        if field.len() == 4 || !is_text_field(field) {
            numbers.extend(binary_numbers(field));
        }
        self.inputs_among(numbers, FIRST_ENTITY)
    }

    fn inputs_among(&self, numbers: Vec<u64>, first: usize) -> Vec<usize> {
        let input = |number| usize::try_from(number).ok()?.checked_sub(first);
        numbers.into_iter().filter_map(input).filter(|input| *input < self.capacity).collect()
    }

    /// Returns the tokens in the Base64 parts of a text. JSON libraries write bytes that way.
    pub fn in_base64(&self, field: &[u8]) -> Vec<usize> {
        let parts = field.split(|byte| !byte.is_ascii_alphanumeric() && !b"+/".contains(byte));
        let parts = parts.filter(|part| part.len() > TOKEN_LENGTH);
        let decoded = parts.filter_map(|part| BASE64_STANDARD_NO_PAD.decode(part).ok());
        decoded.flat_map(|bytes| Vec::from_iter(self.in_field(&bytes))).collect()
    }

    /// Returns the tokens that binary data has as integers or as UUIDs of 16 bytes.
    pub fn in_binary(&self, field: &[u8]) -> Vec<usize> {
        self.inputs_among(binary_numbers(field), FIRST_TOKEN)
    }

    /// Finds tokens. In text, a token is a whole number. In binary data, a tag or a length next to
    /// it can be a digit, so only the longer numbers of the user's own data are ignored.
    fn find(&self, bytes: &[u8], is_text: bool) -> impl Iterator<Item = usize> {
        find_matches(bytes, self.capacity).filter_map(move |Match { at, number }| {
            let found = FalseMatch::around(bytes, at);
            if is_text && !self.has_joined_tokens {
                return found.is_empty().then_some(number);
            }
            let mut known = self.false_matches.get(&number).into_iter().flatten();
            let is_known = known.any(|digits| {
                found.before.ends_with(&digits.before) && found.after.starts_with(&digits.after)
            });
            (!is_known).then_some(number)
        })
    }
}

fn binary_numbers(field: &[u8]) -> Vec<u64> {
    // Four bytes match by chance too often to search for them.
    let mut numbers = Vec::from_iter(field.try_into().map(u32::from_be_bytes).map(u64::from));
    for bytes in field.array_windows::<8>() {
        let number = u64::from_be_bytes(*bytes);
        numbers.extend([number, number.swap_bytes()]);
        if number >> 36 == 0x800_0abc {
            numbers.extend(format!("{:x}", number & 0xf_ffff_ffff).parse::<u64>());
        }
    }
    for bytes in field.array_windows::<5>() {
        if bytes.iter().position(|byte| byte & 0x80 == 0) == Some(4) {
            let varint = bytes.iter().rfold(0, |sum, byte| sum << 7 | u64::from(byte & 0x7f));
            numbers.push(varint);
            // Avro doubles a positive number.
            if varint.is_multiple_of(2) {
                numbers.push(varint / 2);
            }
        }
    }
    numbers
}
