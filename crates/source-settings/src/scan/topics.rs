//! Finds the lines that may create a topic which loses records.

use crate::bindings::{Bound, Resolver};
use crate::lexer::Class;
use crate::model::{Input, Place, TopicRisk};
use crate::program::Program;
use crate::syntax::{Source, Span};
use crate::text::{is_listed, letters};

/// A source is searched only if it has one of these.
const CREATORS: &str = "TopicBuilder NewTopic createTopic createTopics CreateTopic CreateTopics \
    CreateTopicsAsync create_topic create_topics TopicSpecification TopicDetail RetryableTopic";
/// The calls whose arguments include the number of replicas as the third.
const POSITIONAL: &str = "NewTopic create_topic";
const SCRIPT_OPTION: &str = "--replication-factor";

struct Durability {
    setting: &'static str,
    /// Its names in code, by their letters.
    names: &'static str,
    is_safe: fn(&str) -> bool,
}

const REPLICAS: Durability = Durability {
    setting: "replicas",
    names: "replicas replicationfactor fixed",
    // -1 selects the default of the brokers.
    is_safe: |value| value.parse::<i32>().is_ok_and(|count| count >= 3 || count == -1),
};

const SETTINGS: [Durability; 3] = [
    REPLICAS,
    Durability {
        setting: "min.insync.replicas",
        names: "mininsyncreplicas mininsyncreplicasconfig",
        is_safe: |value| value.parse::<u32>().is_ok_and(|count| count >= 2),
    },
    Durability {
        setting: "unclean.leader.election.enable",
        names: "uncleanleaderelectionenable uncleanleaderelectionenableconfig",
        is_safe: |value| value.eq_ignore_ascii_case("false"),
    },
];

/// Returns the literal that an expression has inside of casts, or through one constant.
fn literal<'a>(program: &'a Program<'a>, value: Span<'a>) -> Option<String> {
    const CASTS: &str = "short int int16 int32 toShort Optional of valueOf String";
    let direct = |value: Span<'a>| {
        let tokens = value.each().map(Span::text);
        String::from_iter(tokens.filter(|text| !is_listed(CASTS, text) && !"().".contains(text)))
    };
    let is_name = |token: &Span<'a>| {
        token.is(Class::Word)
            && token.text().starts_with(char::is_alphabetic)
            && !is_listed(CASTS, token.text())
            && !token.text().eq_ignore_ascii_case("false")
    };
    let Some(name) = value.each().rfind(is_name) else { return Some(direct(value)) };
    let bindings = Resolver { program, stack: Vec::new() }.resolve(name);
    let [binding] = bindings[..] else { return None };
    let Bound::Expression(constant) = binding.value else { return None };
    Some(direct(constant))
}

/// Returns the expression that this occurrence of a setting's name is given.
fn given(name: Span<'_>) -> Option<Span<'_>> {
    let is_key = name.is(Class::Text) || name.text().ends_with("_CONFIG");
    let is_field = is_listed("( { ,", name.before(1)) || name.qualifier().is_some();
    let is_parameter = name.function().is_some_and(|function| function.parameters.contains(name));
    let has_value = match name.after(1) {
        "," | "to" | "->" | "=>" => is_key,
        ":" | "=" => is_field && !is_parameter,
        "(" => name.after(2) != ")" && name.function().is_none_or(|own| own.at.start != name.start),
        _ => false,
    };
    let value = name.shifted(2).expression();
    (has_value && !is_listed("number Int Short", value.code())).then_some(value)
}

/// Returns the third argument of a call that takes a name, partitions and replicas.
fn positional(name: Span<'_>) -> Option<Span<'_>> {
    let is_call =
        name.after(1) == "(" && name.function().is_none_or(|own| own.at.start != name.start);
    let arguments = name.shifted(1).inside().elements();
    let third =
        arguments.get(2).copied().filter(|_| is_call && is_listed(POSITIONAL, name.text()))?;
    (!is_listed("= :", third.after(1)) && !third.has("empty Fixed")).then_some(third)
}

pub fn in_source<'a>(program: &'a Program<'a>, source: &'a Source<'a>) -> Vec<TopicRisk> {
    if CREATORS.split(' ').all(|word| program.within(word, source.all()).is_empty()) {
        return Vec::new();
    }
    let mut risks = Vec::new();
    for name in source.all().each().filter(|token| !token.is(Class::Symbol)) {
        let spelled = letters(name.text());
        let named = SETTINGS.iter().find(|setting| is_listed(setting.names, &spelled));
        let value = if named.is_some() { given(name) } else { positional(name) };
        let Some(value) = value else { continue };
        let Durability { setting, is_safe, .. } = named.unwrap_or(&REPLICAS);
        let literal = literal(program, value);
        if !literal.as_deref().is_some_and(is_safe) {
            risks.push(risk(setting, literal.as_deref(), name.place()));
        }
    }
    risks
}

pub fn in_script(script: &Input) -> Vec<TopicRisk> {
    let mut risks = Vec::new();
    for (line, text) in (1..).zip(script.text.lines()) {
        let code = text.split('#').next().unwrap_or_default();
        let words = code.split([' ', '\t', '=', '"', '\'']).filter(|word| !word.is_empty());
        for pair in Vec::from_iter(words).windows(2) {
            let name = if pair[0] == SCRIPT_OPTION { REPLICAS.setting } else { pair[0] };
            let is_option = pair[0] != REPLICAS.setting;
            let found = SETTINGS.iter().find(|known| is_option && known.setting == name);
            if let Some(Durability { setting, is_safe, .. }) = found
                && !is_safe(pair[1])
            {
                risks.push(risk(setting, Some(pair[1]), Place { file: script.name.clone(), line }));
            }
        }
    }
    risks
}

fn risk(setting: &'static str, literal: Option<&str>, place: Place) -> TopicRisk {
    let value = ["1", "2", "true"].into_iter().find(|weak| literal == Some(weak));
    TopicRisk { setting, value, place }
}
