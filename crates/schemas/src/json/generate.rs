//! Plausible values for a JSON Schema: for each field, the first candidate that is valid.

use bigdecimal::{BigDecimal, RoundingMode, Signed};
use serde_json::{Value, json};

use super::load::JsonSchema;
use super::validate::{Validator, decimal};
use crate::limits::TEMPLATE_BYTES;
use crate::template::{ISO_TIME, Member, Shape, Walk, extremes};
use crate::value::{items, number};

impl JsonSchema {
    pub fn shape(&self, walk: &mut Walk) -> Option<Shape> {
        let mut generator = Generator { document: self, validator: Validator::new(self) };
        walk.enter("#", |walk| generator.shape(&self.root, "", 0, walk))
    }
}

struct Generator<'a> {
    document: &'a JsonSchema,
    validator: Validator<'a>,
}

impl Generator<'_> {
    fn allows(&mut self, schema: &Value, template: &str) -> bool {
        extremes(template).iter().all(|value| self.validator.check(schema, value, 0).is_ok())
    }

    fn shape(
        &mut self,
        schema: &Value,
        name: &str,
        depth: usize,
        walk: &mut Walk,
    ) -> Option<Shape> {
        walk.visit(name.len(), depth)?;
        if let Some(reference) = schema["$ref"].as_str() {
            let merged = replace(schema, "$ref", self.document.resolve(reference)?);
            return walk.enter(reference, |walk| self.shape(&merged, name, depth + 1, walk));
        }
        if let [first, rest @ ..] = items(&schema["allOf"]) {
            let mut merged = replace(schema, "allOf", first);
            merge(&mut merged, &json!({ "allOf": rest }));
            return self.shape(&merged, name, depth + 1, walk);
        }
        if let Some(keyword) = ["oneOf", "anyOf"].into_iter().find(|key| schema[key].is_array()) {
            let mut branches = Vec::from_iter(items(&schema[keyword]));
            branches.sort_by_key(|branch| branch["type"] == "null");
            let mut invalid = None;
            for branch in branches {
                walk.visit(0, depth)?;
                match self.shape(&replace(schema, keyword, branch), name, depth + 1, walk) {
                    Some(shape) if self.allows(schema, &shape.render("", &[])) => {
                        return Some(shape);
                    }
                    shape => invalid = invalid.or(shape),
                }
            }
            return invalid;
        }
        let constant = schema.get("const").map(Shape::plain);
        if let Some(shape) = constant.or_else(|| Shape::symbol(items(&schema["enum"]))) {
            return walk.charge(shape);
        }
        let types = items(&schema["type"]);
        let shape = match types.iter().find(|ty| *ty != "null").unwrap_or(&schema["type"]).as_str()
        {
            Some("object") => self.object(schema, depth + 1, walk),
            None if schema["properties"].is_object() => self.object(schema, depth + 1, walk),
            Some("array") => self.array(schema, name, depth + 1, walk),
            Some("null") => Some(Shape::plain("null")),
            Some("boolean") => Some(Shape::plain("true")),
            Some("integer" | "number") => {
                let is_int32 = schema["format"] == "int32" || schema["connect.type"] == "int32";
                let fallback = Shape::integer(name, if is_int32 { 32 } else { 64 });
                walk.charge(self.leaf(schema, fallback, numbers(schema)))
            }
            _ => walk.charge(self.leaf(schema, formatted(schema, name), strings(schema))),
        };
        shape.or_else(|| types.contains(&"null".into()).then(|| Shape::plain("null")))
    }

    fn object(&mut self, schema: &Value, depth: usize, walk: &mut Walk) -> Option<Shape> {
        let required = Vec::from_iter(items(&schema["required"]).iter().filter_map(Value::as_str));
        let declared = schema["properties"].as_object().into_iter().flatten();
        let mut names = Vec::from_iter(declared.map(|(name, _)| name.as_str()));
        names.extend(required.iter().filter(|name| schema["properties"].get(name).is_none()));
        names.sort_by_key(|name| self.document.positions.get(*name).unwrap_or(&usize::MAX));
        let mut members = Vec::new();
        for name in names {
            let property =
                schema["properties"].get(name).unwrap_or(&schema["additionalProperties"]);
            let shape = self.shape(property, name, depth, walk);
            if required.contains(&name)
                || shape.as_ref().is_some_and(|shape| self.allows(property, &shape.render("", &[])))
            {
                members.push(Member { name: name.into(), shape: shape? });
            }
        }
        Some(Shape::Record(members))
    }

    fn array(
        &mut self,
        schema: &Value,
        name: &str,
        depth: usize,
        walk: &mut Walk,
    ) -> Option<Shape> {
        let prefix = items(schema.get("prefixItems").unwrap_or(&schema["items"]));
        let min = number(&schema["minItems"]).unwrap_or(0);
        let max = number(&schema["maxItems"]).unwrap_or(usize::MAX);
        let shapes: Vec<_> = (0..prefix.len().max(min).max(1).min(max))
            .map_while(|at| {
                self.shape(prefix.get(at).unwrap_or(&schema["items"]), name, depth, walk)
            })
            .collect();
        (shapes.len() >= min).then_some(Shape::Array(shapes))
    }

    /// If no candidate is valid, keeps the usual one, so that validation names the field.
    fn leaf(&mut self, schema: &Value, fallback: Shape, others: Vec<String>) -> Shape {
        let Shape::Leaf { text, token } = fallback else { return fallback };
        let mut candidates =
            Vec::from_iter(items(&schema["examples"]).iter().map(Value::to_string));
        // A time has to advance, so it comes before the examples.
        candidates.insert(if text.contains("{time") { 0 } else { candidates.len() }, text.clone());
        candidates.extend(schema.get("default").map(Value::to_string).into_iter().chain(others));
        let is_amount = schema["type"] == "number" && text != "{key}";
        let token = token.filter(|_| !is_amount).and_then(|token| {
            [token, r#""{uuid}""#.into()].into_iter().find(|token| self.allows(schema, token))
        });
        let text = candidates.into_iter().find(|text| self.allows(schema, text)).unwrap_or(text);
        Shape::Leaf { text, token }
    }
}

/// `schema` with the keywords of `part` in place of `keyword`.
fn replace(schema: &Value, keyword: &str, part: &Value) -> Value {
    let kept = schema.as_object().into_iter().flatten();
    let kept = kept.filter(|(key, _)| ![keyword, "definitions", "$defs"].contains(&key.as_str()));
    let mut merged = kept.map(|(key, value)| (key.clone(), value.clone())).collect();
    merge(&mut merged, part);
    merged
}

fn merge(target: &mut Value, part: &Value) {
    let Value::Object(target) = target else { return };
    let Value::Object(part) = part else { return };
    for (key, value) in part {
        match target.get_mut(key) {
            Some(Value::Array(list)) if key == "required" || key == "allOf" => {
                list.extend_from_slice(items(value))
            }
            Some(existing) => merge(existing, value),
            None => {
                target.insert(key.clone(), value.clone());
            }
        }
    }
}

fn formatted(schema: &Value, name: &str) -> Shape {
    let text = match schema["format"].as_str().unwrap_or_default() {
        "uuid" => return Shape::uuid(),
        "date-time" => return Shape::plain(ISO_TIME),
        "date" => "2025-01-15",
        "time" => "12:00:00Z",
        "duration" => "PT{index}S",
        "email" | "idn-email" => "user{key}@example.com",
        "hostname" | "idn-hostname" => "host{key}.example.com",
        "uri" | "url" | "iri" | "uri-reference" => "https://example.com/{key}",
        "ipv4" => "192.0.2.{key}",
        "ipv6" => "2001:db8::{key}",
        _ => return Shape::text(name),
    };
    Shape::plain(Value::from(text))
}

fn strings(schema: &Value) -> Vec<String> {
    let length = number(&schema["minLength"]).unwrap_or(1).min(TEMPLATE_BYTES);
    let common = ["USD", "US", "{key}", "12345", ""].map(String::from);
    let padded = ["x", "X", "1"].map(|letter| letter.repeat(length));
    let quoted = padded.iter().chain(&common).map(|text| format!("\"{text}\""));
    quoted.chain([Shape::uuid().render("", &[])]).collect()
}

/// The multiples next to each bound, and the middle of the range.
fn numbers(schema: &Value) -> Vec<String> {
    let step = decimal(&schema["multipleOf"]).filter(Signed::is_positive).unwrap_or(1.into());
    let keywords = ["minimum", "exclusiveMinimum", "maximum", "exclusiveMaximum"];
    let bounds = Vec::from_iter(keywords.iter().filter_map(|keyword| decimal(&schema[keyword])));
    let mut values = vec![step.clone()];
    for bound in &bounds {
        let multiple = (bound / &step).with_scale_round(0, RoundingMode::Floor) * &step;
        values.extend([&multiple + &step, &multiple - &step, multiple]);
    }
    values.push(bounds.iter().sum::<BigDecimal>().half());
    ["{key}".into()].into_iter().chain(values.iter().map(BigDecimal::to_plain_string)).collect()
}
