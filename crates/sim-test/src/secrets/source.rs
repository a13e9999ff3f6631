//! Hides the secrets that source code has in its strings and comments.

use super::names::Sensitivity;
use super::text::is_in_name;
use super::{HIDDEN, SecretDetector};

const QUOTES: [char; 3] = ['"', '\'', '`'];
const COMMENTS: [&str; 2] = ["#", "//"];
/// After a line that ends with one of these, the value of a name is still to come.
const CONTINUATIONS: [char; 4] = ['=', '(', ':', '+'];
/// A longer line is cut first. A report shows much less of it.
const MAX_LINE_BYTES: usize = 4_096;

/// Returns how sensitive the names in some code are.
fn sensitivity(code: &str) -> Sensitivity {
    let names = code.split(|character| !is_in_name(character));
    names.map(Sensitivity::of).max().unwrap_or(Sensitivity::Public)
}

/// Hides generated keys, and the passwords in URLs and assignments.
fn hide_in_words(text: &str) -> String {
    let words = text.split(' ').map(|word| {
        // An argument such as `key=order.id` is none.
        let is_argument = word.contains('=')
            && !word.contains("://")
            && !word.ends_with('=')
            && sensitivity(word) != Sensitivity::Certain;
        if is_argument { word.into() } else { SecretDetector::replace_inside(word, HIDDEN) }
    });
    Vec::from_iter(words).join(" ")
}

fn start_of_comment(text: &str) -> Option<usize> {
    let starts = COMMENTS.iter().flat_map(|start| text.match_indices(start)).map(|(at, _)| at);
    // The slashes of a URL are none.
    starts.filter(|at| !text[..*at].ends_with(':')).min()
}

/// Returns the length of a string that begins after its quotation mark.
fn string_length(text: &str, quote: char) -> Option<usize> {
    let mut is_escaped = false;
    text.find(|character| {
        let is_end = character == quote && !is_escaped;
        is_escaped = character == '\\' && !is_escaped;
        is_end
    })
}

/// Hides what follows the name of a secret in a comment.
fn hide_in_comment(text: &str) -> String {
    let mut separators = text.match_indices([':', '=']).map(|(at, _)| at);
    let is_after_name = |at: &usize| {
        let name = text[..*at].split_whitespace().next_back().unwrap_or_default();
        sensitivity(name) == Sensitivity::Certain
    };
    match separators.find(is_after_name) {
        Some(at) => format!("{} {HIDDEN}", hide_in_words(&text[..=at])),
        None => hide_in_words(text),
    }
}

/// Hides each string that follows the name of a secret. `named` is the most sensitive name so far.
fn hide_in_line(mut rest: &str, named: &mut Sensitivity) -> String {
    let mut line = String::new();
    loop {
        let end = rest.find(QUOTES).into_iter().chain(start_of_comment(rest)).min();
        let (code, text) = rest.split_at(end.unwrap_or(rest.len()));
        *named = sensitivity(code).max(*named);
        line += &hide_in_words(code);
        let Some(quote) = text.chars().next().filter(|first| QUOTES.contains(first)) else {
            return line + &hide_in_comment(text);
        };
        let length = string_length(&text[1..], quote);
        let string = &text[1..][..length.unwrap_or(text.len() - 1)];
        let is_secret = match named {
            Sensitivity::Certain => !string.is_empty(),
            Sensitivity::Possible => string.contains(char::is_numeric) && !string.contains(' '),
            Sensitivity::Public => false,
        };
        line.push(quote);
        line +=
            &if is_secret { HIDDEN.into() } else { SecretDetector::replace_inside(string, HIDDEN) };
        if string.chars().all(is_in_name) {
            *named = sensitivity(string).max(*named);
        }
        let Some(length) = length else { return line };
        line.push(quote);
        rest = &text[length + 2..];
    }
}

/// Returns the lines of a source file without what looks like a secret.
pub fn hide_in_source(text: &str) -> impl Iterator<Item = String> {
    let mut named = Sensitivity::Public;
    text.lines().map(move |line| {
        let shown = hide_in_line(&line[..line.floor_char_boundary(MAX_LINE_BYTES)], &mut named);
        if !line.trim_end().ends_with(CONTINUATIONS) {
            named = Sensitivity::Public;
        }
        shown
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hidden(source: &str) -> String {
        Vec::from_iter(hide_in_source(source)).join("\n")
    }

    #[test]
    fn a_secret_in_a_string_or_a_comment_is_hidden() {
        for source in [
            r#"PASSWORD = "made-up""#,
            r#"properties.put("sasl.password", "made-up");"#,
            r#"config.setPassword("made-up \" made-up");"#,
            r#"os.getenv("API_TOKEN", 'made-up')"#,
            r#"connect("postgres://shop:made-up@db/shop")"#,
            r#"connect("host=db password=made-up")"#,
            r#"headers: { Authorization: `Bearer made-up` }"#,
            "String apiKey =\n    \"made-up\";",
            "token = \"\"\"made-up",
            r#"STRIPE_KEY = "made-up-1""#,
            "  postgres://shop:made-up@db/shop",
            "send()  # password: made-up",
        ] {
            assert!(!hidden(source).contains("made-up"), "{}", hidden(source));
        }
    }

    #[test]
    fn ordinary_code_stays() {
        for source in [
            r#"db.execute("UPDATE points SET total = %s WHERE customer = %s", (total, customer))"#,
            r#"headers = {"Idempotency-Key": str(uuid.uuid4()), "Accept": "text/plain"}"#,
            r#"producer.produce("totals", total, key=message.key())  # It's été."#,
            r#"headers: { "Content-Type": "application/json" },"#,
            "login(password)\nsend(\"orders\")",
        ] {
            assert_eq!(hidden(source), source);
        }
    }
}
