//! Reads the settings of one client, and adds the defaults of its library.

use std::collections::{BTreeMap, BTreeSet};

use seedlog_text::{contains_any, is_listed};

use crate::configuration::{Choices, Configuration};
use crate::evaluate::{Context, Evaluator};
use crate::files::{Ecosystem, directory};
use crate::key::{Key, Role};
use crate::library::{Preset, Takes, listed_default};
use crate::model::{Client, DeclaredVersion, Doubt, Relation, Setting, Value, Version};
use crate::program::{MAX_OCCURRENCES, Program, prefer};
use crate::sites::Site;
use crate::syntax::Span;
use crate::versions::LAST_OLD;

/// Returns a client once for each set of options with which its methods are called.
pub fn read<'a>(
    context: &mut Context<'a>,
    site: Site<'a>,
    declared: Option<&DeclaredVersion>,
) -> Vec<Client> {
    let version = declared.and_then(|declared| declared.version);
    let Site { name, library, constructor } = site;
    let role = constructor.role;
    let program = context.program;
    let mut evaluator = context.evaluator(library, role);
    let mut base = configuration(&mut evaluator, site);
    if library.name == "kafka-go" {
        adjust_kafka_go(&mut evaluator, program, site, &mut base);
    }
    let only_produces = library.name == "franz-go"
        && role == Role::Consumer
        && !base.settings.contains_key(&Key::GroupId)
        && !name.scope().has("ConsumeTopics ConsumePartitions");
    if only_produces || name.text() == "updateConfigs" && base.settings.is_empty() {
        return Vec::new();
    }
    let mut variants = vec![base];
    for method in constructor.methods.split_whitespace() {
        let mut options = Vec::new();
        for call in method_calls(program, site, method) {
            let arguments = call.shifted(1).inside();
            let mut given = context.evaluator(library, role).list(arguments);
            // A record is built by code, in which an option is found even if it is not traced.
            if !arguments.inside().top_level().any(|token| token.code() == "...") {
                given = given.without_external();
            }
            given
                .settings
                .retain(|key, _| matches!(key, Key::Acks | Key::AutoCommit | Key::OffsetReset));
            options.push(given);
        }
        if !options.is_empty() {
            variants = variants
                .iter()
                .flat_map(|base| options.iter().map(|later| base.clone().then(later.clone())))
                .collect();
            let mut seen = BTreeSet::new();
            variants.retain(|variant| {
                seen.insert(Vec::from_iter(
                    settings(site, version, variant)
                        .into_iter()
                        .map(|(key, setting)| (key, setting.value)),
                ))
            });
        }
    }
    let is_bean = name.function().is_some_and(|function| {
        name.source.span(function.at.start.saturating_sub(16)..function.at.start).has("Bean")
    });
    let client = |variant: &Configuration| Client {
        module: name.source.module.into(),
        ecosystem: library.ecosystem,
        library,
        version,
        version_place: declared.map(|declared| declared.place.clone()),
        package: None,
        defaults: defaults(site, version, variant.inherits),
        role,
        place: name.place(),
        settings: settings(site, version, variant),
        relation: if variant.inherits { Relation::Inherits } else { Relation::Independent },
        is_bean: is_bean && library.producer == Preset::Spring,
    };
    variants.iter().map(client).collect()
}

fn configuration<'a>(evaluator: &mut Evaluator<'a, '_>, site: Site<'a>) -> Configuration {
    let name = site.name;
    let arguments = site.arguments().unwrap_or(name.until(name.start));
    let receiver = name.chain_start().until(name.start.saturating_sub(1));
    let mut all = Configuration::default();
    if site.library.ecosystem == Ecosystem::Node && is_listed("producer consumer", name.text()) {
        all = evaluator.object(receiver).without_external();
    }
    all.apply(match site.constructor.takes {
        Takes::Nothing => return Configuration::inherited(),
        _ if site.is_indirect() => evaluator.external(name),
        Takes::Unknown => {
            Configuration::unknown(site.constructor.role, Doubt::UnknownLibrary, &name.place())
        }
        Takes::Argument(index) => arguments
            .elements()
            .get(index)
            .map(|argument| evaluator.object(*argument))
            .unwrap_or_default(),
        Takes::Arguments | Takes::Fields => evaluator.list(arguments),
        Takes::Keywords => {
            let is_keyword = |argument: &Span| {
                argument.code() == "**"
                    || argument.after(1) == "="
                    || site.library.ecosystem == Ecosystem::Ruby
            };
            let keywords = arguments.elements().into_iter().filter(is_keyword);
            keywords
                .map(|keyword| evaluator.element(keyword))
                .fold(Configuration::default(), Configuration::then)
        }
        Takes::Receiver => evaluator.object(receiver),
        Takes::Methods => Configuration::default(),
        Takes::Block => {
            match name.source.all().skip(name.start).each().find(|token| token.code() == "do") {
                Some(keyword) => evaluator.block(keyword.indented_block()),
                None => evaluator.external(name),
            }
        }
        Takes::Literal => evaluator.list(name.parent().map_or(name, Span::inside)),
        Takes::Overrides => Configuration::inherited().then(evaluator.list(arguments)),
    });
    if matches!(site.library.ecosystem, Ecosystem::Jvm | Ecosystem::Rust) {
        let mut links = name.expression().chain().links;
        links.retain(|link| {
            link.name.start > name.start && link.group.is_some_and(|group| group.before(1) == "(")
        });
        all.apply(evaluator.methods(&links));
    }
    all
}

fn adjust_kafka_go<'a>(
    evaluator: &mut Evaluator<'a, '_>,
    program: &Program<'a>,
    site: Site<'a>,
    base: &mut Configuration,
) {
    let name = site.name;
    if name.text() == "NewWriter"
        && let Some(choices) = base.settings.get_mut(&Key::Acks)
    {
        // `NewWriter` takes 0 as not set.
        *choices = choices
            .iter()
            .map(|choice| choice.clone().filter(|setting| setting.value.text() != Some("0")))
            .collect();
    }
    if site.constructor.role == Role::Producer {
        let line = name.line().until(name.start);
        let assigned = line.each().rfind(|token| token.after(1) == "=" || token.before(1) == "var");
        if let Some(variable) = assigned {
            let later = name.source.span(name.chain_start().start..name.scope().end);
            base.apply(evaluator.changes(variable, later, later).without_external());
        }
        let fields = site.arguments().filter(|fields| !fields.has("Completion"));
        let is_async = |field: &Span| field.code() == "Async" && field.after(2) == "true";
        if let Some(field) = fields.and_then(|fields| fields.each().find(is_async))
            && settings(site, None, base)[&Key::Acks].value.text() == Some("all")
        {
            let setting = Setting::unknown(Doubt::Unconfirmed, field.place());
            base.settings.insert(Key::Acks, Choices::from([Some(setting)]));
        }
        return;
    }
    let reads = ["ReadMessage", "FetchMessage"]
        .iter()
        .flat_map(|method| program.in_module(method, name.source.module));
    // The method of a WebSocket has no argument.
    let calls = reads.copied().filter(|call| call.qualifier().is_some() && call.after(2) != ")");
    if let Some(call) =
        nearest_calls(name, calls).into_iter().find(|call| call.text() == "ReadMessage")
    {
        let setting = Setting { value: Value::Written("true".into()), place: call.place() };
        base.settings.insert(Key::AutoCommit, Choices::from([Some(setting)]));
    }
}

fn nearest_calls<'a>(site: Span<'a>, calls: impl Iterator<Item = Span<'a>>) -> Vec<Span<'a>> {
    let mut calls: Vec<Span> = calls.take(MAX_OCCURRENCES).collect();
    prefer(&mut calls, |call| site.scope().contains(*call));
    prefer(&mut calls, |call| site.source.index == call.source.index);
    prefer(&mut calls, |call| directory(site.source.name) == directory(call.source.name));
    calls
}

fn method_calls<'a>(program: &Program<'a>, site: Site<'a>, method: &str) -> Vec<Span<'a>> {
    let is_of_client = |call: &Span| {
        call.after(1) == "("
            && call.qualifier().is_some_and(|owner| {
                contains_any(&owner.to_lowercase(), "producer consumer")
                    || call.shifted(1).inside().has("acks fromBeginning eachMessage eachBatch")
            })
    };
    let in_file = program.within(method, site.name.source.all());
    let all = if in_file.iter().any(is_of_client) {
        in_file
    } else {
        program.in_module(method, site.name.source.module)
    };
    nearest_calls(site.name, all.iter().copied().filter(is_of_client))
}

/// The defaults of a preset that findings refer to.
fn preset_defaults(preset: Preset) -> &'static str {
    match preset {
        Preset::Java => "acks=all enable.auto.commit=true auto.offset.reset=latest",
        Preset::Spring => "acks=all enable.auto.commit=false auto.offset.reset=latest",
        Preset::Librdkafka | Preset::Sarama | Preset::KafkaJs => {
            "acks=all enable.idempotence=false enable.auto.commit=true auto.offset.reset=latest"
        }
    }
}

fn default(site: Site, version: Option<Version>, key: Key, inherits: bool) -> Option<Value> {
    let Site { library, constructor, .. } = site;
    for former in library.former {
        let Some(value) = listed_default(former.defaults, key) else { continue };
        match version {
            Some(Version { major, minor }) if [major, minor] < former.before => {
                return Some(Value::Default(value.into()));
            }
            None if !inherits && key != Key::Retries => {
                return Some(Value::Unknown(Doubt::Version));
            }
            Some(_) | None => {}
        }
    }
    let lists =
        [constructor.defaults, library.defaults, preset_defaults(library.preset(constructor.role))];
    let value = lists.into_iter().find_map(|list| listed_default(list, key));
    value.filter(|_| !inherits).map(|value| Value::Default(value.into()))
}

/// The defaults of a preset that the simulated client has too, and no finding refers to.
fn other_defaults(preset: Preset) -> &'static str {
    match preset {
        Preset::Java | Preset::Spring => "isolation.level=read_uncommitted",
        Preset::Librdkafka => "enable.auto.offset.store=true",
        Preset::Sarama => "retries=3 isolation.level=read_uncommitted",
        Preset::KafkaJs => "retries=5",
    }
}

fn defaults(site: Site, version: Option<Version>, inherits: bool) -> BTreeMap<Key, String> {
    let role = site.constructor.role;
    let version = version.or(Some(LAST_OLD));
    let default = |key: &Key| {
        let own =
            default(site, version, *key, false).and_then(|value| value.text().map(String::from));
        let other = || listed_default(other_defaults(site.library.preset(role)), *key);
        Some((*key, own.or_else(|| other().map(String::from))?))
    };
    role.keys().iter().filter(|_| !inherits).filter_map(default).collect()
}

fn settings(site: Site, version: Option<Version>, given: &Configuration) -> BTreeMap<Key, Setting> {
    let place = site.name.place();
    let mut all = BTreeMap::new();
    for key in site.constructor.role.keys().iter().copied() {
        let default = default(site, version, key, given.inherits)
            .map(|value| Setting { value, place: place.clone() });
        let is_settable =
            site.library.has_option(key) || matches!(key, Key::AutoCommit | Key::OffsetReset);
        let setting = if is_settable { given.decide(key, default) } else { default };
        all.extend(setting.map(|setting| (key, setting)));
    }
    if all.remove(&Key::GroupId).is_some_and(|group| group.value.text() == Some("")) {
        all = [Key::AutoCommit, Key::OffsetReset]
            .map(|key| (key, Setting::unknown(Doubt::NoGroup, place.clone())))
            .into();
    }
    // Transactions imply idempotence, which implies these values.
    let text = |key| all.get(&key).and_then(|setting| setting.value.text());
    let is_idempotent = text(Key::TransactionalId).is_some()
        || text(Key::Idempotence) == Some("true")
        || text(Key::Guarantee) == Some("exactly_once_v2");
    if is_idempotent {
        for key in [Key::Acks, Key::Idempotence, Key::Retries]
            .iter()
            .filter(|key| !given.settings.contains_key(key))
        {
            all.remove(key);
        }
    } else if given.settings.contains_key(&Key::Idempotence)
        && text(Key::Idempotence).is_none()
        && text(Key::Acks) == Some("1")
        && !given.settings.contains_key(&Key::Acks)
        && let Some(unknown) = all.get(&Key::Idempotence).cloned()
    {
        all.insert(Key::Acks, unknown);
    }
    all
}
