//! `seedlog consume`

use std::sync::Arc;
use std::time::Duration;

use clap::{Args, value_parser};
use seedlog::client::{Consumer, ConsumerSetup, SPACE};
use seedlog::config::{ConsumerConfig, OffsetReset, Pair};
use seedlog::defect::Defects;
use seedlog::error::ErrorCode;
use seedlog::ids::{Endpoint, TopicName};
use seedlog::op::{ConsumedRecord, Op, Outcome};
use seedlog::record::Compression;

use super::client_settings::{FileArgs, help, pair};
use super::error::Error;
use super::line::Line;
use super::terminal::print;
use crate::address::endpoints;
use crate::client::Client;
use crate::client::topics::Topics;
use crate::entropy::seed;
use crate::log::warn;
use crate::security::{CLIENT_ID, Connector};

#[derive(Args)]
#[command(after_long_help = help(ConsumerConfig::NAMES))]
pub struct ConsumeArgs {
    /// Brokers to ask first: host:port,..
    #[arg(long, default_value = "127.0.0.1:9092", value_parser = endpoints)]
    bootstrap: Arc<[Endpoint]>,
    #[arg(long)]
    topic: String,
    /// Starts at the oldest record instead of the end.
    #[arg(long)]
    from_beginning: bool,
    /// Ends after so many records.
    #[arg(long)]
    count: Option<usize>,
    /// Ends after so many seconds without a record, or without an answer at the start.
    #[arg(long, value_parser = value_parser!(u64).range(1..))]
    idle_seconds: Option<u64>,
    /// Prints each record as a JSON object on a line.
    #[arg(long)]
    json: bool,
    /// A consumer setting under Kafka's name (`--help` lists them): `fetch.min.bytes=1000`.
    #[arg(long = "set", value_name = "NAME=VALUE")]
    #[arg(value_parser = |text: &str| pair(text, ConsumerConfig::pair))]
    settings: Vec<Pair>,
    #[command(flatten)]
    file: FileArgs,
}

/// How many partitions the topic has.
async fn partitions(
    args: &ConsumeArgs,
    connector: Connector,
    idle: Duration,
) -> Result<usize, String> {
    let topics = Topics::new(&args.bootstrap, connector, idle);
    match topics.find(&args.topic).await {
        Ok(found) => Ok(found.partitions),
        Err(ErrorCode::RequestTimedOut) => Err("no broker answers".to_owned()),
        Err(error) => Err(format!("no topic {:?}: {error}", args.topic)),
    }
}

pub async fn consume(args: ConsumeArgs) -> Result<(), Error> {
    let mut config = ConsumerConfig::default();
    if args.from_beginning {
        config.auto_offset_reset = OffsetReset::Earliest;
    }
    let (connector, settings) = args.file.gather(&args.settings, ConsumerConfig::NAMES)?;
    config.set_pairs(&settings)?;
    let begins_at_the_end = config.auto_offset_reset == OffsetReset::Latest;
    let topic: TopicName = args.topic.as_str().into();
    let timeout = Duration::from_secs(args.idle_seconds.unwrap_or(3_600));
    let count = partitions(&args, connector.clone(), timeout).await?;
    let (client_id, defects) = (CLIENT_ID.into(), Defects::NONE);
    let setup = Arc::new(ConsumerSetup {
        client_id,
        bootstrap: args.bootstrap,
        config,
        group: None,
        defects,
        space: SPACE,
    });
    let start = move |now, out: &mut _| Consumer::start(&setup, seed(), now, out);
    let mut client = Client::run(Compression::None, connector, start);
    let assigned = (0..).take(count).map(|partition| (topic.clone(), partition)).collect();
    client.call(Op::Assign(assigned)).await;
    if begins_at_the_end {
        warn("waits for new records; --from-beginning starts with the oldest");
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
            let why = unreadable.map_or_else(|| error.to_string(), ToString::to_string);
            return Err(format!("topic {topic} cannot be read on: {why}").into());
        }
        let Outcome::Polled(records) = outcome else { return Err(format!("{outcome:?}").into()) };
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

/// Bytes as they are, whether or not they are text.
fn write(record: &ConsumedRecord, lines: &mut Vec<u8>) {
    let null = &b"null"[..];
    let place = format!("{}\t{}\t", record.partition, record.offset.0);
    lines.extend(place.as_bytes());
    lines.extend(record.key.as_deref().unwrap_or(null));
    lines.push(b'\t');
    lines.extend(record.value.as_deref().unwrap_or(null));
    lines.push(b'\n');
}
