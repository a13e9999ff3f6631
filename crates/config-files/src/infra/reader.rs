//! Reads the settings, counts and topics that all deployment formats have.

use crate::found::Found;
use crate::location::{Addition, KeyPath, Location, Pair, Syntax};
use crate::model::{Error, Format, Options, Origin, Scope, Value};
use crate::placeholder::Resolver;
use crate::properties;
use crate::yaml::Node;

pub struct Reader<'a> {
    resolver: Resolver<'a>,
    pub found: Found,
}

/// A topic as written.
pub struct TopicFields {
    pub name: Pair,
    pub partitions: Option<Pair>,
    pub replicas: Option<Pair>,
}

/// Java properties inside another file.
#[derive(Clone)]
pub struct Properties {
    pub text: String,
    pub location: Location,
    /// The line of the first property, if each has its own line in the file.
    pub first_line: Option<u32>,
}

impl Properties {
    pub fn of(node: &Node) -> Self {
        let text = node.text.clone().unwrap_or_default();
        let first_line = Some(node.text_line).filter(|line| *line > node.location.line());
        Self { text, location: node.location.clone(), first_line }
    }
}

pub fn children<'a>(node: &'a Node, path: &[&str]) -> &'a [Node] {
    node.get(path).map_or(&[], |it| &it.children)
}

/// Returns the value of a key. `under` is the path of `parent`.
pub fn field(parent: &Node, under: &str, key: &str) -> Option<Pair> {
    Some(Pair { location: location_of(parent, under, key), ..parent.get(&[key])?.pair(key)? })
}

/// Returns where a key is, or would be added.
pub fn location_of(parent: &Node, under: &str, key: &str) -> Location {
    let absent = || Location { prefix: String::new(), ..parent.location.clone() };
    let location = parent.get(&[key]).map_or_else(absent, |it| it.location.clone());
    Location { path: Some(KeyPath { under: under.to_owned(), key: key.to_owned() }), ..location }
}

/// Returns how to add a setting to a mapping in the file of `location`.
pub fn addition(scope: Scope, location: &Location, under: &str) -> Addition {
    let file = location.file().unwrap_or_default();
    Addition { scope: Some(scope), ..Addition::new(file, location.syntax, under, "{name}") }
}

/// Returns how to add a line to a broker's [`Properties`].
pub fn property_addition(location: &Location, under: &str) -> Addition {
    Addition { syntax: Syntax::Variable, ..addition(Scope::Broker, location, under) }
}

/// Returns the name of a resource for messages.
pub fn printable(name: &str) -> &str {
    if name.is_empty() || crate::secret::is_key(name) { name } else { "unnamed" }
}

impl<'a> Reader<'a> {
    pub fn new(file: &str, format: Format, part: &str, options: &'a Options) -> Self {
        let mut found = Found::new(file, format);
        found.part = Some(printable(part).to_owned());
        Self { resolver: Resolver::new(&[], options, false), found }
    }

    pub fn set(&mut self, scope: &Scope, name: &str, pair: &Pair) {
        let (value, location) = self.resolver.resolve(pair, &mut self.found);
        self.found.set(scope.clone(), name, value, location);
    }

    /// Reads a mapping of Kafka's names, whose path is `under`.
    pub fn mapping(&mut self, scope: &Scope, mapping: Option<&Node>, under: &str) {
        let Some(mapping) = mapping else { return };
        if mapping.text.is_some() || mapping.is_list && !mapping.children.is_empty() {
            let reason = "is not read: expected `name: value` lines under it";
            return self.found.unread(&mapping.location.origin, &mapping.key, reason);
        }
        for node in &mapping.children {
            let Some(mut pair) = node.pair(&node.key) else {
                let reason = "is not read: expected `name: value`";
                self.found.unread(&node.location.origin, &node.key, reason);
                continue;
            };
            pair.location.path = Some(KeyPath { under: under.to_owned(), key: node.key.clone() });
            self.set(scope, &node.key, &pair);
        }
    }

    /// Reads the settings of a broker.
    pub fn properties(&mut self, source: &Properties) -> Result<(), Error> {
        let file = source.location.file().unwrap_or_default().into();
        let parsed = properties::parse(&file, &source.text)
            .map_err(|it| Error::at(&source.location.origin, it.message, it.fix))?;
        let shift = |origin: &mut Origin| {
            if let Origin::Line { line, .. } = origin {
                *line = source.first_line.map_or(source.location.line(), |first| first + *line - 1);
            }
        };
        for mut note in parsed.notes {
            shift(&mut note.origin);
            self.found.notes.push(note);
        }
        if source.text.lines().any(|line| line.trim_start().starts_with('$')) {
            self.found.unread(&source.location.origin, "", "takes settings from an unknown value");
        }
        for mut pair in parsed.sections.into_iter().flat_map(|it| it.pairs) {
            shift(&mut pair.location.origin);
            if source.first_line.is_none() {
                pair.location.prefix.clear();
            }
            self.set(&Scope::Broker, &pair.key, &pair);
        }
        Ok(())
    }

    /// Returns the text of a field, or reports it as unread.
    pub fn text(&mut self, pair: &Pair) -> Option<String> {
        let needs = match self.resolver.resolve(pair, &mut self.found).0 {
            Value::Text(text) => return Some(text),
            Value::Unresolved(name) => name,
            Value::Secret => "a secret".to_owned(),
        };
        self.found.unread_pair(pair, &format!("needs the value of {needs}"));
        None
    }

    /// Returns a count, unless it is unknown or -1, which means the broker's default.
    pub fn count(&mut self, pair: Option<&Pair>) -> Result<Option<u32>, Error> {
        let Some(pair) = pair else { return Ok(None) };
        let Some(text) = self.text(pair).filter(|it| it != "-1") else { return Ok(None) };
        text.parse().map(Some).map_err(|_| {
            let message = format!("{} is not a whole number", pair.key);
            Error::at(&pair.location.origin, message, "write a number such as 3")
        })
    }

    /// Adds a topic, and returns its name if that is known.
    pub fn topic(&mut self, fields: &TopicFields) -> Result<Option<String>, Error> {
        let Some(name) = self.text(&fields.name) else { return Ok(None) };
        let partitions = self.count(fields.partitions.as_ref())?;
        let replicas = self.count(fields.replicas.as_ref())?;
        let origin = &fields.replicas.as_ref().unwrap_or(&fields.name).location.origin;
        if self.found.topics.contains_key(&name) {
            self.found.unread(origin, &name, "is defined twice; only the first definition is read");
            return Ok(None);
        }
        let Some(topic) = self.found.topic(&name, origin) else {
            self.found.unread_pair(&fields.name, "is not a topic name");
            return Ok(None);
        };
        topic.partitions = partitions;
        topic.replicas = replicas;
        if let Some(pair) = &fields.replicas {
            self.found.replica_locations.insert(name.clone(), pair.location.clone());
        }
        Ok(Some(name))
    }
}
