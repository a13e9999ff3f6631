//! Reads `[[app]]` and `[[feed]]`.

use std::collections::BTreeMap;
use std::sync::Arc;

use seedlog::config::{AppConfig, ConsumerConfig, Delivery, ProducerConfig, Setting as _};
use seedlog::ids::TopicName;
use seedlog::time::Duration;
use seedlog_world::value::{Ratio, Span};

use super::catalog::{Resolved, Section};
use super::read::{Table, known_topics, ms, suggestion, u32_of};
use super::text::Error;
use super::topics::Topic;
use crate::app::{AppTable, FeedTable, Registry, STORE, TableError, ValueFormat};

/// The context in which `[[app]]` and `[[feed]]` tables are read.
pub struct AppDefaults<'a> {
    pub registry: &'a Registry,
    pub topics: &'a [Topic],
    /// The `[consumer]` and `[producer]` settings, which are an application's defaults.
    pub consumer: &'a ConsumerConfig,
    pub producer: &'a ProducerConfig,
    /// The default settings of transactional producers.
    pub transactional: &'a ProducerConfig,
}

impl<'a> AppDefaults<'a> {
    pub(super) fn new(
        registry: &'a Registry,
        topics: &'a [Topic],
        consumer: &'a ConsumerConfig,
        producer: &'a ProducerConfig,
        transactional: &'a ProducerConfig,
    ) -> Self {
        AppDefaults { registry, topics, consumer, producer, transactional }
    }

    fn topic_names(&self) -> Vec<&str> {
        self.topics.iter().map(|topic| &*topic.name).collect()
    }
}

/// Reads all `[[app]]` tables.
///
/// # Errors
/// Returns the first error, with its location and a suggested fix.
pub fn apps(root: &mut Table<'_>, defaults: &AppDefaults<'_>) -> Result<Vec<Arc<AppTable>>, Error> {
    let mut apps = Vec::new();
    for table in root.tables("app")? {
        let app = app(table, defaults, &apps)?;
        apps.push(Arc::new(app));
    }
    Ok(apps)
}

/// Reads all `[[feed]]` tables.
///
/// # Errors
/// Returns the first error, with its location and a suggested fix.
pub fn feeds(
    root: &mut Table<'_>,
    defaults: &AppDefaults<'_>,
) -> Result<Vec<Arc<FeedTable>>, Error> {
    root.tables("feed")?.into_iter().map(|table| Ok(Arc::new(feed(table, defaults)?))).collect()
}

/// Reads the `kind` of a table.
fn kind(table: &mut Table<'_>, section: &str, known: &[&str]) -> Result<String, Error> {
    match table.string("kind")? {
        Some(name) if known.contains(&&*name) => Ok(name),
        Some(name) => {
            let message = format!("unknown {section} kind {name:?}");
            Err(table.invalid("kind", message, &suggestion(&name, known)))
        }
        None => {
            let fix = format!("add kind = {:?}", known.first().unwrap_or(&"mine"));
            Err(table.invalid("kind", "missing key", &fix))
        }
    }
}

/// Reads the `format` of a table, which must be one that its kind supports.
fn format(table: &mut Table<'_>, kind: &str, known: &[ValueFormat]) -> Result<ValueFormat, Error> {
    let Some(name) = table.string("format")? else { return Ok(known[0]) };
    if let Some(format) = known.iter().find(|format| format.name() == name) {
        return Ok(*format);
    }
    let message = match ValueFormat::ALL.iter().any(|format| format.name() == name) {
        true => format!("kind {kind} does not support the format {name}"),
        false => format!("unknown format {name:?}"),
    };
    let names: Vec<&str> = known.iter().map(|format| format.name()).collect();
    Err(table.invalid("format", message, &format!("one of: {}", names.join(", "))))
}

/// Reads a list of the scenario's topics from `key`.
fn topics(
    table: &mut Table<'_>,
    key: &'static str,
    defaults: &AppDefaults<'_>,
) -> Result<Vec<TopicName>, Error> {
    let named = table.strings(key)?;
    known_topics(table, key, named, &defaults.topic_names())
}

/// Reads the changelog topic. `none` or an empty name means no changelog, so `--set` can remove it.
fn changelog(
    table: &mut Table<'_>,
    defaults: &AppDefaults<'_>,
) -> Result<Option<TopicName>, Error> {
    let mut named = table.strings("changelog")?;
    named.retain(|(_, name)| !name.is_empty() && name != "none");
    Ok(known_topics(table, "changelog", named, &defaults.topic_names())?.pop())
}

/// Returns an input topic that the application's own output reaches through other applications.
fn find_cycle<'a>(app: &'a AppTable, others: &'a [Arc<AppTable>]) -> Option<&'a TopicName> {
    let mut reached: Vec<&TopicName> = app.output.iter().collect();
    let mut next = 0;
    while let Some(topic) = reached.get(next).copied() {
        next += 1;
        let readers = others.iter().filter(|other| other.input.contains(topic));
        for output in readers.flat_map(|reader| reader.output.iter().chain(&reader.changelog)) {
            if !reached.contains(&output) {
                reached.push(output);
            }
        }
    }
    reached.into_iter().find(|topic| app.input.contains(topic))
}

/// Rejects an application that lacks a topic or a group, or that would read its own output.
fn validate_topics(
    table: &Table<'_>,
    app: &AppTable,
    defaults: &AppDefaults<'_>,
    others: &[Arc<AppTable>],
) -> Result<(), Error> {
    if app.input.is_empty() {
        let fix = "name one of the scenario's topics";
        return Err(table.invalid("input", "the application has no input topic", fix));
    }
    if app.group.is_empty() {
        let fix = "set a name, or remove the line";
        return Err(table.invalid("group", "the group id is empty", fix));
    }
    let looped = |topic: &&TopicName| app.input.contains(topic);
    let outputs = app.output.iter().find(looped).map(|topic| ("output", topic));
    let logs = app.changelog.iter().find(looped);
    if let Some((key, topic)) = outputs.or(logs.map(|topic| ("changelog", topic))) {
        let message =
            format!("the application would read its own output: {topic:?} is also an input");
        return Err(table.invalid(key, message, "use another topic"));
    }
    if let Some(topic) = find_cycle(app, others) {
        let message =
            format!("the earlier applications route this output back to the input {topic:?}");
        let fix = "use a topic that none of them reads, or records would loop forever";
        return Err(table.invalid("output", message, fix));
    }
    let partitions = |name: &TopicName| {
        defaults.topics.iter().find(|topic| topic.name == *name).map(|topic| topic.partitions)
    };
    if let Some(changelog) = &app.changelog
        && (app.input.len() > 1 || partitions(changelog) != partitions(&app.input[0]))
    {
        let fix = "use a single input topic, and give the changelog the same number of partitions";
        let message = "the changelog is not co-partitioned with the input";
        return Err(table.invalid("changelog", message, fix));
    }
    if app.output.is_empty() && app.kind.needs_output() {
        let message = "the application has no output topic";
        let fix = "name one of the scenario's topics";
        return Err(table.error("output", table.location_of("input"), message, fix));
    }
    Ok(())
}

/// Reads one `[[app]]`. `others` are the applications that precede it.
fn app(
    mut table: Table<'_>,
    defaults: &AppDefaults<'_>,
    others: &[Arc<AppTable>],
) -> Result<AppTable, Error> {
    let name = kind(&mut table, "application", &defaults.registry.app_names())?;
    let kind = defaults.registry.app(&name).expect("the kind is in the registry");

    let mut app = AppTable {
        instances: table.number("instances", 1, 100)?.map_or(1, u32_of),
        input: topics(&mut table, "input", defaults)?,
        output: topics(&mut table, "output", defaults)?,
        changelog: changelog(&mut table, defaults)?,
        store: table.boolean("store")?.unwrap_or(false),
        group: table.word("group")?.unwrap_or_else(|| name.clone()).into(),
        is_static: table.boolean("static")?.unwrap_or(false),
        format: format(&mut table, &name, kind.formats())?,
        topics: defaults.topics.iter().map(|topic| topic.name.clone()).collect(),
        config: AppConfig::default(),
        consumer: defaults.consumer.clone(),
        producer: defaults.producer.clone(),
        expected_outputs: defaults.registry.expected_outputs(&name),
        own: BTreeMap::new(),
        name: name.into(),
        kind,
    };
    validate_topics(&table, &app, defaults, others)?;

    let mut settings = BTreeMap::new();
    for (location, key, value) in table.clone().settings() {
        let app_keys = defaults.registry.keys(&app.name);
        let result = set(&mut app, app_keys, &key, &value);
        result.map_err(|(message, fix)| table.error(&key, location, message, &fix))?;
        settings.insert(key, location);
    }
    settings.insert("changelog".into(), table.location_of("changelog"));
    app.store |= app.kind.wants_store();
    let named = app.config.delivery;
    app.config.delivery = app.kind.delivery().unwrap_or(named);
    if app.is_exactly_once() {
        let given = std::mem::replace(&mut app.producer, defaults.transactional.clone());
        for name in ProducerConfig::NAMES.iter().filter(|name| settings.contains_key(**name)) {
            let value = given.get(name).expect("the setting name is known");
            app.producer.set(name, &value).expect("a printed setting can be parsed");
        }
    }
    if let Some((key, message, fix)) =
        inapplicable_key(&app, named, |key| settings.contains_key(key))
    {
        return Err(table.error(key, settings[key], message, fix));
    }
    if let Some((key, message, fix)) = app.kind.refuses(&app) {
        let location = table.location_of(if key == "changelog" { key } else { "input" });
        return Err(table.error(key, location, message, fix));
    }
    if let Some(topic) = app.kind.writes(&app).iter().find(|topic| !app.topics.contains(topic)) {
        let message =
            format!("the application writes to the topic {topic:?}, which is not defined");
        return Err(table.error("", table.place(), message, "add it with [[topics]]"));
    }
    Ok(app)
}

/// Returns a key that does not apply to the delivery mode, with the problem and a suggested fix.
fn inapplicable_key(
    app: &AppTable,
    named: Delivery,
    has: impl Fn(&str) -> bool,
) -> Option<TableError> {
    let delivery = app.config.delivery;
    if has("delivery") && named != delivery {
        let message = format!("this {} application supports only {}", app.name, delivery.print());
        return Some(("delivery", message, "remove the key"));
    }
    // If the kind fixes the delivery mode, these keys apply to its other designs.
    if app.kind.delivery().is_some() {
        return None;
    }
    if has("workers") && app.is_exactly_once() {
        let message = "exactly-once processes records one at a time";
        return Some(("workers", message.into(), "remove the key"));
    }
    if app.changelog.is_some() && !app.is_exactly_once() {
        let fix = "set delivery = \"exactly-once\", or changelog = \"none\"";
        return Some(("changelog", "a changelog requires exactly-once delivery".into(), fix));
    }
    None
}

/// Applies one setting to the application's kind, its runtime or its clients.
fn set(
    app: &mut AppTable,
    app_keys: &[Arc<str>],
    key: &str,
    value: &str,
) -> Result<(), (String, String)> {
    let plain = |message: String| (message, String::new());
    if app.kind.keys().contains(&key) {
        return app.kind.set(key, value).map_err(plain);
    }
    if app_keys.iter().any(|name| **name == *key) {
        app.own.insert(key.into(), value.into());
        return Ok(());
    }
    let resolve = |section: Section| section.resolve(None, key, value);
    let resolved = resolve(Section::Consumer).or_else(|| resolve(Section::Producer));
    let (key, value) = match &resolved {
        Some(Resolved { setting: Some((key, value)), warning: None }) => (*key, value.as_str()),
        Some(Resolved { setting: None, warning: None }) => return Ok(()),
        Some(Resolved { warning: Some(_), .. }) | None => (key, value),
    };
    let hosts = AppConfig::NAMES.contains(&key);
    let consumes = ConsumerConfig::NAMES.contains(&key);
    let produces = ProducerConfig::NAMES.contains(&key);
    if hosts {
        app.config.set(key, value).map_err(plain)?;
    }
    if consumes {
        app.consumer.set(key, value).map_err(plain)?;
    }
    if produces {
        app.producer.set(key, value).map_err(plain)?;
    }
    if hosts || consumes || produces {
        return Ok(());
    }
    let mut known = vec![
        "kind",
        "instances",
        "input",
        "output",
        "changelog",
        "store",
        "group",
        "static",
        "format",
    ];
    known.extend(app.kind.keys());
    known.extend(app_keys.iter().map(|name| &**name));
    known.extend(AppConfig::NAMES);
    known.extend(ConsumerConfig::NAMES);
    known.extend(ProducerConfig::NAMES);
    Err(("unknown key".into(), suggestion(key, &known)))
}

fn feed(mut table: Table<'_>, defaults: &AppDefaults<'_>) -> Result<FeedTable, Error> {
    let name = kind(&mut table, "feed", &defaults.registry.feed_names())?;
    let topic = topics(&mut table, "topic", defaults)?;
    let [topic] = &topic[..] else {
        return Err(table.invalid("topic", "a feed writes to exactly one topic", "name one topic"));
    };
    let limit = u64::from(u32::MAX);
    let mut feed = defaults.registry.feed(&name).expect("the kind is in the registry");
    let format = format(&mut table, &name, feed.formats())?;
    feed.write_in(format);
    let mut feed = FeedTable {
        feed,
        format,
        topic: topic.clone(),
        every: table.span("every")?.unwrap_or(Span::new(ms(10), ms(10))),
        pending: table.number("pending", 1, limit)?.unwrap_or(64),
        records: table.number("records", 0, limit)?.unwrap_or(0),
        repeat: table.ratio("repeat")?.unwrap_or(Ratio::NEVER),
        name: name.into(),
    };
    if feed.every.high() < Duration::from_micros(1) {
        let message =
            format!("the interval {} is too short for simulated time to advance", feed.every);
        return Err(table.invalid("every", message, "use at least 1us"));
    }

    for (location, key, value) in table.clone().settings() {
        let known = feed.feed.keys();
        let result = if known.contains(&&*key) {
            feed.feed.set(&key, &value).map_err(|message| (message, String::new()))
        } else {
            let mut all = vec!["kind", "topic", "format", "every", "pending", "records", "repeat"];
            all.extend(known);
            Err(("unknown key".into(), suggestion(&key, &all)))
        };
        result.map_err(|(message, fix)| table.error(&key, location, message, &fix))?;
    }
    Ok(feed)
}

/// Returns the external store of the scenario, if one of its applications uses it.
#[must_use]
pub fn store(apps: &[Arc<AppTable>], defaults: &AppDefaults<'_>) -> Option<Arc<AppTable>> {
    apps.iter().any(|app| app.store).then(|| {
        Arc::new(AppTable {
            name: STORE.into(),
            kind: defaults.registry.app(STORE).expect("every registry has a store"),
            instances: 1,
            input: Vec::new(),
            output: Vec::new(),
            changelog: None,
            store: false,
            group: STORE.into(),
            is_static: false,
            format: ValueFormat::Bytes,
            topics: Arc::from([]),
            config: AppConfig::default(),
            consumer: defaults.consumer.clone(),
            producer: defaults.producer.clone(),
            expected_outputs: None,
            own: BTreeMap::new(),
        })
    })
}

/// Returns the topics that no feed or application writes to.
#[must_use]
pub fn unwritten(
    topics: &[Topic],
    apps: &[Arc<AppTable>],
    feeds: &[Arc<FeedTable>],
) -> Vec<TopicName> {
    let is_written = |topic: &&Topic| {
        feeds.iter().any(|feed| feed.topic == topic.name)
            || apps.iter().any(|app| {
                app.output.contains(&topic.name)
                    || app.changelog.as_ref() == Some(&topic.name)
                    || app.kind.writes(app).contains(&topic.name)
            })
    };
    topics.iter().filter(|topic| !is_written(topic)).map(|topic| topic.name.clone()).collect()
}
