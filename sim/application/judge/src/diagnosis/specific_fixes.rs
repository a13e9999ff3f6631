//! The fixes that depend on the application's framework or client.

use super::Cause;
use super::Software::{self, *};

impl Cause {
    /// Returns the fix, in the terms of some software if they differ from Kafka's.
    pub fn fix(self, software: Software) -> &'static str {
        let software = if software == Watermill { software.client() } else { software };
        let mut rows = SPECIFIC_FIXES.iter();
        let found = rows.find(|row| row.software == software && row.causes.contains(&self));
        found.map_or(self.general_fix(), |row| row.fix)
    }
}

struct SpecificFix {
    software: Software,
    causes: &'static [Cause],
    fix: &'static str,
}

const fn row(software: Software, causes: &'static [Cause], fix: &'static str) -> SpecificFix {
    SpecificFix { software, causes, fix }
}

#[rustfmt::skip]
const SPECIFIC_FIXES: &[SpecificFix] = {
    use Cause::*;
    const EARLY_COMMITS: &[Cause] = &[CommitBeforeProcessing, CommitBeforeAck, HighestOffset];
    &[
        row(
            Streams, &[Reprocessing, Zombie, Resend, StateUpdatedTwice],
            "set processing.guarantee=exactly_once_v2",
        ),
        row(
            Streams, &[IgnoredSendError, IgnoredSendTimeout, RetriesExhausted],
            "let the production exception handler return FAIL, also for retriable errors",
        ),
        row(Streams, &[Acks], "set producer.acks=all"),
        row(Streams, EARLY_COMMITS, "finish the work for a record before process() returns"),
        row(
            Connect, EARLY_COMMITS,
            "implement flush() in the SinkTask so that it returns only when all records are \
             written, or return only written offsets from preCommit()",
        ),
        row(
            Spring, &[CommitBeforeAck, IgnoredSendError],
            "wait for each send in the listener, as in send(...).get(), or set \
             spring.kafka.producer.transaction-id-prefix",
        ),
        row(
            Spring, &[RetriesExhausted],
            "give the DefaultErrorHandler, or with transactions the DefaultAfterRollbackProcessor, \
             a BackOff without a limit or a DeadLetterPublishingRecoverer; a custom container \
             factory also needs that bean in factory.setCommonErrorHandler(..) or \
             setAfterRollbackProcessor(..), and Spring Cloud Stream in commonErrorHandlerBeanName",
        ),
        row(
            Spring, &[AbortWithoutRewind],
            "the container skips the rest of a poll when its producer is fenced; call \
             setStopContainerWhenFenced(true), and start the container again when it has stopped",
        ),
        row(
            Spring, &[SwallowedError],
            "let the exception leave the listener, and give the DefaultErrorHandler a BackOff \
             without a limit or a DeadLetterPublishingRecoverer; a custom container factory also \
             needs that bean in factory.setCommonErrorHandler(..), and Spring Cloud Stream in \
             commonErrorHandlerBeanName",
        ),
        row(
            Spring, &[RegistryErrorSkipped],
            "the DefaultErrorHandler skips a DeserializationException at once; call \
             removeClassification(DeserializationException.class), give it a BackOff without a \
             limit, and pass only the error for an invalid record to addNotRetryableExceptions",
        ),
        row(Spring, &[Acks], "set spring.kafka.producer.acks=all"),
        row(
            Spring, &[ReadUncommitted],
            "set spring.kafka.consumer.isolation-level=read_committed",
        ),
        row(
            Spring, &[Reprocessing],
            "set spring.kafka.producer.transaction-id-prefix, or let the readers deduplicate",
        ),
        row(
            Spring, &[RetryWithoutIdempotence],
            "set spring.kafka.producer.properties.enable.idempotence=true, with acks=all",
        ),
        row(KafkaGo, &[Acks], "set RequiredAcks: kafka.RequireAll in the Writer"),
        row(
            KafkaGo, &[CommitBeforeProcessing, CommitBeforeAck],
            "read with FetchMessage, and call CommitMessages only when the outputs of that message \
             and of all earlier ones are written",
        ),
        row(
            KafkaGo, &[RetryWithoutIdempotence],
            "kafka-go has no idempotent producer; let the readers deduplicate, or use another client",
        ),
        row(
            Sarama, &[CommitBeforeAck],
            "call MarkMessage only after a SyncProducer has returned from SendMessage without an \
             error, or after the output has come back on Successes()",
        ),
        row(Sarama, &[Acks], "set Producer.RequiredAcks = sarama.WaitForAll"),
        row(
            Sarama, &[RetryWithoutIdempotence],
            "set Producer.Idempotent = true and Net.MaxOpenRequests = 1",
        ),
        row(FranzGo, &[Acks], "use kgo.RequiredAcks(kgo.AllISRAcks())"),
        row(FranzGo, &[RetryWithoutIdempotence], "remove kgo.DisableIdempotentWrite()"),
        row(
            FranzGo, &[CommitAfterFailedSend],
            "check the error of every Produce, as kgo.AbortingFirstErrPromise does, and end with \
             kgo.TryAbort if one failed",
        ),
        row(
            Librdkafka, &[RetryWithoutIdempotence],
            "set enable.idempotence=true, and max.in.flight=1 to avoid a known loss in librdkafka",
        ),
        row(
            KafkaJs, &[CommitBeforeAck],
            "await each send before eachMessage returns or the offset is resolved, or use a \
             transaction",
        ),
        row(KafkaJs, &[Acks], "send with acks: -1"),
        row(
            KafkaJs, &[RetryWithoutIdempotence],
            "create the producer with idempotent: true, and await each send before the next",
        ),
        row(
            KafkaJs, &[SequenceReused],
            "await each send before the next, and limit each send to one partition",
        ),
        row(Aiokafka, &[Acks], "create the producer with acks=\"all\""),
        row(
            Aiokafka, &[RetryWithoutIdempotence],
            "create the producer with enable_idempotence=True",
        ),
        row(
            Quix, &[Reprocessing, Zombie, StateUpdatedTwice],
            "set processing_guarantee=\"exactly-once\"",
        ),
    ]
};
