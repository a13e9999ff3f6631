//! Groups keys by replacing their IDs, so that `order:17:lines` belongs to `order:*:lines`.
//!
//! A pattern depends only on its key, and is therefore the same in all trials.

/// The start of a string in Java's serialization, which two bytes with its length follow.
const JAVA_STRING: &[u8] = b"\xac\xed\x00\x05t";
const WORD_SEPARATORS: [char; 7] = ['-', '_', '.', '/', '#', '|', '='];
/// A shorter word without digits is taken for a name.
const MIN_RANDOM_LENGTH: usize = 8;
const MAX_NAME_LENGTH: usize = 64;

/// Returns a string without the header that Spring's default serializer adds.
pub fn plain(bytes: &[u8]) -> &[u8] {
    bytes.strip_prefix(JAVA_STRING).and_then(|rest| rest.get(2..)).unwrap_or(bytes)
}

/// Returns whether a word has a digit, and is no abbreviation such as `v2` or `b2b`.
fn is_numbered(word: &str) -> bool {
    word.contains(|letter: char| letter.is_ascii_digit())
        && !matches!(word, "v1" | "v2" | "v3" | "b2b" | "b2c" | "p2p" | "oauth2" | "i18n" | "k8s")
}

/// Returns whether a text without digits looks like a hash or a random ID in Base64.
fn is_random(text: &str) -> bool {
    let capitals = text.bytes().filter(u8::is_ascii_uppercase).count();
    let has_mixed_case = 4 * capitals > text.len() && text.contains(char::is_lowercase);
    text.len() >= MIN_RANDOM_LENGTH
        && (has_mixed_case || text.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

/// Returns whether a text seems to come from the source of the application, and not from its data.
pub fn is_name(text: &str) -> bool {
    text.len() <= MAX_NAME_LENGTH
        && text.bytes().all(|byte| byte.is_ascii_graphic() && !b"@\"'\\".contains(&byte))
        && !text.split(WORD_SEPARATORS).any(is_numbered)
        && !is_random(text)
}

/// Returns whether a word next to an ID is no part of it, as the groups of a UUID are.
fn is_label(word: &str) -> bool {
    let is_hexadecimal = word.len() == 4 && word.bytes().all(|byte| byte.is_ascii_hexdigit());
    is_name(word) && !word.is_empty() && !is_hexadecimal
}

/// Replaces the ID in a segment such as `order-17-lock`.
fn segment_pattern(segment: &str, is_first: bool) -> String {
    if is_name(segment) {
        return segment.into();
    }
    let mut id = segment;
    while let Some((_, rest)) = id.split_once(WORD_SEPARATORS).filter(|(word, _)| is_label(word)) {
        id = rest;
    }
    let prefix = &segment[..segment.len() - id.len()];
    while let Some((rest, _)) = id.rsplit_once(WORD_SEPARATORS).filter(|(_, word)| is_label(word)) {
        id = rest;
    }
    // Base64 has separators too, so the words around it may be random.
    let may_be_base64 =
        is_random(segment) || (id.contains(char::is_uppercase) && id.contains(char::is_lowercase));
    if segment.contains('@') || (may_be_base64 && !is_first) {
        "*".into()
    } else if may_be_base64 {
        let label = prefix.split_inclusive(WORD_SEPARATORS).next().unwrap_or_default();
        format!("{label}*")
    } else {
        format!("{prefix}*{}", &segment[prefix.len() + id.len()..])
    }
}

pub fn of_key(database: u32, key: &[u8]) -> String {
    let key = String::from_utf8_lossy(plain(key));
    let segments = key.split(':').enumerate();
    let patterns = segments.map(|(index, segment)| segment_pattern(segment, index == 0));
    let pattern = Vec::from_iter(patterns).join(":");
    if database == 0 { pattern } else { format!("db{database}/{pattern}") }
}

pub fn of_channel(channel: &[u8]) -> String {
    format!("channel/{}", of_key(0, channel))
}

/// Returns a pattern such as `archive/year=*/part-*.jsonl` for an object.
pub fn of_object(bucket: &str, key: &str) -> String {
    let patterns = key.split('/').map(|segment| segment_pattern(segment, false));
    format!("{bucket}/{}", Vec::from_iter(patterns).join("/"))
}
