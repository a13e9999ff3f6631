//! Shortens a long line of a log, and keeps its error, its tokens and its frames.

use std::collections::BTreeSet;

use seedlog_judge::tokens::may_have_token;
use serde_json::Value;

use super::{ESCAPE, MAX_LINE, plain};
use crate::logged_error::frames::{self, TRACEBACK};
use crate::logged_error::json::{self, Object, Traces};
use crate::logged_error::{Level, has_log_level, may_report_error};
use crate::secrets::Secrets;

const MAX_TOKENS: usize = 50;
/// A token may be a part of a longer number, such as the end of a UUID.
const MAX_DIGITS: usize = 20;
/// The bytes of a member that a shortened JSON line keeps besides its message.
const MAX_MEMBER: usize = 120;
/// The number of further texts whose starts it keeps, and the bytes of each.
const MAX_EXCERPTS: usize = 4;
const EXCERPT_BYTES: usize = 300;
/// The most bytes before the JSON of a line.
const MAX_PREFIX: usize = 200;
/// What precedes the reason in the middle of a line.
const REASON_MARKS: [&str; 6] =
    [" error=", " err=", " exception=", " cause=", " reason=", "Caused by"];

/// Returns the lines that replace a long one if it reports an error. They have no secrets.
pub fn evidence(line: &str, secrets: &Secrets) -> Option<Vec<String>> {
    let without_colors = line.contains(ESCAPE).then(|| plain(line));
    let line = without_colors.as_deref().unwrap_or(line);
    // A progress display overwrites itself, and an error may follow it on the same line.
    let line = line.trim_end().rsplit('\r').next().unwrap_or(line);
    let Some(object) = json_in(line) else { return of_text(line, secrets) };
    let level = json::level(&object);
    if level == Some(Level::Info) {
        return None;
    }
    // A cut could leave a part of a secret.
    let hidden = secrets.redact(Value::Object(object));
    let object = hidden.as_object()?;
    let text = json::text(object);
    if level.is_none() && !may_report_error(&text) {
        return None;
    }
    let mut short = short_members(object);
    short.extend(level.map(|level| ("level".into(), level.name().into())));
    short.insert("message".into(), both_ends(&text).into());
    let excerpts = missing_texts(object, &short);
    if !excerpts.is_empty() {
        short.insert("excerpts".into(), excerpts.into());
    }
    let tokens = missing_tokens(line, &Value::from(short.clone()).to_string(), secrets);
    short.extend(tokens.map(|tokens| ("tokens".into(), tokens.into())));
    let mut lines = vec![Value::from(short).to_string()];
    lines.extend(trace_of(object));
    Some(lines)
}

/// Finds the object after a prefix without an error, such as a time, or inside another object.
fn json_in(line: &str) -> Option<Object> {
    let (prefix, text) = line.split_at(line.find("{\"").filter(|at| *at <= MAX_PREFIX)?);
    let has_own_level = !prefix.is_empty() && (has_log_level(prefix) || may_report_error(prefix));
    let object = json::parse(text).filter(|_| !has_own_level)?;
    let texts =
        object.values().filter_map(Value::as_str).filter(|_| json::level(&object).is_none());
    let inner = texts.filter_map(json::parse).find(|inner| json::level(inner).is_some());
    Some(inner.unwrap_or(object))
}

fn short_members(object: &Object) -> Object {
    let mut members = Object::new();
    let mut total = 0;
    for (name, value) in object.iter().filter(|(name, _)| !name.eq_ignore_ascii_case("message")) {
        let length = name.len() + value.to_string().len();
        // The place of the logging statement must not precede the frames of the exception.
        let is_place = json::is_frame_member(name, value);
        if length <= MAX_MEMBER && total + length <= MAX_LINE / 2 && !is_place {
            members.insert(name.clone(), value.clone());
            total += length;
        }
    }
    members
}

/// Returns the start of each text that the short form lacks. Any member may have the reason.
fn missing_texts(object: &Object, short: &Object) -> Vec<String> {
    let kept = Traces::of(short).strings;
    let starts = Traces::of(object).strings.into_iter().map(|text| {
        match text.split_at(text.floor_char_boundary(EXCERPT_BYTES)) {
            (whole, "") => whole,
            // A part of a number could look like a token.
            (start, _) => start.trim_end_matches(|last: char| last.is_ascii_digit()),
        }
    });
    starts
        .filter(|start| start.contains(' ') && !kept.iter().any(|text| text.contains(*start)))
        // A frame here would precede those of the exception.
        .filter(|start| !frames::is_in_trace(start))
        .take(MAX_EXCERPTS)
        .map(String::from)
        .collect()
}

/// Returns the frames in a JSON line as indented lines.
fn trace_of(object: &Object) -> Vec<String> {
    let Traces { mut strings, frames: mut structured } = Traces::of(object);
    // Any further frame would look like the innermost one of the traceback.
    if strings.iter().any(|text| text.contains(TRACEBACK)) {
        strings.retain(|text| text.contains(TRACEBACK) || text.contains("File \""));
        structured.clear();
    }
    let lines = strings.iter().flat_map(|text| text.lines());
    let lines = lines.chain(structured.iter().map(String::as_str)).map(str::trim);
    let mut lines =
        Vec::from_iter(lines.filter(|line| line.len() < MAX_LINE && frames::is_in_trace(line)));
    frames::shorten_trace(&mut lines, |line| line);
    lines.into_iter().map(|line| format!(" {}", plain(line))).collect()
}

fn of_text(line: &str, secrets: &Secrets) -> Option<Vec<String>> {
    if !may_report_error(&plain(&both_ends(line))) {
        return None;
    }
    let text = secrets.redact(plain(line));
    // Formats such as logfmt escape the line breaks of a stack trace.
    let unescaped = text.contains("\\n").then(|| frames::unescaped(&text));
    let trace = unescaped.filter(|trace| trace.lines().skip(1).any(frames::is_in_trace));
    let mut lines = Vec::from_iter(trace.as_ref().unwrap_or(&text).lines().map(both_ends));
    frames::shorten_trace(&mut lines, String::as_str);
    let first = lines.first_mut()?;
    first.extend(missing_tokens(line, first, secrets).map(|tokens| format!(" (tokens: {tokens})")));
    Some(lines)
}

/// Removes the middle of a long text. A chain of errors ends with its cause.
fn both_ends(text: &str) -> String {
    if text.len() <= MAX_LINE {
        return text.into();
    }
    let start = &text[..text.floor_char_boundary(MAX_LINE * 2 / 3)];
    let end = &text[text.floor_char_boundary(text.len() - MAX_LINE / 3)..];
    let middle = &text[start.len()..text.len() - end.len()];
    let Some(at) = REASON_MARKS.iter().find_map(|mark| middle.find(mark)) else {
        return format!("{} ... {end}", cut(start, start.len()));
    };
    let reason = cut(&text[start.len() + at..], MAX_LINE / 3).trim_start();
    format!("{} ... {reason} ... {end}", cut(start, MAX_LINE / 8))
}

/// A part of a line number would give a wrong place.
fn cut(text: &str, bytes: usize) -> &str {
    text[..text.floor_char_boundary(bytes)].trim_end_matches(|last: char| last.is_ascii_digit())
}

/// Lists the tokens that a line has, and its short form lacks.
fn missing_tokens(line: &str, short: &str, secrets: &Secrets) -> Option<String> {
    let line = secrets.redact(line.to_owned());
    let numbers = line.split(|character: char| !character.is_ascii_digit());
    let tokens = numbers.filter(|number| {
        (1..=MAX_DIGITS).contains(&number.len())
            && may_have_token(number)
            && !short.contains(number)
    });
    let tokens = Vec::from_iter(BTreeSet::from_iter(tokens).into_iter().take(MAX_TOKENS));
    (!tokens.is_empty()).then(|| tokens.join(" "))
}
