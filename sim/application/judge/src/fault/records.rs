//! The faults that change the records of the input, or its topics and offsets.

use std::time::Duration;

use seedlog_catalog::text::counted;

use super::{Action, Defect, Fault, InvalidFault};

pub const MALFORMED: &[Defect] = &[Defect::Truncated, Defect::Undecodable, Defect::NoFields];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordFault {
    LargeBatches,
    Compression,
    EmptyHeader,
    CommittedTransactions,
    /// Each input topic gets one record with each of these defects.
    BadRecords(&'static [Defect]),
    /// This many malformed records come in a row.
    Flood(usize),
    /// The application has this time to find the new partition.
    AddPartitions(Duration),
    ExpireOffsets,
    CompactedInput,
    AbortedTransactions,
    RepeatedInput,
    Retention,
    ElectionInBacklog,
    SmallBatches,
    RepeatedHeaders,
    SkewedKeys,
    /// The cluster has started with the settings of this action.
    Setting(Action),
}

impl RecordFault {
    #[expect(clippy::wildcard_enum_match_arm, reason = "the caller handles the other actions")]
    pub(super) fn parse(fault: &Fault) -> Result<RecordFault, InvalidFault> {
        use Defect::*;
        Ok(match fault.action {
            Action::LargeBatches => RecordFault::LargeBatches,
            Action::Compression => RecordFault::Compression,
            Action::EmptyHeader => RecordFault::EmptyHeader,
            Action::CommittedTransactions => RecordFault::CommittedTransactions,
            Action::MalformedRecord if let Some(count) = fault.attempts => {
                RecordFault::Flood(count.try_into().unwrap_or(usize::MAX))
            }
            Action::MalformedRecord => RecordFault::BadRecords(MALFORMED),
            Action::EmptyRecord => RecordFault::BadRecords(&[Empty]),
            Action::NullRecord => RecordFault::BadRecords(&[NullValue, NullKey, NullHeader]),
            Action::LargeRecord => RecordFault::BadRecords(&[Large]),
            Action::SkewedTimestamps => RecordFault::BadRecords(&[OldTime, FutureTime]),
            Action::AddPartitions => RecordFault::AddPartitions(fault.duration()),
            Action::ExpireOffsets => RecordFault::ExpireOffsets,
            Action::CompactedInput => RecordFault::CompactedInput,
            Action::AbortedTransactions => RecordFault::AbortedTransactions,
            Action::RepeatedInput => RecordFault::RepeatedInput,
            Action::Retention => RecordFault::Retention,
            Action::ElectionInBacklog => RecordFault::ElectionInBacklog,
            Action::SmallBatches => RecordFault::SmallBatches,
            Action::RepeatedHeaders => RecordFault::RepeatedHeaders,
            Action::SkewedKeys => RecordFault::SkewedKeys,
            action if action.is_setting() => RecordFault::Setting(action),
            other => unreachable!("{other:?} does not change records"),
        })
    }

    /// Returns whether it is possible only if the inputs are records in a topic.
    pub fn needs_topic(self) -> bool {
        if let RecordFault::BadRecords(defects) = self {
            return defects.contains(&Defect::NullValue) || defects.contains(&Defect::OldTime);
        }
        !matches!(self, RecordFault::RepeatedInput | RecordFault::Setting(_))
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the caller handles the other actions")]
pub(super) fn describe(fault: &Fault, name: &str) -> String {
    let received = match fault.action {
        Action::AddPartitions => return format!("a partition was added to the input of {name}"),
        Action::ExpireOffsets => return format!("the offsets of {name} expired while it was down"),
        Action::Retention => {
            return format!("retention passed the position of {name} while it was down");
        }
        Action::ElectionInBacklog => {
            return format!("inputs arrived and their leaders moved while {name} was down");
        }
        Action::MalformedRecord if let Some(count) = fault.attempts => {
            return format!("{name} got {} in a row", counted(count, "malformed record"));
        }
        Action::RebalanceDelay => "the first partitions of its group after Kafka's usual 3 s",
        Action::LogAppendTime => "topics with LogAppendTime",
        Action::ProducerExpiry => "brokers that forget an idle producer after 5 minutes",
        Action::LargeBatches => "inputs in large batches",
        Action::SmallBatches => "each input in a batch of its own",
        Action::RepeatedHeaders => "inputs with many unknown headers, some with the same name",
        Action::SkewedKeys => "all inputs in one partition",
        Action::Compression => "inputs that were compressed with gzip",
        Action::EmptyHeader => "inputs with an unknown, empty header",
        Action::CommittedTransactions => "inputs from committed transactions",
        Action::MalformedRecord => "malformed records (cut off, not UTF-8, and {})",
        Action::EmptyRecord => "a record with an empty value",
        Action::NullRecord => "records with a null value, key or header value",
        Action::LargeRecord => "a record of the largest allowed size",
        Action::SkewedTimestamps => "a record that is a month old, and one from four minutes ahead",
        Action::CompactedInput => "inputs with the gaps that compaction leaves",
        Action::AbortedTransactions => "inputs from committed and aborted transactions",
        Action::RepeatedInput => "inputs that their producer sent twice",
        other => other.name(),
    };
    format!("{name} got {received}")
}
