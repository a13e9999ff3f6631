//! `seedlog produce`

use std::sync::Arc;

use clap::Args;
use seedlog::config::{Pair, ProducerConfig};
use seedlog::error::ErrorCode;
use seedlog::ids::{Endpoint, TopicName};
use seedlog::op::{Op, Outcome, SendRecord};
use tokio::io::{AsyncBufReadExt, BufReader};

use super::client_settings::{FileArgs, help, pair};
use super::error::Error;
use super::line::Line;
use super::settings::SettingParser;
use crate::address::endpoints;
use crate::cli::error::CommandError;
use crate::cli::line::LineError;
use crate::client::{Client, connection_context};
use crate::error::SettingError;
use crate::log::warn;

/// Errors of the topic or the cluster. Later records would fail too, so reading stops.
const FATAL_ERRORS: [ErrorCode; 2] = [ErrorCode::InvalidTopicException, ErrorCode::RequestTimedOut];

const HELP: &str = "\
Examples:
  echo hello | seedlog produce --topic orders
  echo 'ann:seat 1' | seedlog produce --topic orders --key-separator :
  seedlog produce --topic orders --json < records.jsonl";

#[derive(Args)]
#[command(after_help = HELP)]
#[command(after_long_help = format!("{HELP}\n\n{}", help(ProducerConfig::NAMES)))]
pub struct ProduceArgs {
    /// Bootstrap brokers, as a comma-separated list of HOST:PORT.
    #[arg(long, default_value = "127.0.0.1:9092", value_parser = endpoints)]
    bootstrap: Arc<[Endpoint]>,
    /// Topic to send to.
    #[arg(long)]
    topic: String,
    /// Split each line into key and value at the first occurrence of this string.
    #[arg(long)]
    key_separator: Option<String>,
    /// Compression codec: none, gzip, snappy, lz4 or zstd.
    #[arg(long, hide_possible_values = true)]
    #[arg(value_parser = ["none", "gzip", "snappy", "lz4", "zstd"])]
    compression: Option<String>,
    /// Parse each line as a JSON record, in the format of `seedlog consume --json`.
    #[arg(long, conflicts_with = "key_separator")]
    json: bool,
    /// Set a Kafka producer setting, such as `acks=1` (repeatable; `--help` lists them).
    #[arg(long = "set", value_name = "NAME=VALUE")]
    #[arg(value_parser = SettingParser(|text| pair(text, ProducerConfig::pair)))]
    settings: Vec<Pair>,
    #[command(flatten)]
    file: FileArgs,
}

fn start(args: &ProduceArgs) -> Result<Client, Error> {
    let mut config = ProducerConfig::default();
    let (connector, settings) = args.file.load(&args.settings, ProducerConfig::NAMES)?;
    config.set_pairs(&settings).map_err(SettingError::Rejected)?;
    if let Some(compression) = &args.compression {
        config.set("compression.type", compression).map_err(SettingError::Rejected)?;
    }
    config.max_block = config.max_block.min(config.delivery_timeout);
    let mut context = connection_context(connector);
    context.is_awaited = true;
    Ok(Client::producer(&args.bootstrap, config, context))
}

pub async fn produce(args: ProduceArgs) -> Result<(), Error> {
    let mut client = start(&args)?;
    let topic: TopicName = args.topic.as_str().into();
    // Lines are read as bytes, because records need not be UTF-8.
    let mut lines = BufReader::new(tokio::io::stdin()).split(b'\n');
    let mut open = true;
    let mut failed = 0_u64;
    let mut reason = String::new();
    let mut parse_error = None;
    while open || client.calls > 0 {
        tokio::select! {
            line = lines.next_segment(), if open => match line? {
                Some(line) => match args.read(&line, &topic) {
                    Ok(record) => {
                        client.send(Op::Send(record));
                    }
                    Err(error) => {
                        let number = client.calls + 1;
                        parse_error = Some(LineError::InLine { number, source: Box::new(error) });
                        client.send(Op::Flush);
                        open = false;
                    }
                },
                None => {
                    client.send(Op::Flush);
                    open = false;
                }
            },
            (call, outcome) = client.outcome() => match outcome {
                Outcome::Done => break,
                Outcome::Failed(error) | Outcome::Unknown(error) => {
                    failed += 1;
                    if !FATAL_ERRORS.contains(&error) {
                        let line = call.0 + 1;
                        warn(format_args!("line {line} was not acknowledged: {error}"));
                        continue;
                    }
                    reason = format!(": {error}");
                    if std::mem::take(&mut open) {
                        client.send(Op::Flush);
                    }
                }
                Outcome::Sent { .. }
                | Outcome::Polled(_)
                | Outcome::Rebalanced(_)
                | Outcome::Committed(_)
                | Outcome::Answered(_) => {}
            },
        }
    }
    match parse_error {
        Some(parse_error) if failed == 0 => {
            return Err(CommandError::InvalidInput { source: parse_error }.into());
        }
        Some(parse_error) => warn(parse_error),
        None => {}
    }
    if failed > 0 {
        return Err(CommandError::Unacknowledged { failed, reason }.into());
    }
    Ok(())
}

impl ProduceArgs {
    fn read(&self, line: &[u8], topic: &TopicName) -> Result<SendRecord, LineError> {
        if self.json {
            return Line::read(line, topic);
        }
        Ok(record(topic, line, self.key_separator.as_deref()))
    }
}

/// Builds a record from a line, removing a trailing carriage return.
fn record(topic: &TopicName, line: &[u8], separator: Option<&str>) -> SendRecord {
    let line = line.strip_suffix(b"\r").unwrap_or(line);
    let split = separator.filter(|separator| !separator.is_empty()).and_then(|separator| {
        let at = line.windows(separator.len()).position(|part| part == separator.as_bytes())?;
        Some((&line[..at], &line[at + separator.len()..]))
    });
    let (key, value) = match split {
        Some((key, value)) => (Some(key.to_owned().into()), value),
        None => (None, line),
    };
    SendRecord {
        topic: topic.clone(),
        partition: None,
        key,
        value: Some(value.to_owned().into()),
        headers: Vec::new(),
        timestamp: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_sent_byte_for_byte() {
        type Row = (&'static [u8], Option<&'static str>, Option<&'static [u8]>, &'static [u8]);
        let table: [Row; 6] = [
            (b"a:b", None, None, b"a:b"),
            (b"a:b:c\r", Some(":"), Some(b"a"), b"b:c"),
            (b"\xff=>\xfe", Some("=>"), Some(b"\xff"), b"\xfe"),
            (b"ab", Some(":"), None, b"ab"),
            (b"ab", Some(""), None, b"ab"),
            (b"", Some(":"), None, b""),
        ];
        for (line, separator, key, value) in table {
            let sent = record(&"t".into(), line, separator);
            assert_eq!((sent.key.as_deref(), sent.value.as_deref()), (key, Some(value)));
        }
    }
}
