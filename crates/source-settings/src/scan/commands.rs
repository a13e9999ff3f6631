//! Finds the commands that may create a topic which loses records, or change one so that it does.

use seedlog_text::{contains_any, is_listed};

use super::durability::{REPLICAS, SETTINGS};
use crate::lexer::Class;
use crate::model::{Input, Place, TopicRisk};
use crate::syntax::Source;

const REPLICATION_FACTOR: &str = "--replication-factor";

/// Returns the risks in one line of a command. `command` is the whole of it.
fn in_line(line: &str, command: &str, place: &Place) -> Vec<TopicRisk> {
    let is_rpk = command.contains("topic create");
    // Another program, such as xargs, may have the same option before the command of rpk.
    let line = line.split_once("topic create").map_or(line, |(_, options)| options);
    let words =
        line.split([' ', '\t', '=', ',', '"', '\'', '[', ']']).filter(|word| !word.is_empty());
    let mut risks = Vec::new();
    for pair in Vec::from_iter(words).windows(2) {
        let place = place.clone();
        let setting =
            SETTINGS.iter().find(|known| known.setting == pair[0] && pair[0].contains('.'));
        risks.extend(
            if pair[0] == REPLICATION_FACTOR || is_rpk && is_listed("-r --replicas", pair[0]) {
                REPLICAS.risk(Some(pair[1]), place)
            } else if pair[0] == "--replica-assignment" {
                let count = pair[1].split(':').count().to_string();
                REPLICAS.risk((!pair[1].contains('$')).then_some(&*count), place)
            } else {
                setting.and_then(|setting| setting.risk(Some(pair[1]), place))
            },
        );
    }
    let is_local =
        contains_any(command, "docker podman") && contains_any(command, "localhost: 127.0.0.1:");
    risks.into_iter().map(|risk| TopicRisk { is_local, ..risk }).collect()
}

pub fn in_script(script: &Input) -> Vec<TopicRisk> {
    let code = script.text.lines().map(|line| match line.trim_start().starts_with('#') {
        true => "",
        false => line.split(" #").next().unwrap_or_default().trim_end(),
    });
    let lines = Vec::from_iter(code);
    let mut risks = Vec::new();
    let mut numbers = 1..;
    for command in lines.chunk_by(|line, _| line.ends_with(['\\', '`', '^'])) {
        let whole = command.join(" ");
        for (text, line) in command.iter().zip(&mut numbers) {
            risks.extend(in_line(text, &whole, &Place { file: script.name.clone(), line }));
        }
    }
    risks
}

/// Finds the commands that a program starts. The value may be the next argument.
pub fn in_strings<'a>(source: &'a Source<'a>) -> Vec<TopicRisk> {
    let strings = source.all().each().filter(|token| token.is(Class::Text));
    let commands = strings.filter(|string| string.text().contains(REPLICATION_FACTOR));
    let risks = commands.flat_map(|string| {
        let command = format!("{} {}", string.text(), string.shifted(2).text());
        in_line(&command, &command, &string.place())
    });
    risks.collect()
}
