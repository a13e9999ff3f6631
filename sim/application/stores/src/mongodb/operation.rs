//! Finds what a command reads and writes.

use std::time::{Duration, SystemTime};

use seedlog_proxy::{Statement, Verb};

use super::bson::{Document, Value};
use super::catalog::{Namespace, time_until};
use super::text::add_scalars;

/// The commands that are known to touch no documents, in lower case.
const INERT: &str = "aborttransaction authenticate buildinfo collmod collstats committransaction \
    connectionstatus create createindexes createuser currentop datasize dbstats dropindexes \
    endsessions explain getcmdlineopts getdefaultrwconcern getlasterror getlog getnonce \
    getparameter hello hostinfo ismaster killcursors killsessions listcollections listcommands \
    listdatabases listindexes logout ping refreshsessions replsetgetconfig replsetgetstatus \
    replsetinitiate rolesinfo saslcontinue saslstart serverstatus startsession usersinfo \
    whatsmyuri atlasversion";
/// The update operators whose result does not depend on the old value.
const ASSIGNMENTS: [&str; 4] = ["$set", "$setOnInsert", "$unset", "$currentDate"];
/// The update operators that write only what is missing.
const CONDITIONAL: [&str; 2] = ["$setOnInsert", "$addToSet"];
/// A later date is taken for data.
const MAX_LEASE: Duration = Duration::from_hours(1);
const MAX_COMMAND_NAME: usize = 40;

/// A read, a write, or one item of a bulk write.
#[derive(Clone, Debug)]
pub struct Operation {
    pub command: String,
    pub namespace: Namespace,
    pub statement: Statement,
    /// Whether it leaves a document that it matches as it is if that has its values already.
    pub is_conditional: bool,
    /// Whether it can change several documents.
    pub is_multiple: bool,
    /// Whether its cursor waits for new data.
    pub is_tailing: bool,
    /// The documents or the fields that it assigns.
    pub assigned: Vec<Value>,
    /// A field that its filter requires to be before some date.
    deadline_field: Option<String>,
}

impl Operation {
    fn new(command: &str, verb: Verb, namespace: Namespace, filter: &Value) -> Operation {
        let mut statement = Statement {
            verb,
            object: namespace.collection.clone(),
            values: Vec::new(),
            filter: Vec::new(),
            overwrites: false,
        };
        add_scalars(filter, &mut statement.values);
        add_compared(filter, &mut statement.filter);
        Operation {
            command: command.into(),
            namespace,
            statement,
            is_conditional: false,
            is_multiple: false,
            is_tailing: false,
            assigned: Vec::new(),
            deadline_field: deadline_field(filter),
        }
    }

    /// Returns a possible write.
    pub fn unknown(command: &str, content: &Value) -> Operation {
        let name = command.chars().filter(char::is_ascii_alphanumeric).take(MAX_COMMAND_NAME);
        let name = String::from_iter(name);
        Operation::new(&name, Verb::Call, Namespace::default(), &Value::Null).with_values(content)
    }

    fn with_values(mut self, value: &Value) -> Operation {
        add_scalars(value, &mut self.statement.values);
        self
    }

    /// Returns the length of the lease, if it moves a date that has passed into the near future.
    pub fn lease(&self, now: SystemTime) -> Option<Duration> {
        let length = time_until(self.assigned.first()?.get(self.deadline_field.as_ref()?), now)?;
        (!length.is_zero() && length <= MAX_LEASE).then_some(length)
    }

    pub fn is_read(&self) -> bool {
        self.statement.verb == Verb::Select
    }
}

/// Returns the field that has the items of a write command.
pub fn items_field(command: &Document) -> Option<&'static str> {
    match command.first_name() {
        "insert" => Some("documents"),
        "update" => Some("updates"),
        "delete" => Some("deletes"),
        "bulkWrite" => Some("ops"),
        _ => None,
    }
}

pub fn is_ordered(command: &Document) -> bool {
    !command.has("ordered") || command.get("ordered").is_true()
}

pub fn operations(command: &Document) -> Vec<Operation> {
    let name = command.first_name();
    let collection = command.get(if name == "getMore" { "collection" } else { name }).text();
    let database = command.get("$db").text().unwrap_or_default();
    let namespace = Namespace::new(database, collection.unwrap_or_default());
    if let Some(field) = items_field(command) {
        let items = command.get(field).items().iter();
        let writes = items.map(|item| write_item(command, namespace.clone(), item));
        return writes.map(|write| write.with_values(command.get("let"))).collect();
    }
    let operation = match &*name.to_ascii_lowercase() {
        "getmore" if namespace.collection.starts_with("$cmd") => return Vec::new(),
        "find" | "getmore" => Operation {
            is_tailing: command.get("tailable").is_true(),
            ..Operation::new("find", Verb::Select, namespace, command.get("filter"))
        },
        "count" | "distinct" => Operation::new(name, Verb::Select, namespace, command.get("query")),
        "aggregate" => aggregate(namespace, command.get("pipeline")),
        "findandmodify" => find_and_modify(namespace, command),
        "drop" => Operation::new(name, Verb::Delete, namespace, &Value::Null),
        lower if INERT.split(' ').any(|inert| inert == lower) => return Vec::new(),
        _ => Operation::unknown(name, &command.clone().into()),
    };
    if operation.is_read() && operation.namespace.is_internal() {
        return Vec::new();
    }
    vec![operation.with_values(command.get("let"))]
}

fn write_item(command: &Document, mut namespace: Namespace, item: &Value) -> Operation {
    let mut name = command.first_name();
    let mut document = item;
    let mut filter = item.get("q");
    let mut change = item.get("u");
    if name == "bulkWrite" {
        name = item.document().map_or("", Document::first_name);
        let target = item.get(name).count().and_then(|at| command.get("nsInfo").items().get(at));
        namespace = Namespace::parse(target.and_then(|info| info.get("ns").text()).unwrap_or(""));
        document = item.get("document");
        filter = item.get("filter");
        change = item.get("updateMods");
    }
    let operation = match name {
        "insert" => return insert(namespace, document),
        "update" => update(namespace, filter, change, item.get("upsert").is_true()),
        "delete" => Operation::new(name, Verb::Delete, namespace, filter),
        _ => Operation::unknown(name, item),
    };
    let is_multiple = item.get("multi").is_true() || item.get("limit").integer() == Some(0);
    Operation { is_multiple, ..operation.with_values(item.get("arrayFilters")) }
}

fn insert(namespace: Namespace, document: &Value) -> Operation {
    let mut operation = Operation::new("insert", Verb::Insert, namespace, &Value::Null);
    operation.statement.overwrites = true;
    operation.assigned.push(document.clone());
    add_scalars(document, &mut operation.statement.values);
    // The first value identifies a marker or a lock, which a generated ID does not.
    let first = document.document().and_then(|document| document.fields.first());
    if first.is_some_and(|field| field.name == "_id" && matches!(field.value, Value::ObjectId(_))) {
        operation.statement.values.rotate_left(1);
    }
    operation
}

/// The change is a replacement, a document of operators, or a pipeline.
fn update(namespace: Namespace, filter: &Value, change: &Value, is_upsert: bool) -> Operation {
    let mut operation = if is_upsert {
        Operation::new("upsert", Verb::Insert, namespace, filter)
    } else {
        Operation::new("update", Verb::Update, namespace, filter)
    };
    match change.document() {
        Some(operators) if operators.first_name().starts_with('$') => {
            operation.statement.overwrites = has_only(operators, &ASSIGNMENTS);
            operation.is_conditional = has_only(operators, &CONDITIONAL);
            operation.assigned =
                vec![change.get("$set").clone(), change.get("$setOnInsert").clone()];
        }
        Some(_) => {
            operation.statement.overwrites = true;
            operation.assigned.push(change.clone());
        }
        None => {}
    }
    operation.with_values(change)
}

fn has_only(document: &Document, names: &[&str]) -> bool {
    document.fields.iter().all(|field| names.contains(&&*field.name))
}

fn find_and_modify(namespace: Namespace, command: &Document) -> Operation {
    let filter = command.get("query");
    if command.get("remove").is_true() {
        return Operation::new("findOneAndDelete", Verb::Delete, namespace, filter);
    }
    let update = update(namespace, filter, command.get("update"), command.get("upsert").is_true());
    Operation { command: "findAndModify".into(), ..update.with_values(command.get("arrayFilters")) }
}

fn aggregate(source: Namespace, pipeline: &Value) -> Operation {
    let first = pipeline.items().first().unwrap_or(&Value::Null);
    let last = pipeline.items().last().and_then(Value::document);
    if let Some(stage) = last.filter(|stage| matches!(stage.first_name(), "$out" | "$merge")) {
        let name = stage.first_name();
        let mut target = stage.get(name);
        if *target.get("into") != Value::Null {
            target = target.get("into");
        }
        let database = target.get("db").text().unwrap_or(&source.database);
        let collection = target.text().or(target.get("coll").text()).unwrap_or_default();
        let namespace = Namespace::new(database, collection);
        return Operation::new(name, Verb::Insert, namespace, &Value::Null).with_values(pipeline);
    }
    if first.get("$changeStream").document().is_some() {
        let watch = Operation::new("watch", Verb::Select, source, &Value::Null);
        return Operation { is_tailing: true, ..watch };
    }
    let mut read = Operation::new("aggregate", Verb::Select, source, &Value::Null);
    add_compared(first.get("$match"), &mut read.statement.filter);
    read.with_values(pipeline)
}

/// Appends the values that a filter compares for equality.
fn add_compared(filter: &Value, compared: &mut Vec<Vec<u8>>) {
    let Some(conditions) = filter.document() else { return add_scalars(filter, compared) };
    for condition in &conditions.fields {
        match &*condition.name {
            "$and" | "$or" | "$in" => {
                for item in condition.value.items() {
                    add_compared(item, compared);
                }
            }
            name if name == "$eq" || !name.starts_with('$') => {
                add_compared(&condition.value, compared);
            }
            _ => {}
        }
    }
}

fn deadline_field(filter: &Value) -> Option<String> {
    filter.document()?.fields.iter().find_map(|field| {
        if ["$lt", "$lte"].iter().any(|name| matches!(field.value.get(name), Value::Date(_))) {
            return Some(field.name.clone());
        }
        field.value.items().iter().find_map(deadline_field)
    })
}
