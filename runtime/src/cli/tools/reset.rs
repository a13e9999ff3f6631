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

use super::lookup::{Offsets, committed, find, listed};
use super::refusal::refusal;
use super::table::{Table, or_none, printable};
use super::topic::known;
use super::{Admin, Server, ask};
use crate::log::warn;

#[derive(Args)]
#[command(group = ArgGroup::new("scope").required(true))]
#[command(group = ArgGroup::new("target").required(true))]
pub struct ResetArgs {
    /// It may be a new one, with --topic.
    group: String,
    /// A topic, or some partitions of it: `orders:0,2`; may be given again.
    #[arg(long = "topic", group = "scope", value_name = "TOPIC[:N,..]", value_parser = part)]
    topics: Vec<Part>,
    /// Every partition that the group has committed an offset of.
    #[arg(long, group = "scope")]
    all_topics: bool,
    /// To the oldest record.
    #[arg(long, group = "target")]
    to_earliest: bool,
    /// Behind the newest record.
    #[arg(long, group = "target")]
    to_latest: bool,
    /// To that offset, or the nearest that there is.
    #[arg(long, group = "target", value_name = "N", value_parser = value_parser!(i64).range(0..))]
    to_offset: Option<i64>,
    /// To the first record of that time or later: `2026-12-24T18:30:00`, in UTC.
    #[arg(long, group = "target", value_name = "TIME", value_parser = time)]
    to_datetime: Option<Timestamp>,
    /// So many records on from where it is, or back with `-N`.
    #[arg(long, group = "target", value_name = "N", allow_hyphen_values = true)]
    shift_by: Option<i64>,
    /// Commits the offsets. Without it they are only shown.
    #[arg(long)]
    execute: bool,
}

/// A topic, or some partitions of it.
#[derive(Clone)]
struct Part {
    topic: String,
    partitions: Option<Vec<i32>>,
}

fn part(text: &str) -> Result<Part, String> {
    let (topic, partitions) = match text.split_once(':') {
        Some((topic, partitions)) => (topic, Some(partitions)),
        None => (text, None),
    };
    let wrong = || format!("{text:?}: expected a topic such as orders, or orders:0,2");
    let number = |part: &str| part.parse().ok().filter(|number| *number >= 0).ok_or_else(wrong);
    let partitions = partitions.map(|partitions| partitions.split(',').map(number).collect());
    Ok(Part { topic: topic.to_owned(), partitions: partitions.transpose()? })
}

fn time(text: &str) -> Result<Timestamp, String> {
    let wrong = |error| format!("{error}: expected a time such as 2026-12-24T18:30:00, in UTC");
    let time = humantime::parse_rfc3339_weak(text).map_err(wrong)?;
    Ok(Timestamp(millis(time.duration_since(UNIX_EPOCH).unwrap_or_default())))
}

pub async fn reset(admin: &mut Admin, server: &Server, args: ResetArgs) -> Result<(), String> {
    let group = printable(&args.group);
    let found = find(admin, &args.group).await?;
    if let Some(found) = &found
        && (!found.members.is_empty() || !["Empty", "Dead"].contains(&&*found.state))
    {
        return Err(format!(
            "group {group}: it is in use ({}, members: {}), and they would go on from where they \
             are; stop its members first",
            found.state,
            found.members.len()
        ));
    }
    if found.is_none() && args.all_topics {
        return Err(refusal(&format!("group {group}"), ErrorCode::GroupIdNotFound, None));
    }
    let committed = committed(admin, &args.group).await?;
    let places = places(admin, &args, &committed).await?;
    let new = targets(admin, &args, &places, &committed).await?;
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
        warn("nothing is changed yet: --execute commits these offsets");
    }
    Ok(())
}

type TopicPartitions = BTreeSet<(TopicName, i32)>;

/// The partitions that are meant, all of which exist.
async fn places(
    admin: &mut Admin,
    args: &ResetArgs,
    committed: &Offsets,
) -> Result<TopicPartitions, String> {
    if args.all_topics {
        return Ok(committed.keys().cloned().collect());
    }
    let names = args.topics.iter().map(|part| part.topic.clone()).collect();
    let topics = known(admin, Some(names)).await?;
    let mut places = TopicPartitions::new();
    for part in &args.topics {
        let topic = topics.iter().find(|topic| topic.name.as_deref() == Some(&part.topic));
        let error = topic.map_or(ErrorCode::UnknownTopicOrPartition, |topic| topic.error);
        let there = topic.map_or(&[][..], |topic| &topic.partitions);
        if !error.is_ok() {
            return Err(refusal(&format!("topic {}", printable(&part.topic)), error, None));
        }
        let all = || there.iter().map(|partition| partition.partition).collect();
        for index in part.partitions.clone().unwrap_or_else(all) {
            if !there.iter().any(|partition| partition.partition == index) {
                let (topic, count) = (&part.topic, there.len());
                return Err(format!(
                    "topic {topic} has no partition {index}, only {count} from 0 on"
                ));
            }
            places.insert((part.topic.as_str().into(), index));
        }
    }
    Ok(places)
}

/// Where the group shall go on in each partition.
async fn targets(
    admin: &mut Admin,
    args: &ResetArgs,
    places: &TopicPartitions,
    committed: &Offsets,
) -> Result<Offsets, String> {
    let first = listed(admin, places.clone(), OffsetSpec::Earliest).await?;
    let last = listed(admin, places.clone(), OffsetSpec::Latest).await?;
    let at = match args.to_datetime {
        Some(time) => listed(admin, places.clone(), OffsetSpec::At(time)).await?,
        None => Offsets::new(),
    };
    let target = |place: &(TopicName, i32)| {
        let name = format!("{}-{}", place.0, place.1);
        let bounds = first.get(place).zip(last.get(place));
        let (first, last) = bounds.ok_or_else(|| {
            format!("{name} has no leader at present, or is gone: leave it out, or try again later")
        })?;
        let wanted = if args.to_earliest {
            *first
        } else if let Some(shift) = args.shift_by {
            let now = committed.get(place).ok_or_else(|| {
                format!("{name}: the group has no offset there that could be shifted")
            })?;
            now.saturating_add(shift)
        } else {
            // Behind the newest record, unless something else is asked for and there.
            args.to_offset.or(at.get(place).copied()).unwrap_or(*last)
        };
        Ok((place.clone(), wanted.clamp(*first, *last)))
    };
    places.iter().map(target).collect()
}

async fn commit(admin: &mut Admin, group: &str, offsets: &Offsets) -> Result<(), String> {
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
    let answer = ask!(admin, OffsetCommit(OffsetCommitRequest { committer, partitions }));
    let refused = answer.partitions.iter().find(|(_, _, error)| !error.is_ok());
    match refused {
        Some((_, _, error)) => Err(refusal(&format!("group {}", printable(group)), *error, None)),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_and_times_are_read_as_kafkas_tools_read_them() {
        let read = |text| part(text).map(|part| (part.topic, part.partitions));
        assert_eq!(read("orders"), Ok(("orders".to_owned(), None)));
        assert_eq!(read("orders:0,2"), Ok(("orders".to_owned(), Some(vec![0, 2]))));
        assert!(read("orders:").is_err() && read("orders:-1").is_err());
        assert_eq!(time("2001-09-09T01:46:40.250"), Ok(Timestamp(1_000_000_000_250)));
        assert_eq!(time("2001-09-09T01:46:40Z"), Ok(Timestamp(1_000_000_000_000)));
        assert!(time("yesterday").is_err());
    }
}
