//! `seedlog group reset-offsets`

use std::collections::BTreeSet;
use std::time::UNIX_EPOCH;

use clap::{ArgGroup, Args, value_parser};
use seedlog::error::ErrorCode;
use seedlog::ids::{LeaderEpoch, Offset, TopicName, TopicRef};
use seedlog::message::commit::{CommittedPartition, Committer, OffsetCommitRequest};
use seedlog::message::offsets::OffsetSpec;
use seedlog::time::{Timestamp, millis};
use serde_json::json;

use super::errors::AdminError;
use super::lookup::{Offsets, committed, find, list_offsets};
use super::table::{Table, or_none, printable};
use super::topic::fetch_topics;
use super::{Admin, Server, request};
use crate::log::warn;

#[derive(Args)]
#[command(group = ArgGroup::new("scope").required(true))]
#[command(group = ArgGroup::new("target").required(true))]
pub struct ResetArgs {
    /// The group to reset. With --topic, it does not have to exist yet.
    group: String,
    /// Reset a topic, or only some of its partitions, such as `orders:0,2` (repeatable).
    #[arg(long = "topic", group = "scope", value_name = "TOPIC[:N,..]", value_parser = part)]
    topics: Vec<TopicSelection>,
    /// Reset every partition for which the group has a committed offset.
    #[arg(long, group = "scope")]
    all_topics: bool,
    /// Reset to the earliest offset.
    #[arg(long, group = "target")]
    to_earliest: bool,
    /// Reset to the end of the log.
    #[arg(long, group = "target")]
    to_latest: bool,
    /// Reset to this offset, or to the nearest one if it is out of range.
    #[arg(long, group = "target", value_name = "N", value_parser = value_parser!(i64).range(0..))]
    to_offset: Option<i64>,
    /// Reset to the first record at or after this UTC time, such as `2026-12-24T18:30:00`.
    #[arg(long, group = "target", value_name = "TIME", value_parser = time)]
    to_datetime: Option<Timestamp>,
    /// Move the committed offset forward by N, or backward if N is negative.
    #[arg(long, group = "target", value_name = "N", allow_hyphen_values = true)]
    shift_by: Option<i64>,
    /// Commit the new offsets. Without this flag, they are only printed.
    #[arg(long)]
    execute: bool,
}

/// A topic, or some partitions of it.
#[derive(Clone)]
struct TopicSelection {
    topic: String,
    partitions: Option<Vec<i32>>,
}

fn part(text: &str) -> Result<TopicSelection, AdminError> {
    let (topic, partitions) = match text.split_once(':') {
        Some((topic, partitions)) => (topic, Some(partitions)),
        None => (text, None),
    };
    let to_error = || AdminError::InvalidSelection { text: text.to_string() };
    let number = |part: &str| part.parse().ok().filter(|number| *number >= 0).ok_or_else(to_error);
    let partitions = partitions.map(|partitions| partitions.split(',').map(number).collect());
    Ok(TopicSelection { topic: topic.to_owned(), partitions: partitions.transpose()? })
}

fn time(text: &str) -> Result<Timestamp, AdminError> {
    let to_error = |error| AdminError::InvalidTime { source: error };
    let time = humantime::parse_rfc3339_weak(text).map_err(to_error)?;
    Ok(Timestamp(millis(time.duration_since(UNIX_EPOCH).unwrap_or_default())))
}

pub async fn reset(admin: &mut Admin, server: &Server, args: ResetArgs) -> Result<(), AdminError> {
    let group = printable(&args.group);
    let found = find(admin, &args.group).await?;
    if let Some(found) = &found
        && (!found.members.is_empty() || !["Empty", "Dead"].contains(&&*found.state))
    {
        return Err(AdminError::GroupActive {
            group,
            state: found.state.to_string(),
            members: found.members.len(),
        });
    }
    if found.is_none() && args.all_topics {
        return Err(AdminError::Kafka {
            subject: format!("group {group}"),
            code: ErrorCode::GroupIdNotFound,
        });
    }
    let committed = committed(admin, &args.group).await?;
    let selected = selected(admin, &args, &committed).await?;
    let new = targets(admin, &args, &selected, &committed).await?;
    let mut table = Table::new(["TOPIC", "PARTITION", "COMMITTED", "NEW"]);
    let mut documents = Vec::new();
    for ((topic, partition), new) in &new {
        let old = committed.get(&(topic.clone(), *partition));
        table.add([topic.to_string(), partition.to_string(), or_none(old), new.to_string()]);
        documents.push(json!({
            "topic": &**topic,
            "partition": partition,
            "committed": old,
            "new": new,
        }));
    }
    if args.execute {
        commit(admin, &args.group, &new).await?;
    }
    let document = json!({ "group": args.group, "executed": args.execute, "offsets": documents });
    server.show(&document, table.text());
    if !args.execute {
        warn("dry run: no offsets were changed; pass --execute to commit them");
    }
    Ok(())
}

type TopicPartitions = BTreeSet<(TopicName, i32)>;

/// Returns the selected partitions. Fails if a named topic or partition does not exist.
async fn selected(
    admin: &mut Admin,
    args: &ResetArgs,
    committed: &Offsets,
) -> Result<TopicPartitions, AdminError> {
    if args.all_topics {
        return Ok(committed.keys().cloned().collect());
    }
    let names = args.topics.iter().map(|part| part.topic.clone()).collect();
    let topics = fetch_topics(admin, Some(names)).await?;
    let mut selected = TopicPartitions::new();
    for part in &args.topics {
        let topic = topics.iter().find(|topic| topic.name.as_deref() == Some(&part.topic));
        let error = topic.map_or(ErrorCode::UnknownTopicOrPartition, |topic| topic.error);
        let existing = topic.map_or(&[][..], |topic| &topic.partitions);
        if !error.is_ok() {
            return Err(AdminError::Kafka {
                subject: format!("topic {}", printable(&part.topic)),
                code: error,
            });
        }
        let all = || existing.iter().map(|partition| partition.partition).collect();
        for index in part.partitions.clone().unwrap_or_else(all) {
            if !existing.iter().any(|partition| partition.partition == index) {
                let topic = &part.topic;
                let count = existing.len();
                return Err(AdminError::UnknownPartition {
                    topic: topic.to_string(),
                    index,
                    count,
                });
            }
            selected.insert((part.topic.as_str().into(), index));
        }
    }
    Ok(selected)
}

/// Returns the new offset of each partition.
async fn targets(
    admin: &mut Admin,
    args: &ResetArgs,
    selected: &TopicPartitions,
    committed: &Offsets,
) -> Result<Offsets, AdminError> {
    let first = list_offsets(admin, selected.clone(), OffsetSpec::Earliest).await?;
    let last = list_offsets(admin, selected.clone(), OffsetSpec::Latest).await?;
    let at = match args.to_datetime {
        Some(time) => list_offsets(admin, selected.clone(), OffsetSpec::At(time)).await?,
        None => Offsets::new(),
    };
    let target = |partition: &(TopicName, i32)| {
        let name = format!("{}-{}", partition.0, partition.1);
        let bounds = first.get(partition).zip(last.get(partition));
        let (first, last) =
            bounds.ok_or_else(|| AdminError::NoLeader { partition: name.clone() })?;
        let requested = if args.to_earliest {
            *first
        } else if let Some(shift) = args.shift_by {
            let now = committed
                .get(partition)
                .ok_or_else(|| AdminError::NoCommittedOffset { partition: name.clone() })?;
            now.saturating_add(shift)
        } else {
            // Use the end of the log for `--to-latest`, and if no record is as new as
            // `--to-datetime`.
            args.to_offset.or(at.get(partition).copied()).unwrap_or(*last)
        };
        Ok((partition.clone(), requested.clamp(*first, *last)))
    };
    selected.iter().map(target).collect()
}

async fn commit(admin: &mut Admin, group: &str, offsets: &Offsets) -> Result<(), AdminError> {
    let partition = |((topic, partition), offset): (&(TopicName, i32), &i64)| CommittedPartition {
        topic: TopicRef::Name(topic.clone()),
        partition: *partition,
        offset: Offset(*offset),
        leader_epoch: LeaderEpoch::NONE,
        metadata: Some("".into()),
    };
    let committer =
        Committer { group: group.into(), member: "".into(), instance: None, generation: -1 };
    let partitions = offsets.iter().map(partition).collect();
    let response = request!(admin, OffsetCommit(OffsetCommitRequest { committer, partitions }));
    let refused = response.partitions.iter().find(|(_, _, error)| !error.is_ok());
    match refused {
        Some((_, _, error)) => {
            Err(AdminError::Kafka { subject: format!("group {}", printable(group)), code: *error })
        }
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topics_and_times_parse_as_in_kafkas_tools() {
        let read = |text| part(text).map(|part| (part.topic, part.partitions));
        assert_eq!(read("orders").ok(), Some(("orders".to_owned(), None)));
        assert_eq!(read("orders:0,2").ok(), Some(("orders".to_owned(), Some(vec![0, 2]))));
        assert!(read("orders:").is_err() && read("orders:-1").is_err());
        assert_eq!(time("2001-09-09T01:46:40.250").ok(), Some(Timestamp(1_000_000_000_250)));
        assert_eq!(time("2001-09-09T01:46:40Z").ok(), Some(Timestamp(1_000_000_000_000)));
        assert!(time("yesterday").is_err());
    }
}
