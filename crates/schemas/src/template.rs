//! The outline of a generated value: what each field holds, and which field carries the token.

use seedlog_text::{is_listed, words};
use serde_json::Value;

use crate::error::SchemaError;
use crate::identity::IdKind;
use crate::limits::Budget;
use crate::value::list;

#[derive(Clone, Debug)]
pub enum Shape {
    /// JSON text with placeholders. `token` replaces `text` if this is the ID field.
    Leaf {
        text: String,
        token: Option<String>,
    },
    Array(Vec<Shape>),
    Record(Vec<Member>),
}

#[derive(Clone, Debug)]
pub struct Member {
    pub name: String,
    pub shape: Shape,
}

/// The state of a traversal that turns a schema into a [`Shape`].
pub struct Walk {
    pub budget: Budget,
    pub max_depth: usize,
    /// The named types that enclose the current one.
    pub parents: Vec<String>,
}

impl Walk {
    pub fn visit(&mut self, bytes: usize, depth: usize) -> Option<()> {
        self.budget.consume(bytes, 0).ok().filter(|()| depth <= self.max_depth)
    }

    /// Accounts for a literal that is copied from the schema.
    pub fn charge(&mut self, shape: Shape) -> Option<Shape> {
        self.visit(shape.render("", &[]).len(), 0).map(|()| shape)
    }

    /// Builds a named type, unless it would contain itself.
    pub fn enter(
        &mut self,
        name: &str,
        build: impl FnOnce(&mut Self) -> Option<Shape>,
    ) -> Option<Shape> {
        if self.parents.iter().any(|parent| parent == name) {
            return None;
        }
        self.parents.push(name.to_owned());
        let shape = build(self);
        self.parents.pop();
        shape
    }
}

pub const ISO_TIME: &str = r#""{time:iso}""#;

impl Shape {
    pub fn plain(text: impl ToString) -> Self {
        Self::Leaf { text: text.to_string(), token: None }
    }

    pub fn with_token(text: &str, token: &str) -> Self {
        Self::Leaf { text: text.into(), token: Some(token.into()) }
    }

    pub fn uuid() -> Self {
        Self::with_token(r#""00000000-0000-4000-8000-00000000000{key}""#, r#""{uuid}""#)
    }

    pub fn text(field: &str) -> Self {
        let words = words(field);
        let text = match words.last().map_or("value", String::as_str) {
            "uuid" | "guid" => return Self::uuid(),
            _ if is_time(&words) => "{time:iso}".into(),
            "id" => "{key}".into(),
            "email" => "user{key}@example.com".into(),
            "currency" => "USD".into(),
            "amount" | "price" | "total" | "quantity" => "{index}".into(),
            last => format!("{last}-{{key}}"),
        };
        Self::with_token(&Value::String(text).to_string(), r#""{token}""#)
    }

    pub fn integer(field: &str, bits: u8) -> Self {
        let words = words(field);
        let text = match words.last().map_or("", String::as_str) {
            "id" | "ids" | "key" => "{key}",
            // An application may wait for this long. With 0, its totals would show nothing.
            _ if is_duration(&words) => "1",
            _ if !is_time(&words) => "{index}",
            _ if bits < 64 => "{time:s}",
            "s" | "sec" | "seconds" => "{time:s}",
            "us" | "micros" => "{time:us}",
            _ => "{time}",
        };
        Self::with_token(text, "{token}")
    }

    /// The first symbol of an enum that does not stand for a missing value.
    pub fn symbol(symbols: &[Value]) -> Option<Self> {
        let empty = ["unspecified", "unknown", "undefined", "unset", "invalid", "none", "null"];
        let meaningful = |symbol: &&Value| {
            !words(&symbol.to_string()).iter().any(|word| empty.contains(&word.as_str()))
        };
        symbols.iter().find(meaningful).or(symbols.first()).map(Self::plain)
    }

    /// A map with one entry, or with none if there is no value.
    pub fn map(key: &str, value: Option<Self>) -> Self {
        let entry = value.map(|shape| Member { name: key.into(), shape });
        Self::plain(Self::Record(entry.into_iter().collect()).render("", &[]))
    }

    pub fn render(&self, path: &str, token_paths: &[String]) -> String {
        let mut parts = Vec::new();
        match self {
            Self::Leaf { token: Some(token), .. }
                if token_paths.iter().any(|other| other == path) =>
            {
                token.clone()
            }
            Self::Leaf { text, .. } => text.clone(),
            Self::Array(items) => {
                for (index, item) in items.iter().enumerate() {
                    parts.push(item.render(&join(path, &index.to_string()), token_paths));
                }
                format!("[{}]", parts.join(", "))
            }
            Self::Record(members) => {
                for Member { name, shape } in members {
                    let value = shape.render(&join(path, name), token_paths);
                    parts.push(format!("{}: {value}", Value::from(name.as_str())));
                }
                format!("{{ {} }}", parts.join(", "))
            }
        }
    }

    /// The paths of the fields that can hold a token.
    pub fn token_paths(&self, path: &str) -> Vec<String> {
        match self {
            Self::Leaf { token, .. } => token.iter().map(|_| path.to_owned()).collect(),
            Self::Array(items) => {
                items.first().map_or_else(Vec::new, |item| item.token_paths(&join(path, "0")))
            }
            Self::Record(members) => {
                members.iter().flat_map(|m| m.shape.token_paths(&join(path, &m.name))).collect()
            }
        }
    }

    /// The path of the ID field. It is empty if the whole value is a string or an integer.
    pub fn id_path(&self, record: &str) -> Option<String> {
        let record = words(record).concat();
        self.token_paths("").into_iter().min_by_key(|path| {
            let words = words(path.rsplit('.').next().unwrap_or(path));
            let name = words.concat();
            let stem = name.strip_suffix("id");
            let depth = path.matches('.').count();
            let rank = match name.as_str() {
                "id" if depth == 0 => 0,
                _ if stem == Some(&record) => 1,
                "uuid" | "guid" | "eventid" | "messageid" if depth == 0 => 2,
                "eventid" | "messageid" => 3,
                // `orderId` in `OrderCreated`.
                _ if stem.is_some_and(|stem| stem.len() > 2 && record.starts_with(stem)) => 4,
                _ => match IdKind::of(path) {
                    Some(IdKind::Record) => 5,
                    Some(IdKind::Unknown) if stem.is_some() => 6,
                    Some(IdKind::Unknown) => 7,
                    Some(IdKind::Shared) => 8,
                    None if is_time(&words) => 11,
                    None if controls_behavior(path) => 10,
                    None => 9,
                },
            };
            [usize::from(path.contains(".0")), rank, depth, usize::from(name != "id")]
        })
    }

    /// Finds a field that the user named, in camel case or snake case.
    pub fn find_path(&self, requested: &str) -> Result<String, SchemaError> {
        let paths = self.token_paths("");
        let exact = paths.iter().find(|path| *path == requested);
        let found = exact.or_else(|| paths.iter().find(|path| words(path) == words(requested)));
        found.cloned().ok_or_else(|| SchemaError::UnknownTokenField {
            requested: requested.to_string(),
            fields: list(paths.iter()),
        })
    }
}

/// The values of a template with each placeholder at its lowest and at its highest.
pub fn extremes(template: &str) -> [Value; 2] {
    [["100000000", "1", "0"], ["999999999", "10000", "7"]].map(|[token, index, key]| {
        let text = template
            .replace("{token}", token)
            .replace("{index}", index)
            .replace("{key}", key)
            .replace("{uuid}", &format!("00000000-0000-4000-8000-000{token}"))
            .replace("{time}", "1800000000000")
            .replace("{time:s}", "1800000000")
            .replace("{time:us}", "1800000000000000")
            .replace("{time:iso}", "2027-01-15T08:00:00.000Z");
        serde_json::from_str(&text).unwrap_or_default()
    })
}

fn join(path: &str, name: &str) -> String {
    if path.is_empty() { name.into() } else { format!("{path}.{name}") }
}

/// Returns whether an application is likely to act on the value of a field, so that a token would
/// be invalid there.
pub fn controls_behavior(path: &str) -> bool {
    const LAST_WORDS: &str = "status state type kind version priority level action op operation \
                              currency retries attempts duration timeout ttl interval";
    let words = words(path.rsplit('.').next().unwrap_or(path));
    let has_last_word = words.last().is_some_and(|last| is_listed(LAST_WORDS, last));
    IdKind::of(path).is_none() && (has_last_word || is_time(&words) || is_duration(&words))
}

/// Tells a length of time, such as `baking_time` or `delayMs`, from a point in time.
fn is_duration(words: &[String]) -> bool {
    const WAITS: &str = "delay sleep wait backoff pause";
    const ACTIVITIES: &str = "bake cook prep preparation response elapsed lead run idle work \
                              travel watch dwell total cpu";
    const EVENTS: &str = "booking meeting opening closing starting ending posting shipping \
                          billing reading sending boarding landing reporting ping";
    let words = words.iter().map(String::as_str);
    let words = words.filter(|word| !is_listed("in s sec secs seconds ms millis minutes", word));
    match Vec::from_iter(words)[..] {
        [.., activity, "time"] if activity.ends_with("ing") => !is_listed(EVENTS, activity),
        [.., activity, "time"] => is_listed(ACTIVITIES, activity) || is_listed(WAITS, activity),
        [.., last] => is_listed(WAITS, last),
        [] => false,
    }
}

fn is_time(words: &[String]) -> bool {
    let units = ["s", "sec", "seconds", "ms", "millis", "us", "micros", "utc", "on"];
    words.iter().map(String::as_str).rfind(|word| !units.contains(word)).is_some_and(|word| {
        ["at", "ts", "date", "epoch", "created", "updated", "occurred"].contains(&word)
            || word.ends_with("time")
            || word.ends_with("timestamp")
    })
}
