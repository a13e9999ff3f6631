//! Evaluates the literals, variables and locals of a Terraform module.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use hcl_edit::Span;
use hcl_edit::expr::{Expression, FuncCall, ObjectKey, Traversal, TraversalOperator};
use hcl_edit::structure::{Attribute, Body};
use hcl_edit::template::Element;

use super::files::Files;
use crate::location::{Location, Pair, Syntax};
use crate::model::Error;
use crate::secret::is_secret_name;

const MAX_DEPTH: usize = 48;
/// The size of the largest file to parse. The syntax tree is about 100 times larger.
const MAX_BYTES: usize = 2 << 20;

pub struct HclFile {
    pub name: Arc<str>,
    pub body: Body,
    text: String,
    line_starts: Vec<usize>,
}

#[derive(Clone)]
pub enum Data {
    Null,
    /// A scalar, in which each unknown part is `${NAME}`.
    Text(String),
    /// Text whose first line is at this location.
    Heredoc(String, Box<Location>),
    List(Vec<Data>),
    Map(BTreeMap<String, Field>),
}

/// A value, and the location of its key.
#[derive(Clone)]
pub struct Field {
    pub data: Data,
    pub location: Location,
}

impl Data {
    fn unknown(name: &str) -> Self {
        Self::Text(format!("${{{name}}}"))
    }

    fn unsupported() -> Self {
        Self::unknown("terraform-expression")
    }

    pub fn text(&self) -> String {
        match self {
            Self::Text(text) | Self::Heredoc(text, _) => text.clone(),
            Self::Null | Self::List(_) | Self::Map(_) => Self::unsupported().text(),
        }
    }

    fn is_unknown(&self) -> bool {
        matches!(self, Self::Text(text) if text.contains("${"))
    }

    fn size(&self) -> usize {
        128 + match self {
            Self::Null => 0,
            Self::Text(text) | Self::Heredoc(text, _) => text.len(),
            Self::List(items) => items.iter().map(Self::size).sum(),
            Self::Map(fields) => fields.iter().map(|(key, it)| key.len() + it.data.size()).sum(),
        }
    }

    fn get(self, key: &str) -> Self {
        let item = match self {
            _ if key != "key" && is_secret_name(key) => Some(Self::unknown("secret")),
            Self::Map(mut fields) => fields.remove(key).map(|it| it.data),
            Self::List(items) => key.parse().ok().and_then(|it| items.into_iter().nth(it)),
            Self::Null | Self::Text(_) | Self::Heredoc(..) => None,
        };
        item.unwrap_or_else(Self::unsupported)
    }
}

impl Field {
    pub fn pair(&self, key: &str) -> Pair {
        Pair { key: key.to_owned(), value: self.data.text(), location: self.location.clone() }
    }
}

impl HclFile {
    pub fn parse(name: &str, text: String) -> Result<Self, Error> {
        if text.len() > MAX_BYTES {
            let message = "the Terraform file is larger than 2 MiB";
            return Err(Error::new(None, message, "keep only the Kafka resources").in_file(name));
        }
        // The parser limits nesting. Its messages quote the file, so they are not passed on.
        let body = hcl_edit::parser::parse_body(&text).map_err(|it| {
            let line = u32::try_from(it.location().line()).ok();
            let is_deep = it.message().contains("depth");
            let message = if is_deep { "the HCL is nested too deeply" } else { "invalid HCL" };
            Error::new(line, message, "check this line with `terraform validate`").in_file(name)
        })?;
        let line_starts = [0].into_iter().chain(text.match_indices('\n').map(|(at, _)| at + 1));
        Ok(Self { name: name.into(), body, line_starts: line_starts.collect(), text })
    }

    pub fn location(&self, span: Option<Range<usize>>) -> Location {
        let line = self.line(span.unwrap_or_default().start);
        Location::new(&self.name, u32::try_from(line).unwrap_or(u32::MAX), Syntax::Hcl, "")
    }

    fn line(&self, offset: usize) -> usize {
        self.line_starts.partition_point(|start| *start <= offset)
    }

    /// Returns the location of a key, which can be replaced if it has one line to itself.
    fn key_location(&self, key: &impl Span, value: &Expression) -> Location {
        let prefix = || {
            let key = key.span()?;
            let value = value.span()?;
            let line = self.line(key.start);
            let end = self.line_starts.get(line).copied().unwrap_or(self.text.len());
            let before = self.text.get(self.line_starts[line - 1]..key.start)?;
            let after = self.text.get(value.end..end)?.trim_start_matches([' ', ',']).trim();
            let is_alone =
                before.trim().is_empty() && (after.is_empty() || after.starts_with(['#', '/']));
            Some(format!("{} = ", self.text.get(key).filter(|_| is_alone)?))
        };
        Location { prefix: prefix().unwrap_or_default(), ..self.location(key.span()) }
    }
}

#[derive(Clone, Copy)]
struct Definition<'a> {
    file: &'a HclFile,
    value: &'a Expression,
}

pub struct Module<'a> {
    pub files: &'a Files<'a>,
    /// By reference, such as `var.replicas`. A sensitive variable is `None`.
    definitions: BTreeMap<String, Option<Definition<'a>>>,
    /// Whether a type gives defaults to the attributes that a value omits.
    has_optional: bool,
}

impl<'a> Module<'a> {
    /// A later `.tfvars` file replaces the values of an earlier one.
    pub fn new(sources: &[&'a HclFile], files: &'a Files<'a>) -> Self {
        let mut definitions = BTreeMap::new();
        let define = |file, it: &'a Attribute| Some(Definition { file, value: &it.value });
        for &file in sources {
            for it in file.body.attributes() {
                definitions.insert(format!("var.{}", it.key.as_str()), define(file, it));
            }
            for it in file.body.get_blocks("locals").flat_map(|it| it.body.attributes()) {
                definitions.insert(format!("local.{}", it.key.as_str()), define(file, it));
            }
        }
        for &file in sources {
            for block in file.body.get_blocks("variable") {
                let name = format!("var.{}", block.labels.first().map_or("", |it| it.as_str()));
                let sensitive = block.body.get_attribute("sensitive");
                if sensitive.is_some_and(|it| it.value.as_bool() != Some(false)) {
                    definitions.insert(name, None);
                } else if let Some(default) = block.body.get_attribute("default") {
                    definitions.entry(name).or_insert(define(file, default));
                }
            }
        }
        let has_optional = sources.iter().any(|it| it.text.contains("optional("));
        Self { files, definitions, has_optional }
    }
}

/// Where an expression is evaluated.
#[derive(Clone, Copy)]
pub struct Context<'a> {
    pub module: &'a Module<'a>,
    pub file: &'a HclFile,
    /// The value of `each`.
    pub each: &'a Data,
    pub depth: usize,
}

impl Context<'_> {
    /// Returns an attribute that is not null.
    pub fn field(self, body: &Body, key: &str) -> Result<Option<Field>, Error> {
        let Some(Attribute { key, value, .. }) = body.get_attribute(key) else { return Ok(None) };
        let field =
            Field { data: self.evaluate(value)?, location: self.file.key_location(key, value) };
        Ok(Some(field).filter(|it| !matches!(it.data, Data::Null)))
    }

    fn evaluate(mut self, expression: &Expression) -> Result<Data, Error> {
        self.depth += 1;
        if self.depth > MAX_DEPTH {
            let message = "the expression refers to itself, or is nested too deeply";
            let origin = self.file.location(expression.span()).origin;
            return Err(Error::at(&origin, message, "simplify it"));
        }
        let data = match expression {
            Expression::Null(_) => Data::Null,
            Expression::Bool(it) => Data::Text(it.value().to_string()),
            Expression::Number(it) => Data::Text(it.value().to_string()),
            Expression::String(it) => Data::Text(it.value().clone()),
            Expression::Array(it) => Data::List(self.all(it.iter())?),
            Expression::Object(object) => {
                let mut fields = BTreeMap::new();
                for (key, value) in object.iter() {
                    let name = match key {
                        ObjectKey::Ident(it) => it.as_str().to_owned(),
                        ObjectKey::Expression(it) => self.evaluate(it)?.text(),
                    };
                    if name.contains("${") {
                        return Ok(Data::unsupported());
                    }
                    let location = self.file.key_location(key, value.expr());
                    fields.insert(name, Field { data: self.evaluate(value.expr())?, location });
                }
                Data::Map(fields)
            }
            Expression::StringTemplate(it) => Data::Text(self.template(it.iter())?),
            Expression::HeredocTemplate(it) => {
                let text = self.template(it.template.iter())?;
                let Range { start, end } = expression.span().unwrap_or_default();
                let line = self.file.line(start);
                // An interpolation with several lines shifts the following ones.
                if line + text.lines().count() + 1 == self.file.line(end) {
                    let first = self.file.line_starts.get(line).map(|it| *it..end);
                    Data::Heredoc(text, Box::new(self.file.location(first)))
                } else {
                    Data::Text(text)
                }
            }
            Expression::Parenthesis(it) => self.evaluate(it.inner())?,
            Expression::Conditional(it) => match self.evaluate(&it.cond_expr)?.text().as_str() {
                "true" => self.evaluate(&it.true_expr)?,
                "false" => self.evaluate(&it.false_expr)?,
                _ => Data::unsupported(),
            },
            Expression::FuncCall(it) => self.call(it)?,
            Expression::Traversal(it) => self.traverse(it)?,
            Expression::Variable(it) if it.as_str() == "each" => self.each.clone(),
            Expression::Variable(_)
            | Expression::UnaryOp(_)
            | Expression::BinaryOp(_)
            | Expression::ForExpr(_) => Data::unsupported(),
        };
        self.module.files.consume(&self.file.name, data.size() / 4)?;
        Ok(data)
    }

    fn all<'e>(self, items: impl Iterator<Item = &'e Expression>) -> Result<Vec<Data>, Error> {
        items.map(|it| self.evaluate(it)).collect()
    }

    fn template<'e>(self, elements: impl Iterator<Item = &'e Element>) -> Result<String, Error> {
        let mut text = String::new();
        for element in elements {
            match element {
                Element::Literal(it) => text.push_str(it),
                Element::Interpolation(it) => text.push_str(&self.evaluate(&it.expr)?.text()),
                Element::Directive(_) => text.push_str(&Data::unsupported().text()),
            }
        }
        Ok(text)
    }

    fn call(self, call: &FuncCall) -> Result<Data, Error> {
        let arguments = self.all(call.args.iter())?;
        Ok(match (call.name.name.as_str(), &arguments[..]) {
            ("tostring" | "tonumber" | "toset" | "tomap" | "tolist", [it]) => it.clone(),
            ("lookup", [map @ Data::Map(fields), key, default]) if !key.is_unknown() => {
                match fields.contains_key(&key.text()) || self.module.has_optional {
                    true => map.clone().get(&key.text()),
                    false => default.clone(),
                }
            }
            ("merge", _) => {
                let mut merged = BTreeMap::new();
                for argument in arguments {
                    let Data::Map(fields) = argument else { return Ok(Data::unsupported()) };
                    merged.extend(fields);
                }
                Data::Map(merged)
            }
            _ => Data::unsupported(),
        })
    }

    fn traverse(self, traversal: &Traversal) -> Result<Data, Error> {
        let mut keys = Vec::new();
        for operator in &traversal.operators {
            keys.push(match operator.value() {
                TraversalOperator::GetAttr(it) => it.as_str().to_owned(),
                TraversalOperator::Index(it) => self.evaluate(it)?.text(),
                TraversalOperator::LegacyIndex(_)
                | TraversalOperator::AttrSplat(_)
                | TraversalOperator::FullSplat(_) => return Ok(Data::unsupported()),
            });
        }
        let (data, keys) = match (traversal.expr.as_variable().map(|it| it.as_str()), &keys[..]) {
            (Some(root @ ("var" | "local")), [name, keys @ ..]) => (self.named(root, name)?, keys),
            (_, keys) => (self.evaluate(&traversal.expr)?, keys),
        };
        Ok(keys.iter().fold(data, |data, key| data.get(key)))
    }

    fn named(self, root: &str, name: &str) -> Result<Data, Error> {
        let variables = &self.module.files.options.variables;
        let given = variables.get(name).or(variables.get(&format!("TF_VAR_{name}")));
        Ok(match (self.module.definitions.get(&format!("{root}.{name}")), given) {
            _ if is_secret_name(name) => Data::unknown("secret"),
            (Some(None), _) => Data::unknown("secret"),
            (_, Some(value)) if root == "var" => Data::Text(value.clone()),
            (Some(Some(it)), _) => Context { file: it.file, ..self }.evaluate(it.value)?,
            (None, _) => Data::unknown(name),
        })
    }
}
