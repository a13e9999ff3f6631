//! Reads the fields of classes, structs and tables. It recognizes the usual forms of declarations,
//! and is no parser: a run shows whether the result is a valid input.

use std::collections::BTreeMap;

use seedlog_text::{contains_any, is_listed};

use super::shape::{Field, MAX_DEPTH, Shape};
use crate::repository::{CODE, File, Repository};
use crate::text::{
    after, capture, capture_all, group, has_word, head, regex, split_outside, tail, until_closed,
    words,
};

pub struct Declaration<'a> {
    pub name: &'a str,
    pub file: &'a File,
    is_enum: bool,
    is_snake_case: bool,
    /// The text between the name and the members, which names the supertypes.
    header: &'a str,
    body: &'a str,
}

/// A field as it is declared. One without a name is embedded.
struct Member {
    name: String,
    type_name: String,
}

pub struct Types<'a> {
    /// The nearest declaration is first.
    by_name: BTreeMap<&'a str, Vec<Declaration<'a>>>,
    is_snake_case: bool,
}

fn declarations(file: &File) -> Vec<Declaration<'_>> {
    /// A search of the whole file would be slow, so a pattern gets this much from a likely line.
    const MAX_HEADER_BYTES: usize = 1_000;
    let (keywords, start) = if file.has_extension("py") {
        ("class", regex!(r"^(class) (\w+)([^:]*):"))
    } else if file.has_extension("go") {
        ("struct", regex!(r"^(type |\t)(\w+)(?:\[.*\])? +(struct) *\{"))
    } else {
        let start = regex!(
            r"^.*?\b(enum class|class|record|interface|enum|struct|type) +([A-Z]\w*)",
            r"([^{(;]{0,200})[{(]"
        );
        ("class record interface enum struct type", start)
    };
    let mut all = Vec::new();
    let mut rest = file.text.as_str();
    while let Some(line) = rest.split_inclusive('\n').next() {
        let likely = contains_any(line, keywords).then(|| head(rest, MAX_HEADER_BYTES));
        let Some(found) = likely.and_then(|text| start.captures(text)) else {
            rest = &rest[line.len()..];
            continue;
        };
        rest = after(&found, rest);
        let body = if file.has_extension("py") {
            regex!(r"\n\S|\n\s+(async def|def|class) ").split(rest).next().unwrap_or(rest)
        } else {
            until_closed(rest)
        };
        all.push(Declaration {
            name: group(&found, 2),
            file,
            is_enum: found[1].starts_with("enum") || found[3].contains("Enum"),
            is_snake_case: tail(&file.text[..file.text.len() - rest.len()], 300)
                .contains("SnakeCase"),
            header: group(&found, 3),
            body,
        });
    }
    all
}

fn go_member(text: &str) -> Option<Member> {
    let code =
        text.strip_suffix('`').and_then(|rest| rest.rsplit_once('`')).map_or(text, |parts| parts.0);
    let tag = capture(regex!(r#"json:"([^",]+)"#), &text[code.len()..]);
    let parts = regex!(r"(?s)^(?:([A-Z]\w*)\s+(\S.*)|(\S+))$").captures(code.trim())?;
    let type_name = [group(&parts, 2), group(&parts, 3)].concat();
    (tag != Some("-")).then(|| Member { name: tag.unwrap_or(group(&parts, 1)).into(), type_name })
}

fn member(text: &str, file: &File, is_snake_case: bool) -> Option<Member> {
    if file.has_extension("go") {
        return go_member(text);
    }
    let code =
        regex!(r#"@[\w.:]+(\((?:"[^"]*"|[^()]|\([^()]*\))*\))?|^#?\[.*\]"#).replace_all(text, "");
    let form = if file.has_extension("java cs") {
        regex!(
            r"^(?:(?:private|public|protected|final|required)\s+)*",
            r"(?<type>[\w.]+(?:<.*>)?[\[\]?]*)\s+(?<name>\w+)\s*(?:$|=|\{\s*get)"
        )
    } else {
        regex!(
            r"^(?:(?:va[lr]|pub|public|private|readonly|override)\s+)*",
            r"(?<name>\w+)[?!]?\s*:\s*(?<type>[^=]+)"
        )
    };
    let parts = form.captures(code.trim())?;
    if regex!(r"@(JsonIgnore|Version|JsonBackReference)\b|ClassVar").is_match(text) {
        return None;
    }
    let alias =
        regex!(r#"(?:(?:JsonProperty|Serial\w*Name)\w*\((?:value *= *)?|alias=)["']([\w@$.-]+)"#);
    let own = if is_snake_case { words(&parts["name"]).join("_") } else { parts["name"].into() };
    // Jackson derives the name from the getter.
    let is_flag = file.has_extension("java") && code.contains("private boolean is");
    if is_flag && !alias.is_match(text) {
        return None;
    }
    let name = capture(alias, text).map_or(own, str::to_owned);
    Some(Member { name, type_name: parts["type"].trim().into() })
}

/// Returns a time in a pattern of Java's `DateTimeFormatter`.
fn formatted_time(pattern: &str) -> String {
    let field = regex!("'[^']*'|y+|M+|d+|[Hh]+|m+|s+|S+|X+|Z");
    let time =
        field.replace_all(pattern, |found: &regex_lite::Captures<'_>| match &found[0][..1] {
            "'" => found[0].replace('\'', ""),
            "y" => "2025".into(),
            "S" => "0".repeat(found[0].len()),
            "X" => "Z".into(),
            "Z" => "+0000".into(),
            _ => "10".into(),
        });
    time.into()
}

/// Returns the shape that the annotations, the tags or the default of a field call for.
fn constraint(name: &str, text: &str) -> Option<Shape> {
    if let Some(pattern) = capture(regex!(r#"JsonFormat\([^)]*pattern *= *"([^"]+)"#), text) {
        Some(Shape::fixed_text(&formatted_time(pattern)))
    } else if text.contains("{\n") {
        None
    } else if let Some(flag) = capture(regex!("(?i)= *(true|false)$"), text) {
        Some(Shape::Fixed(flag.to_lowercase()))
    } else if let Some(default) = capture(regex!(r#"= *["']([\w.:-]+)["']$"#), text) {
        Some(Shape::of_sample(name, &default.into()))
    } else if let Some(values) = capture(regex!(r"oneof=([\w -]+)"), text) {
        Some(choice(values.split(' ')))
    } else if regex!(r#"@IsUUID|(validate|binding):"[^"]*uuid|type:uuid"#).is_match(text) {
        Some(Shape::Uuid)
    } else {
        let is_email = regex!(r"@(Is)?Email\b|EmailStr").is_match(text);
        is_email.then(|| Shape::Example("user@example.com".into()))
    }
}

/// Such a field turns on special behavior, which an ordinary input does not ask for.
fn is_optional_switch(text: &str, shape: &Shape) -> bool {
    (matches!(shape, Shape::Choice(_)) || *shape == Shape::Fixed("true".into()))
        && regex!(r"= *(None|null)\b|\w\?:").is_match(text)
}

/// Returns a choice in which the values for a new record are first, and those for a failure last.
pub fn choice<'a>(values: impl Iterator<Item = &'a str>) -> Shape {
    let mut values = crate::text::distinct(values.map(str::to_owned));
    values.sort_by_cached_key(|value| {
        let late = "unknown unspecified none failed error rejected cancelled delete deleted";
        [has_word(value, late), !has_word(value, "new create created placed insert add c")]
    });
    if values.is_empty() { Shape::Text } else { Shape::Choice(values) }
}

impl Declaration<'_> {
    /// Returns the name with its package, for a class of the JVM.
    pub fn class_name(&self) -> Option<String> {
        let package = capture(regex!(r"(?m)^package ([\w.]+)"), &self.file.text)?;
        let is_nested = self.file.has_extension("java") && self.file.stem() != self.name;
        let outer = if is_nested { format!("{}$", self.file.stem()) } else { String::new() };
        self.file.has_extension("java kt").then(|| format!("{package}.{outer}{}", self.name))
    }

    fn symbols(&self) -> Shape {
        let constants = split_outside(self.body, ";").first().copied().unwrap_or("");
        let quoted = regex!(r#"["']([\w. -]+)["']"#);
        let uses_values = self.file.has_extension("py ts") || self.body.contains("@JsonValue");
        if uses_values && quoted.is_match(constants) {
            return choice(capture_all(quoted, constants));
        }
        let constants = split_outside(constants, ",\n").into_iter();
        choice(constants.filter_map(|constant| capture(regex!(r"^(\w+)"), constant)))
    }
}

impl<'a> Types<'a> {
    pub fn read(repository: &'a Repository, is_snake_case: bool) -> Types<'a> {
        let mut by_name: BTreeMap<&str, Vec<Declaration<'_>>> = BTreeMap::new();
        let files = repository.with_extension(CODE).filter(|file| !file.is_test());
        for declaration in files.flat_map(declarations) {
            by_name.entry(declaration.name).or_default().push(declaration);
        }
        Types { by_name, is_snake_case }
    }

    /// Returns the types that may be records.
    pub fn records(&self) -> impl Iterator<Item = &Declaration<'a>> {
        let roles = "service controller repository repo config configuration consumer producer \
                     handler listener application exception client server settings mapper group \
                     publisher processor module logger properties impl factory options app main";
        self.by_name.values().flatten().filter(|declaration| {
            !declaration.is_enum && !crate::text::ends_with_word(declaration.name, roles)
        })
    }

    /// Returns the declaration that a name in a file most likely refers to.
    pub fn find(&self, name: &str, from: &File) -> Option<&Declaration<'a>> {
        let all = self.by_name.get(name)?.iter();
        all.filter(|found| {
            found.file.path.extension() == from.path.extension() || from.has_extension("kt java")
        })
        .min_by_key(|found| {
            let package = found.file.directory().file_name().unwrap_or_default();
            let is_imported = from.text.contains(&format!("{}.{name}", package.display()));
            let is_beside = found.file.directory() == from.directory();
            [found.file.path != from.path, !is_imported, !is_beside]
        })
    }

    pub fn shape(&self, declaration: &Declaration<'a>, parents: &[&str]) -> Shape {
        if declaration.is_enum {
            return declaration.symbols();
        } else if parents.contains(&declaration.name) || parents.len() >= MAX_DEPTH {
            return Shape::Fixed("null".into());
        }
        let parents = [parents, &[declaration.name]].concat();
        let mut fields = Vec::new();
        let base = capture(regex!(r"(?:extends |^\(|^ *: *)(\w+)"), declaration.header);
        if let Some(base) = base.and_then(|name| self.find(name, declaration.file)) {
            fields.extend_from_slice(self.shape(base, &parents).fields());
        }
        for field in self.fields(declaration.body, declaration, &parents) {
            fields.retain(|inherited: &Field| inherited.name != field.name);
            fields.push(field);
        }
        Shape::Object(fields)
    }

    fn fields(&self, body: &str, owner: &Declaration<'a>, parents: &[&str]) -> Vec<Field> {
        let separators = match owner.file {
            file if file.has_extension("java cs") => ";,}",
            file if file.has_extension("go py") => "\n",
            file if file.has_extension("kt scala rs") => ",",
            _ => ";,\n",
        };
        let is_snake_case = self.is_snake_case || owner.is_snake_case;
        let mut fields = Vec::new();
        for text in split_outside(body, separators) {
            let Some(member) = member(text, owner.file, is_snake_case) else { continue };
            let shape = constraint(&member.name, text)
                .unwrap_or_else(|| self.resolve(&member.type_name, owner, parents));
            if member.name.is_empty() {
                fields.extend_from_slice(shape.fields());
            } else if !is_optional_switch(text, &shape) {
                fields.push(Field { name: member.name, shape });
            }
        }
        fields
    }

    fn resolve(&self, type_name: &str, owner: &Declaration<'a>, parents: &[&str]) -> Shape {
        let list = regex!(
            r"(?s)^\[\](.+)|(.+)\[\]$|^(?:\w*[lL]ist|\w*Set|Collection",
            r"|Array|Vec|Seq\w*)[<\[](.+)[>\]]"
        );
        let wrapper = regex!(r"(?s)^(?:Option|Optional|Annotated|Mapped|Union)[<\[](.+)[>\]]");
        let inner_parents = [parents, &[""]].concat();
        if parents.len() > 2 * MAX_DEPTH || is_listed("[]byte byte[]", type_name) {
            return Shape::Fixed("null".into());
        } else if let Some(item) = capture(list, type_name) {
            return Shape::list(self.resolve(item, owner, &inner_parents));
        } else if let Some(inner) = capture(wrapper, type_name) {
            return self.resolve(inner, owner, &inner_parents);
        } else if let Some(body) = capture(regex!(r"(?s)^(?:struct *)?\{(.*)\}"), type_name) {
            return Shape::Object(self.fields(body, owner, &inner_parents));
        } else if regex!(r#"^(Literal|["'])"#).is_match(type_name) {
            return choice(capture_all(regex!(r#"["']([\w. -]+)["']"#), type_name));
        }
        let name = capture(regex!(r"(?:\w+\.)*(\w+)"), type_name).unwrap_or("");
        let declared = self.find(name, owner.file).map(|found| self.shape(found, parents));
        declared.or_else(|| Shape::of_type(name)).unwrap_or_else(|| go_constants(name, owner.file))
    }
}

/// Returns the shape of a Go type such as `type Status string`.
fn go_constants(name: &str, file: &File) -> Shape {
    if file.text.contains(&format!("type {name} int")) {
        return Shape::Integer;
    } else if !file.text.contains(&format!("type {name} string")) {
        return Shape::Unknown;
    }
    let constants = regex!(r#"(\w+) *= *"([\w. -]+)""#).captures_iter(&file.text);
    choice(constants.filter(|constant| &constant[1] == name).map(|constant| group(&constant, 2)))
}

/// Returns each table that a text creates, with its columns.
pub fn tables(text: &str) -> Vec<Field> {
    let start = regex!(r#"(?i)create\s+table\s+(?:if not exists\s+)?([\w."`]+)\s*\("#);
    let mut tables = Vec::new();
    for table in start.captures_iter(text) {
        let mut columns = Vec::new();
        for line in split_outside(until_closed(after(&table, text)), ",") {
            if let Some(column) = regex!(r#"(?m)^\s*["`]?(\w+)["`]?\s+(\w+)"#).captures(line)
                && !is_listed(
                    "primary foreign unique constraint key index",
                    &column[1].to_lowercase(),
                )
            {
                let shape = Shape::of_type(&column[2]).unwrap_or(Shape::Unknown);
                columns.push(Field { name: column[1].into(), shape });
            }
        }
        tables
            .push(Field { name: table[1].replace(['"', '`'], ""), shape: Shape::Object(columns) });
    }
    tables
}
