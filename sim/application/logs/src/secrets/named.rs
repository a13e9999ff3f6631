//! Finds the value after the name of a secret in a program's output.
//!
//! Unlike a configuration file, output has sentences such as `cannot refresh token: connection
//! refused`, from which the test learns causes. So the less the syntax looks like an assignment,
//! the more the value must look like a secret.

use super::detector::is_generated;
use super::names::{Sensitivity, is_public_value, words};
use super::text::{is_in_name, line_values, range_in, until};
use super::{HIDDEN, MIN_LENGTH, MIN_LENGTH_IN_WORD, REPORT_WORDS, is_dummy};
use crate::text::is_listed;

const PASSWORD_ENDINGS: &str = "password passwords passwd passphrase pwd requirepass identified";
const SECRET_ENDINGS: &str = "secret secrets token credential credentials authorization cookie \
    cookies apikey apikeys accesskey privatekey secretkey signingkey encryptionkey masterkey \
    accountkey licensekey clientkey authkey appkey hmackey subscriptionkey sharedkey keystorekey \
    authuserinfo";
const SECRET_LAST_WORDS: &str = "pass pw pat salt";
const DOUBTFUL_LAST_WORDS: &str = "auth sig signature";
/// The last words of names that say something about a secret.
const PUBLIC_LAST_WORDS: &str = "error exception warning failed id ids name names status state \
    url uri at time version provider class method py go js ts java rb rs";
/// What libraries print instead of a secret, without brackets, and the types of `{token:int32}`.
const PLACEHOLDERS: &str = "hidden redacted protected filtered masked nil undefined empty unset \
    password int32 int64";
const SCHEMES: &str = "basic bearer token apikey negotiate ntlm";
/// The credentials of these schemes are lists with spaces.
const LIST_SCHEMES: &str = "digest oauth hawk signature aws4-hmac-sha256";
const WRAPPERS: [&str; 5] = ["Some(", "Optional[", "SecretStr(", "Secret(", "[]string{"];
const MAX_NAME: usize = 100;
const MAX_LIST: usize = 4_096;
/// The most words of a value without quotation marks in an object.
const MAX_WORDS: usize = 8;
const QUOTES: [char; 3] = ['"', '\'', '`'];
const BLANKS: [char; 2] = [' ', '\t'];
const OPENERS: [char; 3] = ['(', '[', '{'];
const CLOSERS: [char; 3] = [')', ']', '}'];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Password,
    Secret,
    /// A name such as `PASSWORD_OLD`. Its value must look random.
    Doubtful,
    /// A name such as `stripeKey`. Its value must look generated.
    Key,
}

impl Kind {
    fn of(name: &str) -> Option<Kind> {
        let words = words(name);
        let last = words.last()?;
        let letters = words.concat();
        let ends_with = |endings: &str| endings.split(' ').any(|ending| letters.ends_with(ending));
        if name == "PWD" || name == "OLDPWD" || name.starts_with("--no-") {
            None
        } else if ends_with(PASSWORD_ENDINGS) {
            Some(Kind::Password)
        } else if ends_with(SECRET_ENDINGS) || is_listed(SECRET_LAST_WORDS, last) {
            Some(Kind::Secret)
        } else if is_listed(DOUBTFUL_LAST_WORDS, last) {
            Some(Kind::Doubtful)
        } else if is_listed(PUBLIC_LAST_WORDS, last) || letters.contains("jaas") {
            None
        } else {
            match Sensitivity::of(name) {
                Sensitivity::Certain => Some(Kind::Doubtful),
                Sensitivity::Possible if last != "key" || words.len() == 1 => None,
                Sensitivity::Possible if name.ends_with("_KEY") => Some(Kind::Doubtful),
                Sensitivity::Possible => Some(Kind::Key),
                Sensitivity::Public => None,
            }
        }
    }

    fn admits(self, value: &str) -> bool {
        !is_public(value)
            && match self {
                Kind::Password | Kind::Secret => true,
                Kind::Doubtful => is_random(value),
                Kind::Key => is_generated(value) && !value.contains('/'),
            }
    }
}

/// Returns whether the whole value of a field with this name is a secret.
pub fn is_secret_field(name: &str, value: &str) -> bool {
    Kind::of(name).is_some_and(|kind| kind.admits(value))
}

/// Returns whether a value only stands for a secret, or is too common to hide.
pub fn is_public(value: &str) -> bool {
    let inner = value.trim_matches(['[', ']', '<', '>', '(', ')']).to_ascii_lowercase();
    let is_variable = value.strip_prefix('$').is_some_and(|name| {
        name.starts_with(['{', '(']) || name.chars().all(|next| matches!(next, 'A'..='Z' | '_'))
    });
    let in_braces = value.strip_prefix('{').and_then(|rest| rest.strip_suffix('}'));
    let is_placeholder = value.contains("{env:")
        || in_braces.is_some_and(|name| name.chars().all(|next| matches!(next, 'a'..='z' | '-')));
    let is_masked = value.ends_with(HIDDEN) || is_listed(PLACEHOLDERS, &inner);
    // Hiding one of these everywhere would make a report unreadable.
    let is_common =
        value.len() < MIN_LENGTH || is_public_value(&inner) || REPORT_WORDS.contains(&value);
    is_variable || is_placeholder || is_masked || is_common || is_dummy(value)
}

/// Returns whether a value could be a word of a sentence.
fn is_word(value: &str) -> bool {
    let mut rest = value.trim_end_matches([':', ',', '.']).chars().skip(1);
    value.starts_with(char::is_alphabetic) && rest.all(|next| next.is_lowercase() || next == '\'')
}

/// Returns whether a value is neither a word, a number, a name nor a path.
pub fn is_random(value: &str) -> bool {
    let has_both_cases = value.contains(char::is_uppercase) && value.contains(char::is_lowercase);
    let is_mixed = value.contains(char::is_alphabetic)
        && (value.contains(char::is_numeric) || has_both_cases && !is_word(value));
    // Only the padding of Base64 may be an equals sign.
    let has_several_parts = value.trim_end_matches('=').contains([' ', '=']);
    let is_location = value.starts_with('/') || value.contains("://");
    value.len() >= MIN_LENGTH_IN_WORD && is_mixed && !has_several_parts && !is_location
}

/// Returns the content of the string at the start of some text. It may be cut off.
fn string(text: &str) -> Option<&str> {
    let text = text.strip_prefix(['b', 'u']).unwrap_or(text);
    let quote = text.chars().next().filter(|first| QUOTES.contains(first))?;
    let content = &text[1..];
    let mut is_escaped = false;
    let end = content.char_indices().find(|&(at, next)| {
        // The JSON around a string with other quotation marks must stay valid.
        let ends_json = next == '"' && content[at + 1..].starts_with([',', '}']);
        let is_end = !is_escaped && (next == quote || ends_json) || matches!(next, '\n' | '\0');
        is_escaped = next == '\\' && !is_escaped;
        is_end
    });
    Some(&content[..end.map_or(content.len(), |(at, _)| at)])
}

fn starts_with_assignment(text: &str) -> bool {
    let rest = text.trim_start_matches(is_in_name);
    rest.len() < text.len() && rest.starts_with(['=', ':'])
}

/// Returns the value without quotation marks at the start of some text. A password can have any
/// punctuation, so that ends it only where something else evidently follows.
pub fn word(text: &str) -> &str {
    let mut depth = 0_usize;
    let mut is_escaped = false;
    let end = text.char_indices().find(|&(at, next)| {
        let rest = &text[at + next.len_utf8()..];
        let is_last = !rest.starts_with(char::is_alphanumeric);
        let is_end = match next {
            '\n' | '\0' => true,
            _ if is_escaped => false,
            '\\' => rest.trim_start_matches('\\').starts_with(['"', '\'', 'n', 'r', 't']),
            '"' | '\'' => is_last,
            ',' | ';' | '&' => is_last || starts_with_assignment(rest),
            ')' | ']' | '}' => depth == 0 && is_last,
            '<' => rest.starts_with('/'),
            _ => next.is_whitespace(),
        };
        is_escaped = next == '\\' && !is_escaped;
        depth += usize::from(OPENERS.contains(&next));
        depth = depth.saturating_sub(CLOSERS.contains(&next).into());
        is_end
    });
    &text[..end.map_or(text.len(), |(at, _)| at)]
}

/// Returns a value of several words, as in `Login(password=a b, user=c)` or `{Password:a b}`.
fn words_in_object(text: &str) -> Option<&str> {
    let mut end = word(text).len();
    for _ in 0..MAX_WORDS {
        let Some(next) = text[end..].strip_prefix(' ') else {
            return text[end..].starts_with([',', ')', ']', '}']).then(|| &text[..end]);
        };
        if starts_with_assignment(next) {
            return Some(&text[..end]);
        }
        end += 1 + word(next).len();
    }
    None
}

/// Returns the strings of a list, or else its whole content. An object has its own names.
fn items(list: &str) -> Vec<&str> {
    let list = &list[..list.floor_char_boundary(MAX_LIST)];
    let mut rest = list.trim_start();
    let mut items = Vec::new();
    while let Some(item) = string(rest).filter(|item| !item.starts_with([',', '}', ']'])) {
        items.push(item);
        let bytes = range_in(rest, item);
        let quote = &rest[bytes.start - 1..bytes.start];
        let next = rest[bytes.end..].strip_prefix(quote).and_then(|rest| rest.strip_prefix(','));
        rest = next.unwrap_or_default().trim_start();
    }
    let content = until(rest, ")]\n\0");
    if items.is_empty() && !content.contains(['"', '\'', '{', '[', '(']) {
        items.push(content);
    }
    items
}

/// Returns whether a value is an expression, such as `read_token()` or `self.token`.
fn is_code(name: &str, text: &str) -> bool {
    let rest = text.trim_start_matches(|next| matches!(next, 'a'..='z' | 'A'..='Z' | '_' | '.'));
    let path = &text[..text.len() - rest.len()];
    let value = word(text);
    let is_call = rest.starts_with(['(', '[', '{'])
        && (value.ends_with(CLOSERS)
            || !value.contains(CLOSERS)
                && until(&rest[..rest.floor_char_boundary(MAX_NAME)], "\n").contains(CLOSERS));
    !path.is_empty() && is_call
        || path == value
            && path.rsplit('.').next().is_some_and(|last| last.eq_ignore_ascii_case(name))
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Separator {
    /// `=`, `=>`, a tag, or a colon after a quoted name.
    Assignment,
    /// A colon without a space, as Go prints a struct.
    Colon,
    /// A colon and a space, as in YAML, in a header, or in a sentence.
    SpacedColon,
    /// The space or the comma after a flag.
    Flag,
    /// The comma of a pair, as in `("authorization", "...")`.
    Comma,
    Space,
    /// `is`, or the `BY` of SQL.
    Verb,
}

/// The text around the name of a secret.
struct Mention<'a> {
    /// The start of its line.
    before: &'a str,
    name: &'a str,
    separator: Separator,
    /// The text from the value on.
    rest: &'a str,
}

/// Skips to the end of `value` in a pair such as `{"name": "password", "value": ...}`.
fn after_value_key(after: &str) -> Option<&str> {
    let key = after.trim_start_matches(|next| "\"', \t\r\n".contains(next));
    let rest =
        key.get("value".len()..).filter(|_| key[.."value".len()].eq_ignore_ascii_case("value"));
    rest.filter(|rest| rest.trim_start_matches([' ', '"', '\'']).starts_with(['=', ':']))
}

impl<'a> Mention<'a> {
    fn new(before: &'a str, name: &'a str, after: &'a str) -> Option<Mention<'a>> {
        let value = after_value_key(after);
        // In YAML, that key has its own line.
        let own_line = value.and_then(|value| after[..after.len() - value.len()].split_once('\n'));
        let before = own_line.map_or(before, |(_, key)| key.trim_end_matches(is_in_name));
        let after = value.unwrap_or(after);
        let unquoted =
            after.strip_prefix(QUOTES).map(|rest| rest.strip_prefix(']').unwrap_or(rest));
        let is_quoted = unquoted.is_some();
        let spaced = unquoted.unwrap_or(after);
        let sign = spaced.trim_start_matches(BLANKS);
        let is_spaced = sign.len() < spaced.len();
        let is_flag = name.starts_with('-');
        let is_item = is_quoted
            && before.strip_suffix(QUOTES).is_some_and(|before| {
                before.trim_end_matches([' ', 'b']).ends_with(['(', '[', ','])
            });
        let (separator, length) = match sign.as_bytes() {
            // The name ends a path.
            [b':', ..] if before.ends_with('/') => return None,
            [b'=', b'=', ..] | [b':', b':' | b'/', ..] => return None,
            [b'=', b' ', ..] if !is_spaced => return None,
            [b'=', b'>', ..] | [b':', b'=', ..] | [b'-', b'>', ..] => (Separator::Assignment, 2),
            [b'=', ..] => (Separator::Assignment, 1),
            [b'>', ..] if is_quoted || before.ends_with('<') => (Separator::Assignment, 1),
            [b':', ..] if is_quoted => (Separator::Assignment, 1),
            [b':', b' ' | b'\t' | b'\r' | b'\n', ..] => (Separator::SpacedColon, 1),
            [b':', ..] => (Separator::Colon, 1),
            [b',', ..] if is_item && is_flag => (Separator::Flag, 1),
            [b',', ..] if is_item => (Separator::Comma, 1),
            _ if !is_spaced || is_quoted => return None,
            // This is usually a verb.
            _ if name == "pass" => return None,
            _ if is_flag => (Separator::Flag, 0),
            [b'i', b's', b' ' | b':', ..] | [b'b' | b'B', b'y' | b'Y', b' ', ..] => {
                (Separator::Verb, 3)
            }
            _ => (Separator::Space, 0),
        };
        Some(Mention { before, name, separator, rest: sign[length..].trim_start_matches(BLANKS) })
    }

    fn starts_line(&self) -> bool {
        self.before.trim_start_matches([' ', '\t', '-']).is_empty()
    }

    fn is_assigned(&self) -> bool {
        matches!(self.separator, Separator::Assignment | Separator::Colon | Separator::SpacedColon)
    }

    fn is_in_object(&self) -> bool {
        self.separator == Separator::Colon && self.before.contains(['{', '['])
            || self.before.trim_end().ends_with(['(', '[', '{', ','])
                && self.before.contains(OPENERS)
    }

    fn has_name(&self, ending: &str) -> bool {
        self.name.to_ascii_lowercase().ends_with(ending)
    }

    /// Returns the credentials in the value of a header, without their scheme.
    fn of_header(&self) -> Option<&'a str> {
        let first = word(self.rest);
        let line = self.rest;
        if self.has_name("cookie") {
            let mut end = first.len();
            while let Some(next) = line[end..].strip_prefix("; ") {
                end += 2 + word(next).len();
            }
            return first.contains('=').then(|| &line[..end]);
        }
        let credentials = line[first.len()..].strip_prefix(' ')?;
        let scheme = first.to_ascii_lowercase();
        if is_listed(LIST_SCHEMES, &scheme) && word(credentials).contains('=') {
            // Only within a string of JSON does a quotation mark end the list.
            return Some(if self.before.contains('"') {
                word(credentials)
            } else {
                until(credentials, "\r\n\0")
            });
        }
        let is_scheme = is_listed(SCHEMES, &scheme)
            || self.has_name("authorization") && !is_random(first) && is_random(word(credentials));
        is_scheme.then(|| word(credentials))
    }

    /// Returns the parts of a value that has no quotation marks and no brackets.
    fn bare_values(&self, kind: Kind) -> Vec<&'a str> {
        let Mention { rest, separator, .. } = *self;
        let first = word(rest);
        let next = rest[first.len()..].strip_prefix(' ').map(word).unwrap_or_default();
        // Many errors end with a word such as `token`, and then give their reason.
        let is_noun = kind != Kind::Password && is_word(self.name);
        if let Some(credentials) = self.of_header() {
            return vec![credentials];
        } else if is_code(self.name, rest) {
            return Vec::new();
        } else if separator == Separator::SpacedColon && self.starts_line() {
            if is_noun && is_word(first) && is_word(next) {
                return Vec::new();
            }
            let mut values =
                line_values(rest.split('\0').next().unwrap_or(rest), self.before.len());
            values.retain(|value| !value.starts_with('{'));
            return values.into_iter().map(|value| value.trim_end_matches(',')).collect();
        } else if self.is_assigned()
            && self.is_in_object()
            && let Some(value) = words_in_object(rest).filter(|_| !is_public(first))
        {
            return vec![value];
        }
        let is_secret = match separator {
            Separator::Assignment => true,
            Separator::Colon => first.parse::<u16>().is_err(),
            Separator::SpacedColon if !is_noun => {
                !(first.ends_with(':') || is_word(first) && is_word(next))
            }
            Separator::SpacedColon => !first.ends_with(':') && !is_word(first),
            Separator::Flag => !first.starts_with('-'),
            Separator::Comma => false,
            Separator::Space | Separator::Verb => is_random(first) && !first.contains(['(', ':']),
        };
        Vec::from_iter(is_secret.then_some(first))
    }

    /// Returns a quoted value, and those that the sentence compares it with.
    fn quoted_values(&self, value: &'a str, kind: Kind) -> Vec<&'a str> {
        let after = &self.rest[range_in(self.rest, value).end..];
        // As in `{"message":"no password:","level":"error"}`.
        let ends_string = value.starts_with([',', '}', ']', ')', ':', '+', ' '])
            && self.before.matches(&self.rest[..1]).count() % 2 == 1
            && !self.before.ends_with(QUOTES);
        let is_secret = match self.separator {
            Separator::Assignment | Separator::Colon | Separator::SpacedColon | Separator::Flag => {
                true
            }
            Separator::Comma => {
                self.before.trim_end_matches(['"', '\'', 'b']).ends_with(['(', '['])
                    && after.trim_start_matches(QUOTES).starts_with([')', ']'])
                    && (self.before.contains('(') && !is_word(value) || is_random(value))
            }
            Separator::Space => kind == Kind::Password || is_random(value),
            Separator::Verb => {
                let others = until(after, "\n\0").split('"').skip(2).step_by(2);
                let others = others.filter(|_| !self.before.contains('"'));
                return [value].into_iter().chain(others).collect();
            }
        };
        Vec::from_iter((is_secret && !ends_string).then_some(value))
    }

    fn values(&self, kind: Kind) -> Vec<&'a str> {
        let wrapped = WRAPPERS.iter().find_map(|wrapper| self.rest.strip_prefix(wrapper));
        if let Some(value) = string(self.rest) {
            self.quoted_values(value, kind)
        } else if let Some(list) = wrapped.or(self.rest.strip_prefix(['[', '('])) {
            if self.is_assigned() { items(list) } else { Vec::new() }
        } else if self.rest.starts_with('{') {
            Vec::new()
        } else if self.before.ends_with('<')
            && let content = until(self.rest, "<\n\0")
            && self.rest[content.len()..].starts_with("</")
            && !content.contains("\",")
        {
            vec![content]
        } else {
            self.bare_values(kind)
        }
    }
}

/// Returns the secrets that belong to the name around a byte.
pub fn secrets_at(text: &str, at: usize) -> Vec<&str> {
    let start = text.floor_char_boundary(at.saturating_sub(MAX_NAME));
    let start = start + text[start..at].trim_end_matches(is_in_name).len();
    let end = text.floor_char_boundary(at + MAX_NAME);
    let end = end - text[at..end].trim_start_matches(is_in_name).len();
    let name = &text[start..end];
    // The key of a record is the most frequent match.
    if name.eq_ignore_ascii_case("key") {
        return Vec::new();
    }
    let before = &text[text.floor_char_boundary(start.saturating_sub(MAX_LIST))..start];
    let line = &before[before.floor_char_boundary(before.len().saturating_sub(MAX_NAME * 2))..];
    let line = &line[line.rfind('\n').max(line.rfind('\0')).map_or(0, |at| at + 1)..];
    let Some(mention) = Mention::new(line, name, &text[end..]) else { return Vec::new() };
    // Most keywords are in sentences, and it takes longer to classify a name than to rule that out.
    let Mention { separator, rest, .. } = mention;
    if separator == Separator::Space && string(rest).is_none() && !is_random(word(rest)) {
        return Vec::new();
    }
    // A broker's JAAS entry has the password of each user.
    let kind = if name.starts_with("user_") {
        (before.contains("LoginModule").then_some(Kind::Password)).or_else(|| Kind::of(name))
    } else {
        Kind::of(name)
    };
    let is_sentence = match separator {
        Separator::Space => true,
        Separator::SpacedColon => !mention.starts_line() && !mention.is_in_object(),
        Separator::Assignment
        | Separator::Colon
        | Separator::Flag
        | Separator::Comma
        | Separator::Verb => false,
    };
    let is_certain = |kind: &Kind| matches!(kind, Kind::Password | Kind::Secret);
    let Some(kind) = kind.filter(|kind| is_certain(kind) || !is_sentence) else {
        return Vec::new();
    };
    let mut values = mention.values(kind);
    values.retain(|value| kind.admits(value));
    values
}
