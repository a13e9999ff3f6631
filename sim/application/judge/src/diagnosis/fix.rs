//! Words the fix for a cause. A fix names a call or a setting only if the history shows that it
//! applies.

use seedlog::message::Api;

use super::software::{Product, product};
use super::{Cause, Culprit, Detail, Evidence, Explanation, Software};
use crate::fault::Action;

#[derive(Clone)]
pub struct Fix {
    pub text: String,
    pub culprit: Option<Culprit>,
}

pub(super) const NEXT_COMMIT: &str =
    "leaving out one commit is not enough, because the next one passes the record";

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

/// What a cause may use to make its fix more exact.
pub(super) struct FixContext<'a> {
    pub evidence: Evidence<'a>,
    pub input: Option<usize>,
    pub has_detail: bool,
    /// Whether the process commits offsets, and nothing has replaced the general fix.
    pub may_advise_on_commits: bool,
    pub software: Software,
}

impl FixContext<'_> {
    pub(super) fn add_manual_commits(&self, fix: &mut String) {
        if let Some(setting) = manual_commits(self.software).filter(|_| self.may_advise_on_commits)
        {
            *fix += &format!("; automatic commits are on unless you set {setting}");
        }
    }
}

/// Returns the setting with which a consumer starts at the beginning of a partition.
pub(super) fn earliest_offset(software: Software, product: Option<Product>) -> &'static str {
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
    use Cause::{NewPartition, ReadUncommitted};
    use Software::*;
    Some(match (cause, software) {
        (ReadUncommitted, FranzGo) => "kgo.FetchIsolationLevel(kgo.ReadCommitted())",
        (ReadUncommitted, Sarama | Watermill) => "Consumer.IsolationLevel = sarama.ReadCommitted",
        (ReadUncommitted, KafkaJs) => "readUncommitted: false",
        (ReadUncommitted, Aiokafka) => "isolation_level=\"read_committed\"",
        (ReadUncommitted, Spring) => "spring.kafka.consumer.isolation-level=read_committed",
        (ReadUncommitted, Connect) => "consumer.override.isolation.level=read_committed",
        (NewPartition, KafkaGo) => "WatchPartitionChanges: true, with a GroupID",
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
        let mut fix = self.detailed_fix(explanation, software, input);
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
        input: Option<usize>,
    ) -> Fix {
        let cause = explanation.cause;
        let mut fix = Fix::from_catalog(cause, software);
        if fix.text == cause.general_fix()
            && let Some(text) = explanation.fix_in_store()
        {
            fix.text = text;
        }
        match &explanation.detail {
            Some(Detail::Fix(whole)) => return whole.clone(),
            Some(Detail::Advice(text)) => fix.text.clone_from(text),
            Some(Detail::UnsentAtShutdown | Detail::AfterEarlyCommit) | None => {}
        }
        if let Some(refine) = cause.definition().hooks.refine_fix {
            let has_detail = explanation.detail.is_some();
            let is_general = !has_detail && fix.text == cause.general_fix();
            let may_advise_on_commits =
                is_general && self.baseline.commits(explanation.instance.process());
            refine(
                &FixContext { evidence: *self, input, has_detail, may_advise_on_commits, software },
                &mut fix.text,
            );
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
        if is_early && self.terminated(instance).is_some() {
            "; on SIGTERM too, finish and flush the work first, and check that the flush succeeded"
        } else if matches!(cause, NoCommitAtShutdown | NoCommitAtRevocation | SlowShutdown) {
            "; a crash still repeats records, unless the write is idempotent or transactional"
        } else {
            ""
        }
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
