//! Hides the secrets that source code has in its strings and comments.

use super::names::Sensitivity;
use super::text::is_in_name;
use super::{HIDDEN, SecretDetector};

/// Those that may enclose several lines come first.
const QUOTES: [&str; 5] = ["\"\"\"", "'''", "`", "\"", "'"];
const MULTILINE_QUOTES: usize = 3;
const COMMENTS: [&str; 2] = ["#", "//"];
/// After a line that ends with one of these, the value of a name is still to come.
const CONTINUATIONS: [char; 4] = ['=', ':', '+', '\\'];
/// A longer line is cut first. A report shows much less of it.
const MAX_LINE_BYTES: usize = 4_096;

/// Returns how sensitive the names in some code are.
fn sensitivity(code: &str) -> Sensitivity {
    let names = code.split(|character| !is_in_name(character));
    let of_name = |name: &str| {
        let is_login = name.to_ascii_lowercase().ends_with("auth");
        if is_login { Sensitivity::Certain } else { Sensitivity::of(name) }
    };
    names.map(of_name).max().unwrap_or(Sensitivity::Public)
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

/// Returns where a string ends that begins at the start of some text.
fn end_of_string(text: &str, quote: &str) -> Option<usize> {
    let mut is_escaped = false;
    let end = text.char_indices().find(|(at, character)| {
        let is_end = !is_escaped && text[*at..].starts_with(quote);
        is_escaped = *character == '\\' && !is_escaped;
        is_end
    });
    end.map(|(at, _)| at)
}

/// Hides what follows the name of a secret in a comment.
fn hide_in_comment(text: &str) -> String {
    let mut end = 0;
    for word in text.split_inclusive([' ', ':', '=']) {
        end += word.len();
        if sensitivity(word) == Sensitivity::Certain && !text[end..].trim().is_empty() {
            return format!("{}{HIDDEN}", hide_in_words(&text[..end]));
        }
    }
    hide_in_words(text)
}

/// Hides each string in the statement of a secret's name, from that name on.
struct Scanner {
    /// The most sensitive name of the statement so far.
    named: Sensitivity,
    /// The brackets that have opened since.
    open_brackets: usize,
    open_quote: Option<&'static str>,
}

impl Scanner {
    fn read_code(&mut self, code: &str) -> String {
        for part in code.split_inclusive(['(', '[', '{', ')', ']', '}']) {
            self.named = sensitivity(part).max(self.named);
            // The brace of a block does not continue a statement.
            let is_value = part.trim_end_matches(['{', ' ']).ends_with(['=', ':']);
            let opens = part.ends_with(['(', '[']) || (part.ends_with('{') && is_value);
            if opens && self.named == Sensitivity::Certain {
                self.open_brackets += 1;
            } else if part.ends_with([')', ']', '}']) {
                self.open_brackets = self.open_brackets.saturating_sub(1);
            }
        }
        hide_in_words(code)
    }

    fn read_string(&mut self, string: &str) -> String {
        let is_secret = match self.named {
            Sensitivity::Certain => !string.trim().is_empty(),
            Sensitivity::Possible => string.contains(char::is_numeric) && !string.contains(' '),
            Sensitivity::Public => false,
        };
        if string.chars().all(is_in_name) {
            self.named = sensitivity(string).max(self.named);
        }
        if is_secret { HIDDEN.into() } else { SecretDetector::replace_inside(string, HIDDEN) }
    }

    fn read_line(&mut self, mut rest: &str) -> String {
        let mut line = String::new();
        let mut is_continued = false;
        while !rest.is_empty() {
            if let Some(quote) = self.open_quote {
                let end = end_of_string(rest, quote);
                line += &self.read_string(&rest[..end.unwrap_or(rest.len())]);
                let Some(end) = end else { break };
                line += quote;
                rest = &rest[end + quote.len()..];
                self.open_quote = None;
                is_continued = false;
                continue;
            }
            let end = rest.find(['"', '\'', '`']).into_iter().chain(start_of_comment(rest)).min();
            let (code, text) = rest.split_at(end.unwrap_or(rest.len()));
            line += &self.read_code(code);
            is_continued = code.trim_end().ends_with(CONTINUATIONS);
            self.open_quote = QUOTES.into_iter().find(|quote| text.starts_with(quote));
            let Some(quote) = self.open_quote else {
                line += &hide_in_comment(text);
                break;
            };
            line += quote;
            rest = &text[quote.len()..];
        }
        self.open_quote.take_if(|quote| !QUOTES[..MULTILINE_QUOTES].contains(quote));
        if !is_continued && self.open_brackets == 0 && self.open_quote.is_none() {
            self.named = Sensitivity::Public;
        }
        line
    }
}

/// Returns the lines of a source file without what looks like a secret.
pub fn hide_in_source(text: &str) -> impl Iterator<Item = String> {
    let mut scanner = Scanner { named: Sensitivity::Public, open_brackets: 0, open_quote: None };
    text.lines()
        .map(move |line| scanner.read_line(&line[..line.floor_char_boundary(MAX_LINE_BYTES)]))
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
            "password = \"\"\"\nmade-up\n\"\"\"",
            "secret = (  # of the shop\n    \"made-up\")",
            r#"auth = ("admin", "made-up")"#,
            "# the password is made-up",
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
            "void login(String password) {\n    send(\"orders\");\n}",
            "login(password)\nsend(\"orders\")",
        ] {
            assert_eq!(hidden(source), source);
        }
    }
}
