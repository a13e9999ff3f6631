//! The structure of a JSON input, and its text with tokens.

use seedlog_runner::SecretDetector;
use seedlog_schemas::IdKind;
use seedlog_text::{is_listed, letters};
use serde_json::Value;

use crate::secrets::is_credential;
use crate::text::{ends_with_word, has_word, regex, shared_words};

pub const MAX_DEPTH: usize = 5;
const FREE_TEXT: &str = "name username firstname lastname title description message msg text \
                         content body comment note subject email item product data payload";
const NUMBERS: &str = "amount price total quantity qty count age score rating value balance stock \
                       cost cents lat lon lng latitude longitude temperature humidity speed \
                       version weight volume rate duration";

#[derive(Clone, Debug, PartialEq)]
pub enum Shape {
    /// The name of the field decides.
    Unknown,
    Text,
    Integer,
    Uuid,
    ObjectId,
    /// JSON text that never has a token.
    Fixed(String),
    /// Text from a sample.
    Example(String),
    Choice(Vec<String>),
    List(Box<Shape>),
    Object(Vec<Field>),
}

#[derive(Clone, Debug, PartialEq)]
pub struct Field {
    pub name: String,
    pub shape: Shape,
}

/// The fields that get the token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Placement {
    /// The IDs of the record itself, and free text. References have the value 1.
    Usual,
    /// All IDs and all text.
    Everywhere,
    /// As usual, but the field `id` is left for the database to generate.
    WithoutId,
    /// Free text and `id`. Other IDs may refer to existing rows.
    Text,
    /// As usual, with UUIDs for IDs in text.
    Uuids,
}

/// One way to write a shape.
#[derive(Clone, Copy)]
pub struct Variant<'a> {
    pub placement: Placement,
    /// The index of the value of each choice.
    pub choice: usize,
    /// The name of the topic or type. In `users`, the field `userId` is no reference.
    pub subject: &'a str,
}

/// Returns whether a handler may choose its action by a field.
pub fn is_selector(name: &str) -> bool {
    ends_with_word(name, "type status state action op operation kind event command method channel")
        || letters(name) == "eventname"
}

pub fn is_time(name: &str) -> bool {
    ends_with_word(name, "at time timestamp ts date datetime created updated on")
}

fn quoted(text: &str) -> String {
    Value::from(text).to_string()
}

impl Shape {
    pub fn fixed_text(text: &str) -> Shape {
        Shape::Fixed(quoted(text))
    }

    pub fn list(item: Shape) -> Shape {
        Shape::List(Box::new(item))
    }

    /// Returns the shape of a built-in type of a programming language, of SQL or of JSON Schema.
    pub fn of_type(name: &str) -> Option<Shape> {
        let name = letters(name);
        Some(match name.trim_start_matches("null").trim_end_matches(char::is_numeric) {
            "string" | "str" | "text" | "varchar" | "character" | "charsequence" => Shape::Text,
            "int" | "integer" | "long" | "uint" | "bigint" | "biginteger" | "number" | "serial"
            | "bigserial" | "positiveint" | "i" | "u" => Shape::Integer,
            "float" | "double" | "decimal" | "bigdecimal" | "numeric" | "real" | "short"
            | "byte" | "smallint" | "duration" | "f" => Shape::Fixed("1".into()),
            "bool" | "boolean" => Shape::Fixed("true".into()),
            "uuid" | "guid" => Shape::Uuid,
            "objectid" => Shape::ObjectId,
            "instant" | "time" | "datetime" | "offsetdatetime" | "zoneddatetime" | "timestamp"
            | "timestamptz" | "datetimeoffset" => Shape::fixed_text("{now:iso}"),
            "localdatetime" => Shape::fixed_text("2025-01-15T10:00:00"),
            "localdate" | "date" | "dateonly" => Shape::fixed_text("2025-01-15"),
            "localtime" => Shape::fixed_text("10:00:00"),
            "map" | "hashmap" | "dict" | "dictionary" | "record" | "json" | "jsonb"
            | "jsonnode" | "rawmessage" => Shape::Object(Vec::new()),
            _ => return None,
        })
    }

    /// Returns the shape of a sample, without its secrets and placeholders.
    pub fn of_sample(name: &str, value: &Value) -> Shape {
        match value {
            Value::Object(members) => {
                let fields = members.iter().map(|(name, member)| Field {
                    name: name.replace('{', ""),
                    shape: Shape::of_sample(name, member),
                });
                Shape::Object(fields.collect())
            }
            Value::Array(items) if !items.is_empty() => {
                Shape::list(Shape::of_sample(name, &items[0]))
            }
            Value::String(text) if regex!(r"^\w{8}(-\w{4}){3}-\w{12}$").is_match(text) => {
                Shape::Uuid
            }
            Value::String(text) if regex!("^[0-9a-f]{24}$").is_match(text) => Shape::ObjectId,
            Value::String(text) => {
                let is_unusable = is_credential(name)
                    || text.contains('{')
                    || text.len() > 100
                    || text == "string"
                    || SecretDetector::replace_inside(text, "") != *text;
                if is_unusable { Shape::Text } else { Shape::Example(text.clone()) }
            }
            Value::Number(_) if IdKind::of(name).is_some() || is_credential(name) => Shape::Integer,
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::Array(_) => {
                Shape::Fixed(value.to_string())
            }
        }
    }

    pub fn fields(&self) -> &[Field] {
        if let Shape::Object(fields) = self { fields } else { &[] }
    }

    /// Returns the shape at a path, and adds what is missing. A number stands for an item.
    pub fn at(&mut self, path: &[&str]) -> &mut Shape {
        let [name, rest @ ..] = path else { return self };
        let is_item = name.parse::<usize>().is_ok();
        if is_item && !matches!(self, Shape::List(_)) {
            *self = Shape::list(Shape::Unknown);
        } else if !matches!(self, Shape::List(_) | Shape::Object(_)) {
            *self = Shape::Object(Vec::new());
        }
        if let Shape::List(item) = self {
            return item.at(if is_item { rest } else { path });
        }
        let Shape::Object(fields) = self else { unreachable!("it was made an object above") };
        let index = fields.iter().position(|field| field.name == *name).unwrap_or(fields.len());
        if index == fields.len() {
            fields.push(Field { name: (*name).into(), shape: Shape::Unknown });
        }
        fields[index].shape.at(rest)
    }

    /// Visits the fields at all depths, the inner ones first.
    pub fn for_each_field(&mut self, visit: &mut dyn FnMut(&mut Field)) {
        if let Shape::List(item) = self {
            item.for_each_field(visit);
        } else if let Shape::Object(fields) = self {
            for field in fields {
                field.shape.for_each_field(visit);
                visit(field);
            }
        }
    }

    /// Returns the template of a value.
    pub fn render(&self, variant: Variant<'_>) -> String {
        match self {
            Shape::Text | Shape::Unknown => "{token}".into(),
            Shape::Object(fields) if variant.placement == Placement::WithoutId => {
                let kept = fields.iter().filter(|field| letters(&field.name) != "id");
                Shape::Object(kept.cloned().collect()).render_field("", variant)
            }
            Shape::Integer
            | Shape::Uuid
            | Shape::ObjectId
            | Shape::Fixed(_)
            | Shape::Example(_)
            | Shape::Choice(_)
            | Shape::List(_)
            | Shape::Object(_) => self.render_field("id", variant),
        }
    }

    fn render_field(&self, name: &str, variant: Variant<'_>) -> String {
        let is_id = id_kind(name).is_some();
        let has_token = variant.has_token(name);
        match self {
            Shape::Unknown => by_name(name).render_field(name, variant),
            Shape::Text | Shape::Example(_) if is_id && variant.placement == Placement::Uuids => {
                Shape::Uuid.render_field(name, variant)
            }
            Shape::Example(text) if !has_token || is_time(name) => quoted(text),
            Shape::Example(text) if text.contains('@') => quoted(&text_for("email", true)),
            Shape::Text | Shape::Example(_) => quoted(&text_for(name, has_token)),
            Shape::Integer if is_time(name) => "{now:s}".into(),
            Shape::Integer if has_token && !has_word(name, NUMBERS) => "{token}".into(),
            Shape::Integer => "1".into(),
            Shape::Uuid if has_token => quoted("{uuid}"),
            Shape::Uuid => quoted("00000000-0000-4000-8000-000000000001"),
            Shape::ObjectId if has_token => quoted("aaaaaaaaaaaaaaa{token}"),
            Shape::ObjectId => quoted("aaaaaaaaaaaaaaaaaaaaaaa1"),
            Shape::Fixed(text) => text.clone(),
            Shape::Choice(values) => values
                .get(variant.choice)
                .or(values.first())
                .map_or("null".into(), |text| quoted(text)),
            Shape::List(item) => {
                format!("[{}]", item.render_field(name.trim_end_matches('s'), variant))
            }
            Shape::Object(fields) => {
                let members = fields.iter().map(|Field { name, shape }| {
                    format!("{}:{}", quoted(name), shape.render_field(name, variant))
                });
                format!("{{{}}}", members.collect::<Vec<_>>().join(","))
            }
        }
    }
}

fn id_kind(name: &str) -> Option<IdKind> {
    IdKind::of(name)
        .or_else(|| ends_with_word(name, "uid key transaction").then_some(IdKind::Unknown))
}

impl Variant<'_> {
    fn has_token(self, name: &str) -> bool {
        match id_kind(name) {
            _ if self.placement == Placement::Everywhere => !is_selector(name),
            Some(kind) if self.placement == Placement::Text => kind == IdKind::Record,
            Some(kind) => kind != IdKind::Shared || shared_words(name, self.subject) > 0,
            None => ends_with_word(name, FREE_TEXT) && !is_selector(name),
        }
    }
}

fn by_name(name: &str) -> Shape {
    if id_kind(name).is_some() || is_time(name) || is_selector(name) {
        Shape::Text
    } else if ends_with_word(name, NUMBERS) {
        Shape::Integer
    } else if has_word(name, "is has enabled active success approved valid available ok") {
        Shape::Fixed("true".into())
    } else if is_listed("items products lines tags", name) {
        Shape::list(Shape::Text)
    } else {
        Shape::Text
    }
}

fn text_for(name: &str, has_token: bool) -> String {
    let number = if has_token { "{token}" } else { "1" };
    if has_word(name, "email mail") {
        format!("user{number}@example.com")
    } else if is_time(name) {
        "{now:iso}".into()
    } else if has_word(name, "currency") {
        "USD".into()
    } else if has_word(name, "country") {
        "US".into()
    } else if has_word(name, "zip zipcode postal postcode") {
        "10001".into()
    } else if has_word(name, "locale language") {
        "en".into()
    } else if has_word(name, "phone mobile") {
        "+12025550100".into()
    } else if ends_with_word(name, "url uri link") {
        format!("http://example.com/{number}")
    } else if ends_with_word(name, "ip") {
        "192.0.2.1".into()
    } else if id_kind(name).is_some() || ends_with_word(name, NUMBERS) {
        number.into()
    } else {
        format!("test{number}")
    }
}
