//! Puts the token in place of the IDs that a record has carried to an output.

use std::ops::Range;

use seedlog_schemas::IdKind;

use super::decoding::{Content, as_text};
use crate::input::record::{self, Scalar};
use crate::text::distinct;

const TOKEN_LENGTH: usize = 9;
const UUID: &str = "{uuid}";
/// The most forms of one record with an ID of an output, and the most others.
const MAX_FORMS: usize = 3;
/// A shorter ID is replaced only where it is the whole value.
const MIN_EMBEDDED_LENGTH: usize = 4;
/// A placeholder has a limited length.
const MAX_HEX_BYTES: usize = 200;

/// An ID, and the text with a token that replaces it.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Replacement {
    old: String,
    new: String,
}

/// The value of a record with a token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tokenized {
    pub template: String,
    /// Whether one of the replaced values was in an output.
    pub reaches_output: bool,
    replacements: Vec<Replacement>,
}

fn whole_words<'a>(text: &'a str, word: &'a str) -> impl Iterator<Item = Range<usize>> {
    let is_part = |next: char| next.is_ascii_alphanumeric();
    text.match_indices(word).map(|(at, _)| at..at + word.len()).filter(move |place| {
        let is_inside =
            text[..place.start].ends_with(is_part) || text[place.end..].starts_with(is_part);
        // In binary data, a length before a long text may look like a letter.
        !word.is_empty() && (!is_inside || word.len() > TOKEN_LENGTH)
    })
}

pub fn has_whole_word(text: &str, word: &str) -> bool {
    whole_words(text, word).next().is_some()
}

/// Returns the template of some bytes.
fn literal(bytes: &[u8]) -> String {
    let hex = |chunk: &[u8]| {
        format!("{{hex:{}}}", String::from_iter(chunk.iter().map(|byte| format!("{byte:02x}"))))
    };
    as_text(bytes).map_or_else(|| bytes.chunks(MAX_HEX_BYTES).map(hex).collect(), str::to_owned)
}

impl Replacement {
    fn apply(&self, text: &str) -> Option<String> {
        let place = whole_words(text, &self.old).next()?;
        Some([&text[..place.start], &self.new, &text[place.end..]].concat())
    }
}

impl Tokenized {
    pub fn has_id_in(&self, text: &str) -> bool {
        self.replacements.iter().any(|id| has_whole_word(text, &id.old))
    }

    /// Replaces its IDs in the text of a key, a header or a field.
    fn in_text(&self, text: &str) -> Option<String> {
        let mut ids = self.replacements.iter();
        ids.find_map(|id| {
            id.apply(text).filter(|_| id.old == text || id.old.len() >= MIN_EMBEDDED_LENGTH)
        })
    }

    /// A short ID may equal an amount, so its field must be an ID too.
    fn in_field(&self, field: &Scalar<'_>) -> Option<String> {
        let may_be_id = IdKind::of(field.name).is_some()
            || (field.is_string && field.text.len() >= MIN_EMBEDDED_LENGTH);
        self.in_text(field.text).filter(|_| may_be_id)
    }

    /// Replaces its IDs in other JSON.
    pub fn with_same_ids(&self, json: &str) -> String {
        record::replace(json, |field| self.in_field(field))
    }

    /// Equal keys would all go to one partition, so the key gets a token in any case.
    pub fn key(&self, key: &[u8]) -> String {
        match (as_text(key), key.len()) {
            (Some(text), _) => {
                self.in_text(text).unwrap_or_else(|| record::key_templates(text).remove(0))
            }
            (None, 4) => "{token:int32}".into(),
            (None, 8) => "{token:int64}".into(),
            (None, 16) => "{uuid:bytes}".into(),
            (None, _) => literal(key),
        }
    }

    /// An application may skip a record whose header has a known ID.
    pub fn header(&self, name: &str, value: &[u8]) -> String {
        let with_token = as_text(value).and_then(|text| {
            let scalar = Scalar::of_text(name, text);
            let is_id = IdKind::of(name).is_some_and(|kind| kind != IdKind::Shared);
            let may_be_id = is_id || text.len() >= MIN_EMBEDDED_LENGTH;
            let same = self.in_text(text).filter(|_| may_be_id);
            same.or_else(|| scalar.with_token().filter(|_| is_id))
        });
        format!("{name}={}", with_token.unwrap_or_else(|| literal(value)))
    }
}

/// Returns the ways in which a field can get the token, such as in one segment of a path.
fn replacements_in(scalar: &Scalar<'_>) -> Vec<Replacement> {
    let replacement = |old: &str, new| Replacement { old: old.into(), new };
    if scalar.text.contains('\\') || scalar.text.is_empty() {
        return Vec::new();
    } else if !scalar.text.starts_with('/') {
        return Vec::from_iter(scalar.with_token().map(|new| replacement(scalar.text, new)));
    }
    let segments = scalar.text.split('/').filter(|segment| segment.contains(char::is_numeric));
    let segments =
        segments.filter_map(|old| Some(replacement(old, Scalar::of_text("", old).with_token()?)));
    segments.chain([replacement(scalar.text, format!("{}{{token}}", scalar.text))]).collect()
}

/// The record's own IDs always get the token, because an application may skip a repeated one.
fn json_forms(json: &str, is_in_output: &dyn Fn(&str) -> bool) -> Vec<Tokenized> {
    let mut scalars = record::scalars(json);
    scalars.sort_by_key(|field| match IdKind::of(field.name) {
        Some(IdKind::Record) => 0,
        // It refers to something that exists already, such as a customer.
        Some(IdKind::Shared) => 3,
        Some(_) => 1,
        None if field.is_string => 2,
        None => 4,
    });
    let all = scalars.iter().flat_map(|it| replacements_in(it).into_iter().map(move |id| (it, id)));
    let all = Vec::from_iter(all);
    let form = |chosen: &[&(&Scalar<'_>, Replacement)]| {
        let reaches_output = chosen.iter().any(|(_, id)| is_in_output(&id.old));
        let mut form = Tokenized { template: json.into(), reaches_output, replacements: vec![] };
        form.replacements = distinct(chosen.iter().map(|(_, id)| id.clone()));
        form.template = record::replace(json, |scalar| {
            let own = chosen.iter().find(|(field, _)| field.bytes == scalar.bytes);
            own.and_then(|(_, id)| id.apply(scalar.text)).or_else(|| form.in_field(scalar))
        });
        form
    };
    let own = Vec::from_iter(all.iter().filter(|(field, _)| field.is_own_id()));
    // An ID such as `shipmentId` may also refer to a row, and must then keep its value.
    let of_record = own.iter().copied().filter(|it| IdKind::of(it.0.name) == Some(IdKind::Record));
    let mut forms = vec![form(&own), form(&Vec::from_iter(of_record))];
    let (carried, others): (Vec<_>, Vec<_>) = all.iter().partition(|(_, id)| is_in_output(&id.old));
    for further in carried.iter().take(MAX_FORMS).chain(others.iter().take(MAX_FORMS)) {
        forms.push(form(&[&own[..], &[further]].concat()));
    }
    forms.retain(|form| record::has_token(&form.template));
    forms
}

/// Replaces one word of a value that has no fields. In binary data, its length must stay the same.
fn word_forms(bytes: &[u8], is_in_output: &dyn Fn(&str) -> bool) -> Vec<Tokenized> {
    let is_text = as_text(bytes).is_some();
    let mut start = 0;
    let words = bytes.split(|byte| !byte.is_ascii_alphanumeric() && !b"-_".contains(byte));
    let forms = words.filter_map(|word| {
        let end = start + word.len();
        start = end + 1;
        let word = str::from_utf8(word).ok()?;
        let uuid = word.get(word.len().saturating_sub(36)..).filter(|end| record::is_uuid(end));
        let (old, new) = match uuid {
            Some(uuid) => (uuid, UUID.into()),
            None if is_text && !word.is_empty() => (word, Scalar::of_text("", word).with_token()?),
            // The first byte may be a length.
            None => (word.get(word.len().checked_sub(TOKEN_LENGTH + 1)? + 1..)?, "{token}".into()),
        };
        Some(Tokenized {
            template: [literal(&bytes[..end - old.len()]), new.clone(), literal(&bytes[end..])]
                .concat(),
            reaches_output: is_in_output(old) || is_in_output(word),
            replacements: vec![Replacement { old: old.into(), new }],
        })
    });
    let mut forms = Vec::from_iter(forms);
    let has_digit = |form: &Tokenized| form.replacements[0].old.contains(char::is_numeric);
    forms.sort_by_key(|form| (!form.reaches_output, !has_digit(form)));
    forms.truncate(2 * MAX_FORMS);
    forms
}

/// Returns the value with the token in different places, the likeliest first.
pub fn forms(content: &Content, is_in_output: &dyn Fn(&str) -> bool) -> Vec<Tokenized> {
    let mut forms = match content {
        Content::Json(json) => json_forms(json, is_in_output),
        Content::Text(text) => word_forms(text.as_bytes(), is_in_output),
        Content::Binary(bytes) => word_forms(bytes, is_in_output),
    };
    forms.sort_by_key(|form| !form.reaches_output);
    distinct(forms)
}
