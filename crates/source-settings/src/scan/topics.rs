//! Finds the calls that may create a topic which loses records.

use seedlog_text::{is_listed, letters};

use super::durability::{REPLICAS, SETTINGS};
use crate::bindings::{Bound, Resolver};
use crate::evaluate::Context;
use crate::files::Ecosystem;
use crate::lexer::Class;
use crate::model::TopicRisk;
use crate::syntax::{Source, Span};

/// A module is searched only if it has one of these.
const CREATORS: &str = "TopicBuilder NewTopic createTopic createTopics CreateTopic CreateTopics \
    CreateTopicsAsync create_topic create_topics TopicSpecification TopicDetail RetryableTopic";
/// The names that are about a topic only in a source with one of those.
const GENERAL_NAMES: &str = "replicas fixed";
const CASTS: &str = "short int int16 int32 toShort Optional of valueOf String ( ) .";

/// Returns the tokens of an expression without casts and dots.
fn parts(value: Span<'_>) -> Vec<Span<'_>> {
    value.each().filter(|token| token.is(Class::Text) || !is_listed(CASTS, token.text())).collect()
}

fn is_name(token: &Span<'_>) -> bool {
    token.is(Class::Word)
        && token.text().starts_with(|first: char| !first.is_ascii_digit())
        && token.text().to_lowercase().parse::<bool>().is_err()
}

/// Returns the values of a literal, of a constant or of a property. `None` stands for any other.
fn values<'a>(context: &mut Context<'a>, value: Span<'a>) -> Vec<Option<String>> {
    let mut tokens = parts(value);
    if let Some(name) = tokens.last().filter(|_| tokens.iter().all(is_name)) {
        let bindings = Resolver { program: context.program, stack: Vec::new() }.resolve(*name);
        let [binding] = bindings[..] else { return vec![None] };
        let Bound::Expression(constant) = binding.value else { return vec![None] };
        tokens = parts(constant);
    }
    let text = String::from_iter(tokens.iter().map(|token| token.text()));
    let placeholder = text.trim_start_matches('\\').strip_prefix("${");
    let Some(inner) = placeholder.and_then(|rest| rest.strip_suffix('}')) else {
        return vec![Some(text)];
    };
    let (name, default) = inner.split_once(':').unwrap_or((inner, ""));
    let path = letters(name);
    let items = context.data.find(value.source.module, &path, |item| item.path == path);
    let mut all = Vec::from_iter(items.iter().map(|item| Some(item.value.into())));
    if items.iter().all(|item| item.is_optional()) {
        all.push(Some(default.into()));
    }
    all
}

fn is_declared(name: Span<'_>) -> bool {
    name.function().is_some_and(|own| own.at.start == name.start || own.parameters.contains(name))
}

/// Returns the expression that this occurrence of a setting's name is given.
fn given(name: Span<'_>) -> Option<Span<'_>> {
    let is_key = name.is(Class::Text) || name.text().ends_with("_CONFIG");
    let is_element = is_listed("( { ,", name.before(1));
    let is_in_object = name.source.ecosystem == Ecosystem::Node
        && name.parent().is_some_and(|open| open.code() == "{" && open.partner().after(1) != "=");
    let distance = match name.after(1) {
        _ if is_declared(name) => return None,
        "," if is_key && name.after(2) == "value" && name.after(3) == ":" => 4,
        "," | "to" | "->" | "=>" if is_key => 2,
        "," | "}" if is_element && is_in_object && !name.line().has("import") => 0,
        ":" | "=" if is_element || name.qualifier().is_some() => 2,
        "(" if name.after(2) != ")" => 2,
        _ => return None,
    };
    Some(name.shifted(distance).expression())
        .filter(|value| !is_listed("number Int Short", value.code()))
}

/// Returns the third argument of a call that takes the replicas there.
fn positional(name: Span<'_>) -> Option<Span<'_>> {
    if !is_listed(CREATORS, name.text()) || name.after(1) != "(" || is_declared(name) {
        return None;
    }
    let arguments = name.shifted(1).inside().elements();
    // franz-go takes a context, the partitions, the replicas, the settings and the topics.
    let is_of_franz_go = name.source.ecosystem == Ecosystem::Go && arguments.len() >= 5;
    let third = *arguments
        .get(2)
        .filter(|_| is_of_franz_go || is_listed("NewTopic create_topic", name.text()))?;
    (!is_listed("= :", third.after(1)) && !third.has("empty Fixed")).then_some(third)
}

pub fn in_module<'a>(context: &mut Context<'a>, sources: &'a [Source<'a>]) -> Vec<TopicRisk> {
    let program = context.program;
    let creates = |source: &'a Source<'a>| {
        CREATORS.split(' ').any(|word| !program.within(word, source.all()).is_empty())
    };
    let mut risks = Vec::new();
    if !sources.iter().any(creates) {
        return risks;
    }
    for source in sources {
        let is_creator = creates(source);
        for name in source.all().each().filter(|token| !token.is(Class::Symbol)) {
            let spelled = letters(name.text());
            let named = SETTINGS.iter().find(|setting| is_listed(setting.names, &spelled));
            let value = match named {
                Some(_) if is_creator || !is_listed(GENERAL_NAMES, &spelled) => given(name),
                Some(_) => None,
                None => positional(name),
            };
            let values = value.map(|value| values(context, value)).unwrap_or_default();
            let setting = named.unwrap_or(&REPLICAS);
            let risk = values.iter().find_map(|value| setting.risk(value.as_deref(), name.place()));
            let is_certain = values.len() == 1;
            risks.extend(
                risk.map(|risk| TopicRisk { value: risk.value.filter(|_| is_certain), ..risk }),
            );
        }
    }
    risks
}
