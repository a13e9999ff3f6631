//! Finds secrets that the test does not know in a program's output, by their forms.
//!
//! Each line of a log passes through it, so text is examined only at a keyword.

use std::ops::Range;
use std::sync::LazyLock;

use base64::prelude::{BASE64_STANDARD, Engine as _};

use super::command::password_flag;
use super::escapes::BOUNDARY;
use super::text::{Source, is_in_name, range_in, until, url_password};
use super::{MIN_LENGTH_IN_WORD, Prefixes, named, source};

/// The bytes next to a keyword that are searched for a URL or for the program of a flag.
const WINDOW: usize = 512;
const MAX_AT_SIGNS: usize = 8;
const MIN_ISSUED_KEY: usize = 16;
/// Most lines of a PEM block have 64 characters. A log may put a prefix before each.
const MIN_PEM_LINE: usize = 40;
const WORD_ENDS: &str = " \t\r\n\"\0";

#[derive(Clone, Copy)]
enum Form {
    /// A part of a name, in any case. The others have the case of their keyword.
    Name,
    Bearer,
    Basic,
    Jwt,
    /// The prefix with which a provider issues its keys or webhooks.
    Issued,
    PrivateKey,
    Login,
    Flag,
    /// A frame of Python, or the place of an uncaught error in Node.js. A line of source follows.
    Frame,
}

const KEYWORDS: [(Form, &str); 9] = [
    (
        Form::Name,
        "pass|pwd|pw=|pw:|pw'|pw\"|_pat|secret|token|credential|auth|key|cookie|salt|sig|user_|\
         user.info|identified",
    ),
    (Form::Bearer, "Bearer |bearer "),
    (Form::Basic, "Basic "),
    (Form::Jwt, "eyJ"),
    (
        Form::Issued,
        "sk_live_|sk_test_|rk_live_|whsec_|sk-proj-|sk-ant-|ghp_|gho_|ghs_|github_pat_|glpat-|\
         xoxb-|xoxp-|AKIA|AIza|hooks.slack.com/|discord.com/api/webhooks/",
    ),
    (Form::PrivateKey, "PRIVATE KEY"),
    (Form::Login, "://|@tcp(|jdbc:oracle:"),
    (Form::Flag, " -p| -P| -a| -t| -u| --user"),
    (Form::Frame, ".py\", line |.js:|.mjs:|.cjs:|.ts:"),
];

#[derive(Default)]
struct Keywords {
    /// By the last five bits of the first byte.
    lists: [Vec<(Form, &'static str)>; 32],
    prefixes: Prefixes,
}

static INDEX: LazyLock<Keywords> = LazyLock::new(|| {
    let mut index = Keywords::default();
    for (form, keywords) in KEYWORDS {
        for keyword in keywords.split('|') {
            index.lists[usize::from(keyword.as_bytes()[0] & 31)].push((form, keyword));
            index.prefixes.insert(keyword);
        }
    }
    index
});

fn keyword_at(text: &[u8]) -> Option<(Form, &'static str)> {
    INDEX.lists[usize::from(text[0] & 31)].iter().copied().find(|(form, keyword)| {
        text.get(..keyword.len()).is_some_and(|start| {
            start == keyword.as_bytes()
                || matches!(form, Form::Name) && start.eq_ignore_ascii_case(keyword.as_bytes())
        })
    })
}

/// Returns the Base64 or the key at the start of some text.
fn encoded(text: &str) -> &str {
    let rest = text.trim_start_matches(|next| is_in_name(next) || "+/~".contains(next));
    text[..text.len() - rest.trim_start_matches('=').len()].trim_end_matches('.')
}

/// Returns the lines of a key. `rest` starts after the keyword.
fn private_key<'a>(before: &str, rest: &'a str) -> Vec<&'a str> {
    let header = before.rsplit("-----").next().unwrap_or_default();
    let body = rest.trim_start_matches(" BLOCK").strip_prefix("-----");
    let Some(body) = body.filter(|_| header.starts_with("BEGIN")) else { return Vec::new() };
    // The dashes start the last line.
    let body = body.split("-----").next().unwrap_or(body);
    let mut lines = until(body, "\"\\\0").lines();
    // A key in one line has spaces for its line breaks. An error may also quote only the header.
    let first = lines.next().map(str::trim);
    let first = first.filter(|line| encoded(line).len() >= MIN_LENGTH_IN_WORD * 2);
    let others = lines.filter_map(|line| {
        let last = encoded(line.split_whitespace().next_back()?);
        (last == line.trim_start() || last.len() >= MIN_PEM_LINE || last.ends_with('='))
            .then_some(last)
    });
    first.into_iter().chain(others).collect()
}

/// Returns the password of the URL or the connection string with a keyword at a byte.
fn login(text: &str, at: usize) -> Option<&str> {
    let window = &text[at..text.floor_char_boundary(at + WINDOW)];
    let word = until(window.contains('@').then_some(window)?, WORD_ENDS);
    let start = text.floor_char_boundary(at.saturating_sub(WINDOW));
    let start = text[start..at].rfind(BOUNDARY).map_or(start, |end| start + end + 1);
    let url = &text[start..at + word.len()];
    let source = if word.starts_with("jdbc") { Source::Argument } else { Source::Document };
    let mut signs = word.match_indices('@').take(MAX_AT_SIGNS).map(|(sign, _)| at - start + sign);
    let password = &url[signs.find_map(|sign| url_password(url, sign, source))?.bytes];
    // As in `http://shop:8080/users/ann@shop.example`.
    let is_port = until(password, "/',").parse::<u16>().is_ok() && password.contains(['/', '\'']);
    (!is_port).then_some(password)
}

/// Returns the source below a frame. `rest` starts after the keyword.
fn quoted_source<'a>(before: &str, keyword: &str, rest: &'a str) -> Option<&'a str> {
    let (number, next) = rest[..rest.floor_char_boundary(WINDOW * 16)].split_once('\n')?;
    let next = until(next, "\0");
    if keyword.starts_with(".py") {
        let is_source = |line: &&str| line.starts_with("    ") && !line.contains("File \"");
        return Some(&next[..next.split_inclusive('\n').take_while(is_source).map(str::len).sum()]);
    }
    let path = before.rsplit(['\n', BOUNDARY]).next()?;
    (number.parse::<u32>().is_ok() && is_path(path)).then(|| until(next, "\n"))
}

fn is_path(line: &str) -> bool {
    line.starts_with('/') || line.starts_with("file:")
}

/// Returns the secrets at a keyword, as slices of the text.
fn secrets_at<'a>(text: &'a str, at: usize, form: Form, keyword: &str) -> Vec<&'a str> {
    let before = &text[text.floor_char_boundary(at.saturating_sub(WINDOW))..at];
    let rest = &text[at + keyword.len()..];
    let secret = match form {
        Form::Name => return named::secrets_at(text, at),
        Form::PrivateKey => return private_key(before, rest),
        Form::Frame => {
            return quoted_source(before, keyword, rest).map(source::secrets).unwrap_or_default();
        }
        Form::Bearer => Some(encoded(rest)).filter(|token| named::is_random(token)),
        Form::Basic => Some(encoded(rest))
            .filter(|login| BASE64_STANDARD.decode(login).is_ok_and(|login| login.contains(&b':'))),
        Form::Jwt | Form::Issued if before.ends_with(char::is_alphanumeric) => None,
        Form::Jwt => Some(encoded(&text[at..])).filter(|token| {
            // A field of a record may be cut within the first part.
            let is_cut = text[at + token.len()..].starts_with("...");
            token.len() >= MIN_ISSUED_KEY && (token.contains('.') || is_cut)
        }),
        Form::Issued => Some(encoded(&text[at..]))
            .filter(|key| key.len() >= MIN_ISSUED_KEY.max(keyword.len() + MIN_LENGTH_IN_WORD)),
        Form::Login => login(text, at),
        Form::Flag => password_flag(before, &text[at + 1..]),
    };
    Vec::from_iter(secret.filter(|secret| !named::is_public(secret)))
}

/// Returns where some text has secrets. The places may overlap.
pub fn places(text: &str) -> Vec<Range<usize>> {
    places_of(text, |_| true)
}

/// Returns only those of the keys and tokens that need no name.
pub fn tokens(text: &str) -> Vec<Range<usize>> {
    places_of(text, |form| matches!(form, Form::Bearer | Form::Basic | Form::Jwt | Form::Issued))
}

fn places_of(text: &str, is_wanted: fn(Form) -> bool) -> Vec<Range<usize>> {
    let mut places: Vec<Range<usize>> = Vec::new();
    for at in INDEX.prefixes.starts_in(text) {
        if places.last().is_none_or(|last| !last.contains(&at))
            && let Some((form, keyword)) = keyword_at(&text.as_bytes()[at..])
            && is_wanted(form)
        {
            let secrets = secrets_at(text, at, form, keyword);
            places.extend(secrets.into_iter().map(|secret| range_in(text, secret)));
        }
    }
    places
}

/// Returns whether the next line may have a secret that only this line identifies.
pub fn may_continue(line: &str) -> bool {
    let end = line.trim_end();
    let last = end.trim_end_matches(|last: char| !last.is_alphanumeric());
    let last = &last[last.trim_end_matches(is_in_name).len()..];
    end.trim_start_matches([' ', '|']).starts_with("File \"")
        || is_path(end)
        || end.ends_with("-----")
        || INDEX
            .prefixes
            .starts_in(last)
            .into_iter()
            .any(|at| keyword_at(&last.as_bytes()[at..]).is_some())
}

/// Returns whether a line belongs to the block, the frame or the key that an earlier one starts.
pub fn is_within(first: &str, line: &str) -> bool {
    let [outer, inner] = [first, line].map(|line| line.len() - line.trim_start().len());
    inner > outer || line.is_empty() || line.contains("Proc-Type:") || line.contains("DEK-Info:")
}
