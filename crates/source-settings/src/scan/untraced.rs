//! Finds the settings that were not traced to a client, and may apply to any of their module.

use std::collections::BTreeMap;

use seedlog_text::is_listed;

use crate::evaluate::Context;
use crate::files::Ecosystem;
use crate::key::Role;
use crate::lexer::Class;
use crate::libraries::LIBRARIES;
use crate::library::{Library, Spelling};
use crate::model::{Client, Doubt, Relation, Setting, Value};
use crate::syntax::{Source, Span};
use crate::text::last_name;

/// Returns the value that this occurrence of an option's name is given.
fn given_value<'a>(name: Span<'a>, option: &str) -> Option<Span<'a>> {
    let is_key = name.is(Class::Text) || option.ends_with("_CONFIG");
    let is_path = name.is(Class::Word) && option.contains('.');
    let is_variable = name.qualifier().is_none() && !is_listed("( { ,", name.before(1));
    if is_path && option.rsplit('.').nth(1) != name.qualifier()
        || name.is(Class::Text) && name.text() != option
        || !is_key && (is_variable || name.qualifier() == Some("this"))
        || name.function().is_some_and(|function| function.parameters.contains(name))
    {
        return None;
    }
    let callee = name.parent().map_or("", |bracket| bracket.before(1)).to_lowercase();
    let is_setter = ["put", "set", "add", "of", "entry", "with", "singleton"]
        .iter()
        .any(|start| callee.starts_with(start))
        || callee.ends_with("erproperty");
    let distance = match name.after(1) {
        ":" | "=" | "=>" | "->" | "to" if name.before(1) != "case" => 2,
        "," if is_key && is_setter => 2,
        "," if is_key && name.after(2) == "value" => 4,
        "]" if is_key && name.after(2) == "=" => 3,
        ")" if callee.ends_with("prefix") => 3,
        "(" if name.qualifier().is_some()
            && name.before(3) != "="
            && name.before(3) != ":"
            && (name.after(2) != ")" || option.starts_with("Disable")) =>
        {
            2
        }
        _ => return None,
    };
    Some(name.shifted(distance).expression())
        .filter(|value| !is_listed("number string boolean", value.code()))
}

/// Returns the values that a module gives to an option outside of its known clients.
fn values<'a>(
    context: &mut Context<'a>,
    module: &str,
    library: &'static Library,
    role: Role,
    spelling: &Spelling,
) -> Vec<Setting> {
    let program = context.program;
    let mut all = Vec::new();
    for option in spelling.names.split(' ') {
        let word = if option.starts_with(char::is_uppercase) { last_name(option) } else { option };
        for name in program.in_module(word, module) {
            let Some(value) =
                given_value(*name, option).filter(|_| !context.traced.contains(&name.position()))
            else {
                continue;
            };
            let choices = context.evaluator(library, role).value(spelling, value);
            all.extend(
                choices
                    .into_iter()
                    .flatten()
                    .map(|setting| Setting { place: name.place(), ..setting }),
            );
        }
        // Annotations and connection strings have the name and the value in one string.
        for value in spelling.key.values() {
            let pairs = ["=", ":"]
                .iter()
                .flat_map(|sign| program.in_module(&format!("{option}{sign}{value}"), module));
            let listed =
                pairs.filter(|text| text.line().has("properties Set") || text.starts_line());
            all.extend(listed.map(|text| Setting {
                value: Value::Written((*value).into()),
                place: text.place(),
            }));
        }
    }
    all
}

/// Makes a setting of the clients unknown if an untraced one could change it.
pub fn add<'a>(context: &mut Context<'a>, sources: &[Source], clients: &mut Vec<Client>) {
    let Source { module, ecosystem, .. } = sources[0];
    let mut libraries: BTreeMap<&str, &Library> =
        clients.iter().map(|client| (client.library.name, client.library)).collect();
    let has_frameworks = matches!(ecosystem, Ecosystem::Jvm | Ecosystem::DotNet);
    if libraries.is_empty() {
        let is_used = |library: &&Library| {
            library.ecosystem == ecosystem
                && (has_frameworks
                    || sources.iter().any(|source| context.imports.has(source, library)))
        };
        libraries.extend(LIBRARIES.iter().find(is_used).map(|library| (library.name, library)));
    }
    for library in libraries.into_values() {
        for spelling in library.spellings() {
            let key = spelling.key;
            let Some(safest) =
                key.values().first().copied().filter(|_| !spelling.names.contains("solation"))
            else {
                continue;
            };
            let role = [Role::Producer, Role::Consumer]
                .into_iter()
                .find(|role| role.keys().contains(&key))
                .unwrap_or(Role::Streams);
            for found in values(context, module, library, role, spelling) {
                let is_safe = found.value.text() == Some(safest);
                let doubt = if found.is_weak(key) { Doubt::PossiblyWeak } else { Doubt::Scope };
                let unknown = Setting::unknown(doubt, found.place.clone());
                if !is_safe && !clients.iter().any(|client| client.role == role) {
                    let relation =
                        if has_frameworks { Relation::Inherits } else { Relation::Independent };
                    let place = found.place.clone();
                    clients.push(Client {
                        module: module.into(),
                        ecosystem,
                        library,
                        version: None,
                        version_place: None,
                        package: None,
                        defaults: BTreeMap::new(),
                        role,
                        place,
                        settings: BTreeMap::new(),
                        relation,
                        is_bean: false,
                    });
                }
                for client in clients
                    .iter_mut()
                    .filter(|client| client.role == role && client.library.name == library.name)
                {
                    let may_change = match client.settings.get(&key).map(|setting| &setting.value) {
                        Some(Value::Written(value)) => value == safest && !is_safe,
                        Some(Value::Default(value)) => {
                            found.value.text() != Some(value)
                                && (value == safest || is_safe || found.value.text().is_none())
                        }
                        Some(Value::Unknown(doubt)) => {
                            *doubt == Doubt::External && found.is_weak(key)
                        }
                        None => !is_safe,
                    };
                    if may_change {
                        client.settings.insert(key, unknown.clone());
                    }
                }
            }
        }
    }
}
