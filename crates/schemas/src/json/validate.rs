//! Checks a value against a JSON Schema.

use std::collections::BTreeSet;

use bigdecimal::{BigDecimal, Zero};
use serde_json::{Map, Value};

use super::load::JsonSchema;
use crate::limits::Budget;
use crate::value::{FieldError, items, number};

type Checked = Result<(), FieldError>;

impl JsonSchema {
    pub fn validate(&self, value: &Value) -> Checked {
        Validator::new(self).check(&self.root, value, 0)
    }
}

pub struct Validator<'a> {
    document: &'a JsonSchema,
    budget: Budget,
}

impl<'a> Validator<'a> {
    pub fn new(document: &'a JsonSchema) -> Self {
        Self { document, budget: Budget::for_record() }
    }

    pub fn check(&mut self, schema: &Value, value: &Value, depth: usize) -> Checked {
        if !schema.is_object() {
            return if schema == false {
                Err(FieldError::expected("no value", value))
            } else {
                Ok(())
            };
        }
        self.budget.consume(0, depth)?;
        let depth = depth + 1;
        for (keyword, argument) in schema.as_object().into_iter().flatten() {
            let holds = self.keyword(schema, keyword, value, depth)?;
            self.budget.check()?;
            if !holds {
                return Err(FieldError::expected(format!("`{keyword}` {argument}"), value));
            }
        }
        let prefix = items(schema.get("prefixItems").unwrap_or(&schema["items"]));
        let rest = &schema[if schema["items"].is_array() { "additionalItems" } else { "items" }];
        for (index, item) in items(value).iter().enumerate() {
            self.check(prefix.get(index).unwrap_or(rest), item, depth)
                .map_err(|e| e.within(index))?;
        }
        value.as_object().map_or(Ok(()), |object| self.object(schema, object, depth))
    }

    fn keyword(
        &mut self,
        schema: &Value,
        keyword: &str,
        value: &Value,
        depth: usize,
    ) -> Result<bool, FieldError> {
        let argument = &schema[keyword];
        let document = self.document;
        let mut check = |schema| self.check(schema, value, depth);
        match keyword {
            "$ref" => argument.as_str().and_then(|r| document.resolve(r)).map_or(Ok(()), check)?,
            "allOf" => items(argument).iter().try_for_each(check)?,
            "if" if check(argument).is_ok() => check(&schema["then"])?,
            "if" => check(&schema["else"])?,
            "not" => return Ok(check(argument).is_err()),
            "anyOf" => return Ok(items(argument).iter().any(|branch| check(branch).is_ok())),
            "oneOf" => return Ok(items(argument).iter().flat_map(check).count() == 1),
            "pattern" => {
                let regex = argument.as_str().and_then(|pattern| document.patterns.get(pattern));
                return Ok(regex
                    .zip(value.as_str())
                    .is_none_or(|(regex, text)| regex.is_match(text)));
            }
            _ => return Ok(assertion(schema, keyword, value).unwrap_or(true)),
        }
        Ok(true)
    }

    fn object(&mut self, schema: &Value, object: &Map<String, Value>, depth: usize) -> Checked {
        for (name, member) in object {
            let mut schemas = Vec::from_iter(schema["properties"].get(name));
            for (pattern, schema) in schema["patternProperties"].as_object().into_iter().flatten() {
                match self.document.patterns.get(pattern) {
                    Some(regex) if regex.is_match(name) => schemas.push(schema),
                    Some(_) => {}
                    None => schemas.push(&Value::Null),
                }
            }
            if schemas.is_empty() {
                if schema["additionalProperties"] == false {
                    let known = schema["properties"].as_object().into_iter().flat_map(Map::keys);
                    return Err(FieldError::unknown(name, known));
                }
                schemas.push(&schema["additionalProperties"]);
            }
            for schema in schemas {
                self.check(schema, member, depth).map_err(|error| error.within(name))?;
            }
        }
        let mut required = items(&schema["required"]).iter().filter_map(Value::as_str);
        required
            .find(|name| !object.contains_key(*name))
            .map_or(Ok(()), |name| Err(FieldError::missing(name)))
    }
}

pub fn decimal(value: &Value) -> Option<BigDecimal> {
    value.is_number().then(|| number(value))?
}

/// Returns `None` if the keyword is unknown or does not apply to the value.
fn assertion(schema: &Value, keyword: &str, value: &Value) -> Option<bool> {
    let argument = &schema[keyword];
    let equal = |other| other == value || decimal(other).is_some_and(|n| Some(n) == decimal(value));
    let order = || Some(decimal(value)?.cmp(&decimal(argument)?));
    Some(match keyword {
        "type" => items(argument).iter().chain([argument]).any(|name| has_type(value, name)),
        "const" => equal(argument),
        "enum" => items(argument).iter().any(equal),
        "minimum" if schema["exclusiveMinimum"] != true => order()?.is_ge(),
        "maximum" if schema["exclusiveMaximum"] != true => order()?.is_le(),
        "minimum" | "exclusiveMinimum" => order()?.is_gt(),
        "maximum" | "exclusiveMaximum" => order()?.is_lt(),
        "multipleOf" => (decimal(value)? % decimal(argument).filter(|n| !n.is_zero())?).is_zero(),
        "minLength" => value.as_str()?.chars().count() >= number(argument)?,
        "maxLength" => value.as_str()?.chars().count() <= number(argument)?,
        "minItems" => value.as_array()?.len() >= number(argument)?,
        "maxItems" => value.as_array()?.len() <= number(argument)?,
        "minProperties" => value.as_object()?.len() >= number(argument)?,
        "maxProperties" => value.as_object()?.len() <= number(argument)?,
        "uniqueItems" if argument == true => {
            BTreeSet::from_iter(items(value).iter().map(Value::to_string)).len()
                == items(value).len()
        }
        _ => return None,
    })
}

fn has_type(value: &Value, name: &Value) -> bool {
    name == match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(_) if name == "integer" => {
            return decimal(value).is_some_and(|n| n.is_integer());
        }
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    }
}
