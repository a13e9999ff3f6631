//! Corrects an input by the error messages of common libraries.

use seedlog_text::{contains_any, letters};

use super::candidate::Candidate;
use super::shape::Shape;
use super::types::choice;
use crate::text::{capture, capture_all, distinct, regex, words};

/// Replaces the shape of each field with a name.
fn set(shape: &mut Shape, name: &str, new: &Shape) {
    shape.for_each_field(&mut |field| {
        if letters(&field.name) == letters(name) {
            field.shape = new.clone();
        }
    });
}

pub fn add_missing_fields(shape: &mut Shape, log: &str) {
    let missing = regex!(
        r#"(?m)KeyError[:(] ?['"](\w+)|(?i:error|failed)[^'\n]*: '(\w+)'$"#,
        r#"|^([\w.]+)\n\s*[fF]ield required|"missing","loc":\["body","(\w+)"\]"#,
        r"|(?i:missing (?:required |creator )*(?:field|key|property)s?",
        r#"|required property)[:\[ `'"\\]+(\w+)"#,
        r#"|(\w+)['"\\]* (?:is (?:a )?required|must not be (?:null|blank|empty)|cannot be null)"#,
        r#"|null value in column \\?"(\w+)|Field validation for '(\w+)' failed on the 'required'"#,
        r"|required positional arguments?: '(\w+)|Argument `(\w+)` is missing"
    );
    for name in distinct(capture_all(missing, log)) {
        let is_known = shape.fields().iter().any(|field| field.name == name);
        if !is_known {
            shape.at(&name.split('.').collect::<Vec<_>>());
        } else if log.contains("KeyError") {
            shape.for_each_field(&mut |field| {
                if matches!(field.shape, Shape::Object(_)) {
                    field.shape.at(&[name]);
                }
            });
        }
    }
}

fn correct_types(shape: &mut Shape, log: &str) {
    let go = regex!(r"struct field [\w.]*\.(?<field>\w+) of type (?:\w+\.)?(?<type>\w+)");
    let jackson =
        regex!(r#"(?:of type|instance of) `[\w.]*\.(?<type>\w+)`.*\n?.*\["(?<field>\w+)"\]\)"#);
    let pydantic =
        regex!(r"(?<field>\w+)\n\s*(?:Input should be|value is not) a valid (?<type>\w+)");
    let validator = regex!(r#"(?<field>\w+)['"\\]* must be an? (?:valid )?(?<type>\w+)"#);
    let mongoose = regex!(r#"Cast to (?<type>\w+) failed .*? at path "(?<field>\w+)"#);
    let mysql = regex!(r"Incorrect (?<type>\w+) value: .*? for column \S*?(?<field>\w+)['`] ");
    for pattern in [go, jackson, pydantic, validator, mongoose, mysql] {
        for found in pattern.captures_iter(log) {
            let is_mysql_time = found[0].starts_with("Incorrect datetime");
            let name = if is_mysql_time { "LocalDateTime" } else { &found["type"] };
            if let Some(expected) = Shape::of_type(name) {
                set(shape, &found["field"], &expected);
            }
        }
    }
    let jackson = regex!(r#"Enum class: \[(?<values>[^\]]+)\].*\n?.*\["(?<field>\w+)"\]\)"#);
    let others = regex!(
        r#"(?<field>\w+)(?:\n\s*Input should be '|['"\\]* must be one of"#,
        r"(?: the following values)?)(?<values>[\w ,:'\[-]+)"
    );
    for found in jackson.captures_iter(log).chain(others.captures_iter(log)) {
        set(shape, &found["field"], &choice(capture_all(regex!(r"([\w-]+)"), &found["values"])));
    }
}

/// Makes numbers or UUIDs of the fields that an error without a name may be about.
fn correct_unnamed(shape: &mut Shape, log: &str) {
    let uuid = regex!("(?i)(for|of) type uuid|uuid = |invalid uuid|badly formed hexadecimal UUID");
    let number = regex!(
        r"for type (integer|bigint|numeric|double)",
        r"|could not convert string to float|literal for int",
        r"|(unsupported operand|not supported between|multiply sequence",
        r"|format code).*'(str|float)'|toFixed is not"
    );
    let needs_uuid = uuid.is_match(log);
    let needs_number = number.is_match(log);
    shape.for_each_field(&mut |field| {
        let last = words(&field.name).pop().unwrap_or_default();
        let may_be_number = last != "id" || contains_any(log, "integer bigint int()");
        if needs_uuid && last == "id" && field.shape != Shape::Integer {
            field.shape = Shape::Uuid;
        } else if needs_number
            && may_be_number
            && field.shape == Shape::Unknown
            && !contains_any(&last, "name mail time date currency")
            && last != "at"
        {
            field.shape = Shape::Integer;
        }
    });
}

/// Returns a candidate without the faults that the application has logged, if it names any.
pub fn repair(candidate: &Candidate, log: &str) -> Option<Candidate> {
    let mut repaired = candidate.clone();
    match capture(regex!(r"received by (Long|Integer)Deserializer|parsing data into (UUID)"), log) {
        Some("Long") => repaired.encoding.key = Some("{token:int64}".into()),
        Some("Integer") => repaired.encoding.key = Some("{token:int32}".into()),
        Some(_) => repaired.encoding.key = Some("{uuid}".into()),
        None if log.contains("'key-") || log.contains("string: \"key-") => {
            repaired.encoding.key = Some("{token}".into())
        }
        None => {}
    }
    if log.contains("not in the trusted packages") {
        repaired.encoding.headers.clear();
    }
    if let Shape::Object(fields) = &mut repaired.shape {
        let unknown = regex!(
            r#"(?:Unrecognized field|unknown field|unexpected keyword argument) [\\"']+(\w+)"#
        );
        let mut rejected: Vec<&str> = capture_all(unknown, log).collect();
        // Hibernate takes an entity with an ID for an existing one.
        rejected.extend(log.contains("unsaved-value mapping").then_some("id"));
        fields.retain(|field| !rejected.contains(&field.name.as_str()));
        add_missing_fields(&mut repaired.shape, log);
        correct_types(&mut repaired.shape, log);
        correct_unnamed(&mut repaired.shape, log);
    }
    let values = repaired.values();
    let is_changed = repaired.encoding != candidate.encoding || values != candidate.values();
    (is_changed && !values.is_empty()).then_some(repaired)
}
