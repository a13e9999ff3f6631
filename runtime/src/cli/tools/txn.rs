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

use super::refusal::refusal;
use super::table::{NONE, Table, or_none, printable};
use super::topic::known;
use super::{Admin, Report, Server, ask};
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
    /// Lists transactional ids, or the transactions that are open in a topic.
    List {
        /// Shows what is open there, and whether its coordinator knows of it.
        #[arg(long)]
        topic: Option<String>,
    },
    /// Shows the last transaction of transactional ids.
    Describe {
        #[arg(required = true, value_name = "TRANSACTIONAL_ID")]
        ids: Vec<String>,
    },
    /// Ends a transaction in one partition that its coordinator does not end.
    ///
    /// Such a one hangs, and holds back all who read committed records only: `seedlog txn list
    /// --topic` shows it. Do not abort one that its producer still writes.
    Abort {
        /// Where it was written.
        #[arg(long)]
        topic: String,
        /// The number of the partition.
        #[arg(long, value_name = "N", value_parser = value_parser!(i32).range(0..))]
        partition: i32,
        /// Of the transaction's first record.
        #[arg(long, value_name = "N", value_parser = value_parser!(i64).range(0..))]
        start_offset: i64,
    },
}

/// `seedlog txn`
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

/// A time as text; a number where no calendar has it.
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

/// Transactional ids with their producers and states; of some producers, or of all.
async fn ids(
    admin: &mut Admin,
    producer_ids: Vec<ProducerId>,
) -> Result<BTreeMap<String, (ProducerId, String)>, String> {
    let (states, longer_than, pattern) = (Vec::new(), None, None);
    let request = ListTransactionsRequest { states, producer_ids, longer_than, pattern };
    let answer = ask!(admin, ListTransactions(request));
    // One that moves from broker to broker may be listed twice.
    let ids = answer.transactions.iter();
    Ok(ids.map(|(id, producer, state)| (id.to_string(), (*producer, state.to_string()))).collect())
}

async fn list(admin: &mut Admin, server: &Server) -> Result<(), String> {
    let mut table = Table::new(["TRANSACTIONAL ID", "PRODUCER", "STATE"]);
    let mut documents = Vec::new();
    for (id, (producer, state)) in ids(admin, Vec::new()).await? {
        documents.push(json!({ "id": id, "producer_id": producer.0, "state": state }));
        table.add([id, producer.to_string(), state]);
    }
    server.show(&json!({ "transactions": documents }), table.text());
    Ok(())
}

/// What coordinators say of transactional ids.
async fn transactions(
    admin: &mut Admin,
    ids: impl IntoIterator<Item = &String>,
) -> Result<Vec<DescribedTransaction>, String> {
    let one =
        |id: &String| DescribeTransactionsRequest { transactional_ids: vec![id.as_str().into()] };
    let answers = ask!(admin, each DescribeTransactions(ids.into_iter().map(one)));
    Ok(answers.into_iter().flat_map(|answer| answer.transactions).collect())
}

async fn describe(admin: &mut Admin, server: &Server, ids: &[String]) -> Result<(), String> {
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
        let places = found.partitions.iter().map(|(topic, index)| format!("{topic}-{index}"));
        let places: Vec<String> = places.collect();
        let timeout = u64::try_from(found.timeout.as_millis()).unwrap_or(u64::MAX);
        table.add([
            id.to_string(),
            found.state.to_string(),
            found.producer_id.to_string(),
            found.producer_epoch.to_string(),
            timeout.to_string(),
            time(found.start),
            if places.is_empty() { NONE.to_owned() } else { places.join(",") },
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

/// What the partitions' leaders know of producers with an open transaction.
async fn open(admin: &mut Admin, topic: &str, only: Option<i32>) -> Result<Vec<Open>, String> {
    let name: TopicName = topic.into();
    let mut partitions = Vec::new();
    for found in known(admin, Some(vec![topic.to_owned()])).await? {
        if !found.error.is_ok() {
            return Err(refusal(&format!("topic {}", printable(topic)), found.error, None));
        }
        let led = found.partitions.iter().filter(|partition| partition.leader != NodeId::NONE);
        partitions.extend(led.map(|partition| (name.clone(), partition.partition)));
    }
    partitions.retain(|(_, partition)| only.is_none_or(|only| only == *partition));
    if partitions.is_empty() {
        return Err(format!("topic {topic} has no such partition with a leader"));
    }
    let mut open = Vec::new();
    let request = DescribeProducersRequest { partitions };
    for (topic, partition, error, producers) in ask!(admin, DescribeProducers(request)).partitions {
        if !error.is_ok() {
            return Err(refusal(&format!("{topic}-{partition}"), error, None));
        }
        let producers = producers.into_iter();
        let writing = producers.filter(|producer| producer.transaction_start != Offset::NONE);
        open.extend(writing.map(|producer| (partition, producer)));
    }
    Ok(open)
}

async fn list_open(admin: &mut Admin, server: &Server, topic: &str) -> Result<(), String> {
    let before = open(admin, topic, None).await?;
    let producers: BTreeSet<ProducerId> =
        before.iter().map(|(_, producer)| producer.producer_id).collect();
    // No producers would mean all.
    let ids = match producers.len() {
        0 => BTreeMap::new(),
        _ => ids(admin, producers.into_iter().collect()).await?,
    };
    let known = transactions(admin, ids.keys()).await?;
    // What its coordinator does not know hangs, unless it has ended meanwhile.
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
        let own = known.iter().find(|found| found.producer_id == producer.producer_id);
        let writes = |found: &&DescribedTransaction| {
            found.partitions.iter().any(|(name, index)| &**name == topic && index == partition)
        };
        let state = own.filter(writes).map_or("hangs", |found| &*found.state);
        let id = own.map(|found| &*found.transactional_id);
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
) -> Result<(), String> {
    let place = format!("{topic}-{partition}");
    let open = open(admin, topic, Some(partition)).await?;
    let found = open.iter().find(|(_, producer)| producer.transaction_start == start);
    let Some((_, producer)) = found else {
        return Err(format!(
            "{place}: no open transaction begins at offset {start}; \
             `seedlog txn list --topic {topic}` shows what is open"
        ));
    };
    let marker = TxnMarker {
        producer_id: producer.producer_id,
        producer_epoch: producer.producer_epoch,
        commit: false,
        // As Kafka's tool says it where no marker was written yet.
        coordinator_epoch: producer.coordinator_epoch.max(0),
        partitions: vec![(TopicRef::Name(topic.into()), partition)],
        version: TransactionVersion::V1,
    };
    let answer = ask!(admin, WriteTxnMarkers(WriteTxnMarkersRequest { markers: vec![marker] }));
    let mut report = Report::new("partitions");
    for (_, _, error) in answer.markers.iter().flat_map(|marker| &marker.partitions) {
        report.add(&place, *error, None, &format!("aborted from offset {start} on"));
    }
    report.end(server)
}
