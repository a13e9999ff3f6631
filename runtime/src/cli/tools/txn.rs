//! `seedlog txn`

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, UNIX_EPOCH};

use clap::{Args, Subcommand, value_parser};
use seedlog::ids::{NodeId, Offset, ProducerId, TopicName, TopicRef};
use seedlog::message::transaction::{
    ActiveProducer, DescribeProducersRequest, DescribeTransactionsRequest, DescribedTransaction,
    ListTransactionsRequest, TransactionVersion, TxnMarker, WriteTxnMarkersRequest,
};
use seedlog::time::Timestamp;
use serde_json::{Value, json};

use super::errors::AdminError;
use super::table::{NONE, Table, or_none, printable};
use super::topic::fetch_topics;
use super::{Admin, Report, Server, request};
use crate::cli::error::Error;

#[derive(Args)]
pub struct TxnArgs {
    #[command(flatten)]
    server: Server,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// List transactional IDs, or the open transactions in a topic.
    List {
        /// List the open transactions in this topic, and flag the hanging ones.
        #[arg(long)]
        topic: Option<String>,
    },
    /// Show the latest transaction of each transactional ID.
    Describe {
        /// Transactional IDs to describe.
        #[arg(required = true, value_name = "TRANSACTIONAL_ID")]
        ids: Vec<String>,
    },
    /// Abort a hanging transaction in one partition.
    ///
    /// A transaction hangs if it is open in a partition but its coordinator does not track it. It
    /// blocks all read_committed consumers of that partition. Find it with `seedlog txn list
    /// --topic TOPIC`. Do not abort a transaction that a producer is still using.
    Abort {
        /// Topic that contains the transaction.
        #[arg(long)]
        topic: String,
        /// Partition that contains the transaction.
        #[arg(long, value_name = "N", value_parser = value_parser!(i32).range(0..))]
        partition: i32,
        /// Offset of the transaction's first record.
        #[arg(long, value_name = "N", value_parser = value_parser!(i64).range(0..))]
        start_offset: i64,
    },
}

/// Runs `seedlog txn`.
pub async fn txn(args: TxnArgs) -> Result<(), Error> {
    let TxnArgs { server, command } = args;
    let mut admin = server.connect()?;
    let result = match command {
        Command::List { topic: None } => list(&mut admin, &server).await,
        Command::List { topic: Some(topic) } => list_open(&mut admin, &server, &topic).await,
        Command::Describe { ids } => describe(&mut admin, &server, &ids).await,
        Command::Abort { topic, partition, start_offset } => {
            abort(&mut admin, &server, &topic, partition, Offset(start_offset)).await
        }
    };
    Ok(result?)
}

/// Formats a timestamp as RFC 3339, or as a number if it is out of range.
fn time(time: Timestamp) -> String {
    const LAST: u64 = 253_402_300_799_999;
    match u64::try_from(time.0) {
        Ok(millis) if millis <= LAST => {
            humantime::format_rfc3339_millis(UNIX_EPOCH + Duration::from_millis(millis)).to_string()
        }
        _ if time == Timestamp::NONE => NONE.to_owned(),
        _ => time.0.to_string(),
    }
}

/// Lists transactional IDs with their producer IDs and states. An empty filter matches all.
async fn ids(
    admin: &mut Admin,
    producer_ids: Vec<ProducerId>,
) -> Result<BTreeMap<String, (ProducerId, String)>, AdminError> {
    let request = ListTransactionsRequest {
        states: Vec::new(),
        producer_ids,
        longer_than: None,
        pattern: None,
    };
    let response = request!(admin, ListTransactions(request));
    // An ID can be listed twice while its coordinator moves.
    let ids = response.transactions.iter();
    Ok(ids.map(|(id, producer, state)| (id.to_string(), (*producer, state.to_string()))).collect())
}

async fn list(admin: &mut Admin, server: &Server) -> Result<(), AdminError> {
    let mut table = Table::new(["TRANSACTIONAL ID", "PRODUCER", "STATE"]);
    let mut documents = Vec::new();
    for (id, (producer, state)) in ids(admin, Vec::new()).await? {
        documents.push(json!({ "id": id, "producer_id": producer.0, "state": state }));
        table.add([id, producer.to_string(), state]);
    }
    server.show(&json!({ "transactions": documents }), table.text());
    Ok(())
}

/// Fetches the state of transactional IDs from their coordinators.
async fn transactions(
    admin: &mut Admin,
    ids: impl IntoIterator<Item = &String>,
) -> Result<Vec<DescribedTransaction>, AdminError> {
    let one =
        |id: &String| DescribeTransactionsRequest { transactional_ids: vec![id.as_str().into()] };
    let responses = request!(admin, each DescribeTransactions(ids.into_iter().map(one)));
    Ok(responses.into_iter().flat_map(|response| response.transactions).collect())
}

async fn describe(admin: &mut Admin, server: &Server, ids: &[String]) -> Result<(), AdminError> {
    let heads =
        ["TRANSACTIONAL ID", "STATE", "PRODUCER", "EPOCH", "TIMEOUT MS", "SINCE", "PARTITIONS"];
    let mut table = Table::new(heads);
    let mut report = Report::new("transactions");
    for found in transactions(admin, ids).await? {
        let id = &found.transactional_id;
        if !found.error.is_ok() {
            report.add(id, found.error, None, "");
            continue;
        }
        let partitions = found.partitions.iter().map(|(topic, index)| format!("{topic}-{index}"));
        let partitions: Vec<String> = partitions.collect();
        let timeout = u64::try_from(found.timeout.as_millis()).unwrap_or(u64::MAX);
        table.add([
            id.to_string(),
            found.state.to_string(),
            found.producer_id.to_string(),
            found.producer_epoch.to_string(),
            timeout.to_string(),
            time(found.start),
            if partitions.is_empty() { NONE.to_owned() } else { partitions.join(",") },
        ]);
        let partitions = found.partitions.iter();
        let partitions =
            partitions.map(|(topic, index)| json!({ "topic": &**topic, "partition": index }));
        report.documents.push(json!({
            "name": &**id,
            "state": &*found.state,
            "producer_id": found.producer_id.0,
            "producer_epoch": found.producer_epoch.0,
            "timeout_ms": timeout,
            "start_ms": Some(found.start.0).filter(|start| *start >= 0),
            "partitions": partitions.collect::<Vec<Value>>(),
        }));
    }
    if !table.is_empty() {
        report.text = table.text();
    }
    report.end(server)
}

/// A transaction that is open in a partition.
type Open = (i32, ActiveProducer);

/// Fetches the producers that have an open transaction from the partition leaders.
async fn open(admin: &mut Admin, topic: &str, only: Option<i32>) -> Result<Vec<Open>, AdminError> {
    let name: TopicName = topic.into();
    let mut partitions = Vec::new();
    for found in fetch_topics(admin, Some(vec![topic.to_owned()])).await? {
        if !found.error.is_ok() {
            return Err(AdminError::Kafka {
                subject: format!("topic {}", printable(topic)),
                code: found.error,
            });
        }
        let led = found.partitions.iter().filter(|partition| partition.leader != NodeId::NONE);
        partitions.extend(led.map(|partition| (name.clone(), partition.partition)));
    }
    partitions.retain(|(_, partition)| only.is_none_or(|only| only == *partition));
    if partitions.is_empty() {
        return Err(AdminError::PartitionUnavailable { topic: topic.to_string() });
    }
    let mut open = Vec::new();
    let request = DescribeProducersRequest { partitions };
    for (topic, partition, error, producers) in
        request!(admin, DescribeProducers(request)).partitions
    {
        if !error.is_ok() {
            return Err(AdminError::Kafka { subject: format!("{topic}-{partition}"), code: error });
        }
        let producers = producers.into_iter();
        let writing = producers.filter(|producer| producer.transaction_start != Offset::NONE);
        open.extend(writing.map(|producer| (partition, producer)));
    }
    Ok(open)
}

async fn list_open(admin: &mut Admin, server: &Server, topic: &str) -> Result<(), AdminError> {
    let before = open(admin, topic, None).await?;
    let producers: BTreeSet<ProducerId> =
        before.iter().map(|(_, producer)| producer.producer_id).collect();
    // An empty filter would match all producers.
    let ids = match producers.len() {
        0 => BTreeMap::new(),
        _ => ids(admin, producers.into_iter().collect()).await?,
    };
    let tracked = transactions(admin, ids.keys()).await?;
    // A transaction that its coordinator does not track is hanging, unless it has just ended.
    let after = if before.is_empty() { Vec::new() } else { open(admin, topic, None).await? };
    let heads = [
        "PARTITION",
        "START OFFSET",
        "PRODUCER",
        "EPOCH",
        "LAST WRITTEN",
        "TRANSACTIONAL ID",
        "STATE",
    ];
    let mut table = Table::new(heads);
    let mut documents = Vec::new();
    for (partition, producer) in &before {
        let start = producer.transaction_start;
        let still = |(index, now): &Open| index == partition && now.transaction_start == start;
        if !after.iter().any(still) {
            continue;
        }
        let transaction = tracked.iter().find(|found| found.producer_id == producer.producer_id);
        let writes = |found: &&DescribedTransaction| {
            found.partitions.iter().any(|(name, index)| &**name == topic && index == partition)
        };
        let state = transaction.filter(writes).map_or("hangs", |found| &*found.state);
        let id = transaction.map(|found| &*found.transactional_id);
        table.add([
            partition.to_string(),
            start.to_string(),
            producer.producer_id.to_string(),
            producer.producer_epoch.to_string(),
            time(producer.last_timestamp),
            or_none(id),
            state.to_owned(),
        ]);
        documents.push(json!({
            "partition": partition,
            "start_offset": start.0,
            "producer_id": producer.producer_id.0,
            "producer_epoch": producer.producer_epoch.0,
            "last_written_ms": producer.last_timestamp.0,
            "id": id,
            "state": state,
        }));
    }
    server.show(&json!({ "topic": topic, "open": documents }), table.text());
    Ok(())
}

async fn abort(
    admin: &mut Admin,
    server: &Server,
    topic: &str,
    partition: i32,
    start: Offset,
) -> Result<(), AdminError> {
    let label = format!("{topic}-{partition}");
    let open = open(admin, topic, Some(partition)).await?;
    let found = open.iter().find(|(_, producer)| producer.transaction_start == start);
    let Some((_, producer)) = found else {
        return Err(AdminError::NoOpenTransaction {
            partition: label,
            start,
            topic: topic.to_string(),
        });
    };
    let marker = TxnMarker {
        producer_id: producer.producer_id,
        producer_epoch: producer.producer_epoch,
        commit: false,
        // Kafka's tool also uses epoch 0 if no marker has been written yet.
        coordinator_epoch: producer.coordinator_epoch.max(0),
        partitions: vec![(TopicRef::Name(topic.into()), partition)],
        version: TransactionVersion::V1,
    };
    let response =
        request!(admin, WriteTxnMarkers(WriteTxnMarkersRequest { markers: vec![marker] }));
    let mut report = Report::new("partitions");
    for (_, _, error) in response.markers.iter().flat_map(|marker| &marker.partitions) {
        report.add(&label, *error, None, &format!("aborted the transaction at offset {start}"));
    }
    report.end(server)
}
