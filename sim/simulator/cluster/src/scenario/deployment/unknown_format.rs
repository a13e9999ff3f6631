//! Finds client settings in files that no reader understands, such as XML, C or a shell script.
//!
//! It does not tell what they mean. It only keeps a check from passing without them.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use seedlog_config_files::{MAX_BYTES, Origin};

use super::ScanOptions;
use crate::scenario::Scenario;
use crate::scenario::text::Error;

/// A binary file has a zero byte in such a start.
const SAMPLE_BYTES: u64 = 1024;
/// These only describe settings, or record what a program has printed.
const PROSE: [&str; 10] =
    ["adoc", "csv", "htm", "html", "log", "markdown", "md", "mdx", "rst", "svg"];
const BOOLEANS: &[&str] = &["true", "false"];
/// The keys that only a Kafka client has, each with its values. An empty list stands for any.
const SETTINGS: [(&str, &[&str]); 9] = [
    ("acks", &["0", "1", "-1", "all"]),
    ("auto.offset.reset", &["earliest", "latest", "smallest", "largest", "none", "error"]),
    ("bootstrap.servers", &[]),
    ("enable.auto.commit", BOOLEANS),
    ("enable.auto.offset.store", BOOLEANS),
    ("enable.idempotence", BOOLEANS),
    ("isolation.level", &["read.committed", "read.uncommitted"]),
    ("metadata.broker.list", &[]),
    ("required.acks", &["0", "1", "-1", "all"]),
];

/// Returns the first key that a line sets.
fn setting_in(line: &str) -> Option<&'static str> {
    let line = line.trim_start();
    if ["#", "//", "/*", "* ", "<!--", ";"].iter().any(|start| line.starts_with(start)) {
        return None;
    }
    let line = line.to_ascii_lowercase();
    let is_in_word = |character: char| character.is_alphanumeric() || ".-_".contains(character);
    let words = line.split(|character| !is_in_word(character));
    // XML and Java put such words between a key and its value.
    let words = words.filter(|word| !["", "value", "config"].contains(word));
    let words = Vec::from_iter(words.map(|word| word.replace('_', ".")));
    words.windows(2).find_map(|pair| {
        let name = pair[0].trim_end_matches(".config").replace('-', ".");
        let (key, _) = SETTINGS.iter().find(|(key, values)| {
            let is_dotted =
                name.strip_suffix(key).is_some_and(|it| it.is_empty() || it.ends_with('.'));
            // A single word in camel case, as in `pendingAcks`, can mean anything.
            let is_camel_case = key.contains('.') && name.ends_with(&key.replace('.', ""));
            let is_key = is_dotted || is_camel_case;
            // A variable such as `KAFKA_BOOTSTRAP_SERVERS` only tells a program where its brokers
            // are.
            let is_literal = || line.contains(key) && pair[0] == *key;
            is_key && if values.is_empty() { is_literal() } else { values.contains(&&*pair[1]) }
        })?;
        Some(*key)
    })
}

fn read_text(path: &Path) -> Option<String> {
    let mut file = File::open(path).ok()?.take(SAMPLE_BYTES);
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes).ok().filter(|_| !bytes.contains(&0))?;
    file.set_limit(MAX_BYTES.try_into().ok()?);
    file.read_to_end(&mut bytes).ok()?;
    Some(String::from_utf8_lossy(&bytes).into())
}

/// Describes the first line of a file that configures a client.
pub fn client_setting(path: &Path, scan: &ScanOptions) -> Option<Error> {
    let extension = path.extension().unwrap_or_default().to_string_lossy().to_lowercase();
    let text = read_text(path).filter(|_| !PROSE.contains(&&*extension))?;
    let lower = text.to_ascii_lowercase();
    // Most files have none of the words, and need not be split.
    let mut last_words = SETTINGS.iter().filter_map(|(key, _)| key.rsplit('.').next());
    last_words.find(|word| lower.contains(word))?;
    let (line, key) =
        (1..).zip(text.lines()).find_map(|(at, line)| Some((at, setting_in(line)?)))?;
    let file = path.display().to_string();
    let is_scenario = extension == "toml" && Scenario::parse(&file, &text, &[]).is_ok();
    if is_scenario || scan.is_report.is_some_and(|is_report| is_report(&text)) {
        return None;
    }
    let origin = Origin::Line { file: file.into(), line };
    let problem = format!("sets {key} for a Kafka client, in a form that is not read");
    Some(Error::new(
        &origin,
        "",
        &problem,
        "copy its settings to a properties file, and check that",
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_needs_its_key_and_one_of_its_values() {
        for line in [
            r#"<entry key="acks" value="0"/>"#,
            r#" rd_kafka_conf_set(c,"acks","0",e,99);"#,
            "kcat -P -b kafka:9092 -t payments -X request.required.acks=0",
            "kafka-console-producer --request-required-acks 1",
            r#"config.set("bootstrap.servers", brokers)"#,
            r#"<to uri="kafka:orders?brokers=k:9092&amp;requestRequiredAcks=0"/>"#,
            r#"<property name="autoOffsetReset" value="latest"/>"#,
            "(assoc ProducerConfig/ACKS_CONFIG \"1\")",
        ] {
            assert!(setting_in(line).is_some(), "{line}");
        }
        for line in [
            "# acks=0 loses records",
            "int callbacks = 0; int acks = count; int pendingAcks = 0;",
            "export KAFKA_BOOTSTRAP_SERVERS=kafka:9092",
            "kafka-topics --bootstrap-server kafka:9092 --list",
        ] {
            assert_eq!(setting_in(line), None, "{line}");
        }
    }
}
