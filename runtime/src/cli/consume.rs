//! `seedlog consume`

use std::sync::Arc;
use std::time::Duration;

use clap::{Args, value_parser};
use seedlog::config::{ConsumerConfig, OffsetReset, Pair};
use seedlog::error::ErrorCode;
use seedlog::ids::{Endpoint, TopicName};
use seedlog::op::{ConsumedRecord, Op, Outcome};

use super::client_settings::{FileArgs, help, pair};
use super::error::Error;
use super::line::Line;
use super::settings::SettingParser;
use super::terminal::print;
use crate::address::endpoints;
use crate::cli::error::CommandError;
use crate::client::topics::Topics;
use crate::client::{Client, connection_context};
use crate::error::SettingError;
use crate::log::warn;
use crate::security::Connector;

const HELP: &str = "\
Examples:
  seedlog consume --topic orders --from-beginning
  seedlog consume --topic orders --from-beginning --idle-seconds 5 --json > records.jsonl

Each line has the partition, offset, key and value, separated by tabs. The command reads all
partitions. It does not join a consumer group or commit offsets.";

#[derive(Args)]
#[command(after_help = HELP)]
#[command(after_long_help = format!("{HELP}\n\n{}", help(ConsumerConfig::NAMES)))]
pub struct ConsumeArgs {
    /// Bootstrap brokers, as a comma-separated list of HOST:PORT.
    #[arg(long, default_value = "127.0.0.1:9092", value_parser = endpoints)]
    bootstrap: Arc<[Endpoint]>,
    /// Topic to read.
    #[arg(long)]
    topic: String,
    /// Start at the earliest offset instead of the latest.
    #[arg(long)]
    from_beginning: bool,
    /// Exit after this many records.
    #[arg(long)]
    count: Option<usize>,
    /// Exit after this many seconds without a record. Also limits the wait for the first response.
    #[arg(long, value_parser = value_parser!(u64).range(1..))]
    idle_seconds: Option<u64>,
    /// Print each record as one line of JSON.
    #[arg(long)]
    json: bool,
    /// Set a Kafka consumer setting, such as `fetch.min.bytes=1000` (repeatable; `--help` lists
    /// them).
    #[arg(long = "set", value_name = "NAME=VALUE")]
    #[arg(value_parser = SettingParser(|text| pair(text, ConsumerConfig::pair)))]
    settings: Vec<Pair>,
    #[command(flatten)]
    file: FileArgs,
}

/// Returns the number of partitions of the topic.
async fn partitions(
    args: &ConsumeArgs,
    connector: Connector,
    idle: Duration,
) -> Result<usize, CommandError> {
    let topics = Topics::new(&args.bootstrap, connector, idle);
    match topics.find(&args.topic).await {
        Ok(found) => Ok(found.partitions),
        Err(ErrorCode::RequestTimedOut) => Err(CommandError::NoBroker),
        Err(error) => {
            Err(CommandError::UnreadableTopic { topic: args.topic.to_string(), code: error })
        }
    }
}

pub async fn consume(args: ConsumeArgs) -> Result<(), Error> {
    let mut config = ConsumerConfig::default();
    if args.from_beginning {
        config.auto_offset_reset = OffsetReset::Earliest;
    }
    let (connector, settings) = args.file.load(&args.settings, ConsumerConfig::NAMES)?;
    config.set_pairs(&settings).map_err(SettingError::Rejected)?;
    let begins_at_the_end = config.auto_offset_reset == OffsetReset::Latest;
    let topic: TopicName = args.topic.as_str().into();
    let timeout = Duration::from_secs(args.idle_seconds.unwrap_or(3_600));
    let count = partitions(&args, connector.clone(), timeout).await?;
    let mut context = connection_context(connector);
    context.is_awaited = true;
    let mut client = Client::consumer(&args.bootstrap, config, None, context);
    let assigned = (0..).take(count).map(|partition| (topic.clone(), partition)).collect();
    client.call(Op::Assign(assigned)).await;
    if begins_at_the_end {
        warn("waiting for new records; use --from-beginning to read existing ones");
    }
    let mut left = args.count.unwrap_or(usize::MAX);
    while left > 0 {
        let poll = client.call(Op::Poll { max_records: left.min(500), timeout });
        let outcome = tokio::select! {
            outcome = poll => outcome,
            _ = tokio::signal::ctrl_c() => return Ok(()),
        };
        if let Outcome::Failed(error) = outcome {
            let unreadable = client.context.unreadable.get();
            let reason = unreadable.map_or_else(|| error.to_string(), ToString::to_string);
            return Err(CommandError::PollFailed { topic: topic.to_string(), reason }.into());
        }
        let Outcome::Polled(records) = outcome else {
            return Err(CommandError::UnexpectedOutcome { outcome: Box::new(outcome) }.into());
        };
        if records.is_empty() && args.idle_seconds.is_some() {
            break;
        }
        let mut lines = Vec::new();
        let write = if args.json { Line::write } else { write };
        records.iter().for_each(|record| write(record, &mut lines));
        left = if print(&lines) { left - records.len() } else { 0 };
    }
    Ok(())
}

/// Appends the record as a tab-separated line. The key and value are written as raw bytes.
fn write(record: &ConsumedRecord, lines: &mut Vec<u8>) {
    let null = &b"null"[..];
    let position = format!("{}\t{}\t", record.partition, record.offset.0);
    lines.extend(position.as_bytes());
    lines.extend(record.key.as_deref().unwrap_or(null));
    lines.push(b'\t');
    lines.extend(record.value.as_deref().unwrap_or(null));
    lines.push(b'\n');
}
