//! Words the fix for a cause. A fix names a call or a setting only if the history shows that it
//! applies.

use std::time::Duration;

use seedlog::message::Api;

use super::software::{Product, product};
use super::{Cause, Culprit, Detail, Evidence, Explanation, Software, idiom};
use crate::call::ErrorKind;
use crate::fault::Action;
use crate::history::Destination;
use crate::verdict::excess;

pub struct Fix {
    pub text: String,
    pub culprit: Option<Culprit>,
}

const NEXT_COMMIT: &str =
    "leaving out one commit is not enough, because the next one passes the record";

const DUPLICATE_IN_BATCH: &str = "a duplicate key also keeps other inputs of its batch from being \
    written; skip only the duplicate, as an upsert does, or repeat the others";

const REPEATED_ITEM: &str = "derive the ID and the content of each item from its input, and use no \
    script; if a repeated item is harmless, set effect = \"idempotent\" in its [[test.route]]";

const POSITION_JUMP: &str = "move the fetch position only past records that were received, also \
    if a response has none for a partition; never seek to the end";

const MARKER_OFFSET: &str = "set enable.auto.offset.store=false, and store each offset when its \
    output is acknowledged; when librdkafka discards prefetched records, it still stores the \
    offsets of the transaction markers after them";
const IDLE_AFTER_MARKER: &str = "finish fetched records without waiting for later ones; to detect \
    the end of a partition, compare the consumer's position with the end offset, because no record \
    has the offset of a transaction marker";
const CONFIRMED_CHANGE: &str = "confirm a position to the replication slot only after all earlier \
    outputs are acknowledged without an error; in SQL, peek at the changes, and advance the slot \
    afterwards";
const WRITE_AFTER_REVOCATION: &str = "when partitions are revoked, finish or discard their \
    fetched records, and flush the producer before the rebalance goes on; or use a transaction";
const SEVERAL_RECORDS: &str = "store the ID of each input under a unique key, in the same \
    transaction as the write, and skip the write for a known ID; the offset cannot serve as that \
    ID, because a topic has the input twice";
const STALE_LEADER: &str =
    "after NOT_LEADER_OR_FOLLOWER, refresh the metadata and fetch from the new leader";

const NO_FETCH_AFTER_VALIDATION: &str = "upgrade the client; after a leader election, it sent \
    OffsetForLeaderEpoch, and never fetched from that partition again";
const NO_FETCH_AFTER_REBALANCE: &str = "the consumer stays in its group, but has not fetched since \
    a rebalance; resume paused partitions when they are assigned again, or else upgrade the client";
const IDLE_AFTER_FAILED_SEND: &str = "the work stopped at a failed send, and the process stayed \
    alive; repeat the send, or exit; if a health check restarts it in production, set `liveness`";

/// The setting of a product that removes some causes of missing or repeated records in a topic.
struct ProductSetting {
    product: Product,
    causes: &'static [Cause],
    /// Whether it is for a product that already uses transactions.
    with_transactions: bool,
    text: &'static str,
}

const SETTINGS: &[ProductSetting] = &[
    ProductSetting {
        product: Product::Flink,
        causes: &[
            Cause::CommitBeforeAck,
            Cause::CommitBeforeProcessing,
            Cause::HighestOffset,
            Cause::PositionBeforeAck,
            Cause::IgnoredSendError,
            Cause::RetriesExhausted,
            Cause::FailedSendDropped,
        ],
        with_transactions: false,
        text: "give the KafkaSink DeliveryGuarantee.AT_LEAST_ONCE (sink.delivery-guarantee in \
               SQL), so that each checkpoint waits for the output; this needs checkpointing",
    },
    ProductSetting {
        product: Product::Flink,
        causes: &[Cause::Reprocessing, Cause::Zombie, Cause::Resend],
        with_transactions: false,
        text: "give the KafkaSink DeliveryGuarantee.EXACTLY_ONCE (sink.delivery-guarantee in \
               SQL), or let the readers deduplicate",
    },
    ProductSetting {
        product: Product::Flink,
        causes: &[
            Cause::CommitOutsideTransaction,
            Cause::PositionBeforeAck,
            Cause::TransactionRepeated,
        ],
        with_transactions: true,
        text: "the job must restart from its latest checkpoint (execution.state-recovery.path), \
               and before the sink's transaction.timeout.ms has passed",
    },
    ProductSetting {
        product: Product::ConnectSource,
        causes: &[Cause::FailedSendDropped, Cause::IgnoredSendError, Cause::RetriesExhausted],
        with_transactions: false,
        text: "set errors.tolerance=none for the connector",
    },
    ProductSetting {
        product: Product::ConnectSource,
        causes: &[Cause::Acks],
        with_transactions: false,
        text: "set producer.override.acks=all for the connector",
    },
    ProductSetting {
        product: Product::ConnectSource,
        causes: &[Cause::RetryWithoutIdempotence],
        with_transactions: false,
        text: "set producer.override.enable.idempotence=true for the connector",
    },
    ProductSetting {
        product: Product::ConnectSource,
        causes: &[Cause::Reprocessing, Cause::ResendAfterRestart],
        with_transactions: false,
        text: "set exactly.once.source.support=enabled on distributed workers if the connector \
               supports it, or let the readers deduplicate",
    },
    ProductSetting {
        product: Product::SyslogNg,
        causes: &[Cause::DoneBeforeAck, Cause::FailedSendDropped],
        with_transactions: false,
        text: "set sync-send(yes) in the Kafka destination",
    },
];

/// Returns the setting with which a consumer starts at the beginning of a partition.
fn earliest_offset(software: Software, product: Option<Product>) -> &'static str {
    if product == Some(Product::Flink) {
        return "OffsetsInitializer.committedOffsets(OffsetResetStrategy.EARLIEST)";
    }
    match software {
        Software::KafkaGo => "StartOffset: kafka.FirstOffset",
        Software::Sarama | Software::Watermill => "Consumer.Offsets.Initial = sarama.OffsetOldest",
        Software::FranzGo => "kgo.NewOffset().AtStart()",
        Software::KafkaJs => "fromBeginning: true",
        Software::Aiokafka | Software::Quix => "auto_offset_reset=\"earliest\"",
        Software::Faust => "consumer_auto_offset_reset=\"earliest\"",
        Software::Spring => "spring.kafka.consumer.auto-offset-reset=earliest",
        Software::Connect => "consumer.override.auto.offset.reset=earliest",
        Software::Streams
        | Software::Reactor
        | Software::Bytewax
        | Software::Librdkafka
        | Software::Other => "auto.offset.reset=earliest",
    }
}

/// Returns the setting that turns off the automatic commits of a client.
fn manual_commits(software: Software) -> Option<&'static str> {
    if software == Software::Librdkafka {
        Some("enable.auto.commit=false")
    } else if software == Software::Aiokafka {
        Some("enable_auto_commit=False")
    } else if software == Software::FranzGo {
        Some("kgo.DisableAutoCommit()")
    } else {
        None
    }
}

/// Returns the setting that removes a cause, for a client that has its own name for it.
const fn client_setting(cause: Cause, software: Software) -> Option<&'static str> {
    use Cause::{AbortedInputProcessed, NewPartitionUnread};
    use Software::*;
    Some(match (cause, software) {
        (AbortedInputProcessed, FranzGo) => "kgo.FetchIsolationLevel(kgo.ReadCommitted())",
        (AbortedInputProcessed, Sarama | Watermill) => {
            "Consumer.IsolationLevel = sarama.ReadCommitted"
        }
        (AbortedInputProcessed, KafkaJs) => "readUncommitted: false",
        (AbortedInputProcessed, Aiokafka) => "isolation_level=\"read_committed\"",
        (AbortedInputProcessed, Spring) => "spring.kafka.consumer.isolation-level=read_committed",
        (AbortedInputProcessed, Connect) => "consumer.override.isolation.level=read_committed",
        (NewPartitionUnread, KafkaGo) => "WatchPartitionChanges: true, with a GroupID",
        _ => return None,
    })
}

impl Fix {
    pub fn from_catalog(cause: Cause, software: Software) -> Fix {
        Fix { text: cause.fix(software).into(), culprit: cause.culprit(software) }
    }

    /// Adds that a client may commit records that it has discarded while it closed.
    fn or_closing_client(mut self, software: Software) -> Fix {
        self.text += "; if the application does that, its client may discard records as it closes";
        if software == Software::Librdkafka {
            self.text += ", so set enable.auto.offset.store=false, and store each offset when its \
                          output is acknowledged";
        }
        Fix { culprit: Some(Culprit::ApplicationOrClient), ..self }
    }

    fn setting(text: impl Into<String>) -> Fix {
        Fix { text: text.into(), culprit: Some(Culprit::Settings) }
    }
}

impl Evidence<'_> {
    pub(super) fn fix(
        &self,
        explanation: &Explanation,
        software: Software,
        input: Option<usize>,
    ) -> Fix {
        let cause = explanation.cause;
        let process = explanation.instance.process();
        let product = product(process, self.history.signatures.get(process));
        if let Some(setting) = product.and_then(|product| self.setting(product, process, cause)) {
            return Fix::setting(setting.text);
        }
        let is_connect = software == Software::Connect || product == Some(Product::ConnectSource);
        if is_connect && cause == Cause::RegistryErrorSkipped {
            return Fix::setting("set errors.tolerance=none for the connector");
        } else if is_connect && cause == Cause::ReplicationGap {
            return Fix::setting(
                "keep the connector's slot when it stops; if Debezium reads an outbox whose rows \
                 are deleted, set snapshot.mode=no_data, because a repeated snapshot skips them",
            );
        }
        if cause == Cause::Skipped && self.actions().any(|action| action == Action::Retention) {
            return Fix::setting(format!(
                "if the stored offset is out of range, continue at the oldest record, with {}",
                earliest_offset(software, product)
            ));
        }
        if let Some(setting) = client_setting(cause, software) {
            return Fix::setting(format!("set {setting}"));
        }
        let mut fix = self.detailed_fix(explanation, software, product, input);
        if matches!(explanation.detail, Some(Detail::AfterEarlyCommit)) {
            fix.text += "; also commit later, because this offset was committed before the failure";
        }
        let may_be_client = matches!(explanation.detail, Some(Detail::UnsentAtShutdown))
            && fix.culprit == Some(Culprit::Application);
        if may_be_client { fix.or_closing_client(software) } else { fix }
    }

    fn detailed_fix(
        &self,
        explanation: &Explanation,
        software: Software,
        product: Option<Product>,
        input: Option<usize>,
    ) -> Fix {
        let cause = explanation.cause;
        let process = explanation.instance.process();
        let mut fix = Fix::from_catalog(cause, software);
        if fix.text == cause.general_fix()
            && let Some(text) = explanation.store.and_then(|store| idiom::fix(cause, store))
        {
            fix.text = text;
        }
        match &explanation.detail {
            Some(Detail::DuplicateInBatch) => fix.text = DUPLICATE_IN_BATCH.into(),
            Some(Detail::NoCommittedOffset) => {
                return Fix::setting(format!(
                    "start at the beginning of a partition that has no committed offset, with {}",
                    earliest_offset(software, product)
                ));
            }
            Some(Detail::SkippedWrite { marker, work }) => {
                fix.text = idiom::combine(marker, work);
            }
            Some(Detail::IdleConnection(name)) => {
                fix.text = format!(
                    "repeat a call that fails because {name} has closed an idle connection, or \
                     let the pool check each connection before it is used"
                );
            }
            Some(Detail::MarkerOffset) => {
                return Fix {
                    text: MARKER_OFFSET.into(),
                    culprit: Some(Culprit::ApplicationOrClient),
                };
            }
            Some(Detail::IdleAfterMarker) => fix.text = IDLE_AFTER_MARKER.into(),
            Some(Detail::NoFetchAfterValidation) => {
                fix.text = NO_FETCH_AFTER_VALIDATION.into();
                fix.culprit = Some(Culprit::ClientLibrary);
            }
            Some(Detail::NoFetchAfterRebalance) => fix.text = NO_FETCH_AFTER_REBALANCE.into(),
            Some(Detail::IdleAfterFailedSend) => fix.text = IDLE_AFTER_FAILED_SEND.into(),
            Some(Detail::QuietTopic(topic)) => {
                fix.text = format!(
                    "no request failed, a restart did not help, and {topic} had no new records; if \
                     the application waits for records of all its topics, as a join by time does, \
                     limit that wait"
                );
                fix.culprit = Some(Culprit::Application);
            }
            Some(Detail::RepeatedItem) => fix.text = REPEATED_ITEM.into(),
            Some(Detail::ConfirmedChange) => fix.text = CONFIRMED_CHANGE.into(),
            Some(Detail::WriteAfterRevocation) => fix.text = WRITE_AFTER_REVOCATION.into(),
            Some(Detail::StaleLeader) => fix.text = STALE_LEADER.into(),
            Some(Detail::PositionJump) => fix.text = POSITION_JUMP.into(),
            Some(Detail::SuccessResponse) => {
                fix.text = "after a failed call, repeat it or respond with an error".into();
            }
            Some(Detail::DifferentRequest) => {
                fix.text = "derive the path and the body from the input, so that a repeated call \
                            is identical, or send an Idempotency-Key header"
                    .into();
            }
            None if cause == Cause::NonIdempotentWrite
                && input.is_some_and(|input| self.is_read_from_several_records(input)) =>
            {
                fix.text = SEVERAL_RECORDS.into();
            }
            None if fix.text != cause.general_fix() || !self.baseline.commits(process) => {}
            None if cause == Cause::CommitBeforeProcessing
                || (cause == Cause::CommitBeforeAck
                    && input.is_some_and(|input| self.may_commit_on_timer(input))) =>
            {
                if let Some(setting) = manual_commits(software) {
                    fix.text += &format!("; automatic commits are on unless you set {setting}");
                }
            }
            None if cause == Cause::SwallowedError => {
                fix.text = format!(
                    "after a failed call, retry without a limit, seek back to the record, or stop \
                     without committing; {NEXT_COMMIT}"
                );
            }
            None if cause == Cause::IgnoredSendError => {
                fix.text = format!("{}; {NEXT_COMMIT}", fix.text);
            }
            Some(Detail::UnsentAtShutdown | Detail::AfterEarlyCommit) | None => {}
        }
        fix.text += self.further_advice(explanation);
        fix
    }

    fn further_advice(&self, Explanation { cause, instance, .. }: &Explanation) -> &'static str {
        use Cause::*;
        let is_early = matches!(
            cause,
            CommitBeforeAck
                | CommitBeforeProcessing
                | HighestOffset
                | ResponseBeforeAck
                | DoneBeforeAck
                | PositionBeforeAck
        );
        let mut failures = self.history.calls.iter().flat_map(|call| &call.failure);
        if *cause == NonIdempotentWrite
            && failures.any(|failure| failure.error.kind() == Some(ErrorKind::UnknownCommit))
        {
            "; a write whose result is unknown may have taken effect"
        } else if *cause == NonIdempotentWrite
            && self.faults(None).any(|(_, fault)| fault.is_long())
        {
            "; if the application already remembers IDs, keep them for longer"
        } else if is_early && self.terminated(instance).is_some() {
            "; on SIGTERM too, finish and flush the work first, and check that the flush succeeded"
        } else if matches!(cause, NoCommitAtShutdown | NoCommitAtRevocation | SlowShutdown) {
            "; a crash still repeats records, unless the write is idempotent or transactional"
        } else {
            ""
        }
    }

    fn is_read_from_several_records(&self, input: usize) -> bool {
        let excess = excess(self.baseline, self.history, input);
        let mut topics = excess.iter().filter_map(Destination::topic);
        topics.any(|topic| self.history.is_read(topic))
    }

    /// Returns whether an input was committed well after its last send, and not together with it.
    fn may_commit_on_timer(&self, input: usize) -> bool {
        let history = self.history;
        let sent = history.batches_of(input).next_back();
        let commit =
            history.inputs[input].records.first().and_then(|record| history.commit_past(record));
        sent.zip(commit)
            .is_some_and(|(sent, commit)| commit.at > sent.at + Duration::from_millis(100))
    }

    fn setting(
        &self,
        product: Product,
        process: &str,
        cause: Cause,
    ) -> Option<&'static ProductSetting> {
        let normal = &self.baseline.history;
        let mut problems = self.judgment.problems.iter();
        let affects_topic = normal.has_sent(process, Api::Produce)
            && problems.any(|problem| problem.destination.topic().is_some());
        let has_transactions = normal.has_sent(process, Api::EndTxn);
        SETTINGS.iter().filter(|_| affects_topic).find(|setting| {
            setting.product == product
                && setting.with_transactions == has_transactions
                && setting.causes.contains(&cause)
        })
    }
}
