//! The rules of `sim check`: the name in the brackets of a finding, and what it means.
//!
//! A finding can also have the name of any other cause in `Cause::ALL`.

pub struct Rule {
    pub id: &'static str,
    /// One clause, without a period. A report shows it as the cause of a simulated problem.
    pub summary: &'static str,
    pub explanation: &'static str,
    pub fix: &'static str,
}

pub fn find(id: &str) -> Option<&'static Rule> {
    RULES.iter().find(|rule| rule.id == id)
}

pub const RULES: &[Rule] = &[
    Rule {
        id: "acks-0",
        summary: "the producer does not wait for a broker to confirm a record",
        explanation: "With `acks=0`, a send succeeds when the record has left the producer. Any \
            failed connection or change of the leader then loses records without an error.",
        fix: "Set `acks=all`.",
    },
    Rule {
        id: "acks-1",
        summary: "one broker confirms a record before any other has a copy",
        explanation: "With `acks=1`, the leader of a partition confirms a record at once. If it \
            fails before another broker has copied the record, the next leader lacks it. This is \
            the default of several libraries, and of the Java client before Kafka 3.0.",
        fix: "Set `acks=all`.",
    },
    Rule {
        id: "single-replica",
        summary: "only one broker has a copy of each record",
        explanation: "A topic with one replica loses the records that its broker has not written \
            to disk at a power loss, and is unavailable while that broker is down. Topics that \
            brokers create by themselves have `default.replication.factor`, which is 1 by default.",
        fix: "Give the topic three replicas and `min.insync.replicas=2`.",
    },
    Rule {
        id: "min-isr-1",
        summary: "while the other brokers lag, one confirms records that only it has",
        explanation: "`acks=all` waits only for the replicas that are up to date. With \
            `min.insync.replicas=1`, that can be the leader alone.",
        fix: "Set `min.insync.replicas=2` on a topic with three replicas.",
    },
    Rule {
        id: "below-min-isr",
        summary: "writes are rejected while fewer brokers than this are up to date",
        explanation: "If `min.insync.replicas` equals the number of replicas, the failure of any \
            one broker stops all writes to its partitions.",
        fix: "Use three replicas with `min.insync.replicas=2`.",
    },
    Rule {
        id: "unclean-election",
        summary: "a broker that lacks the latest records can take over",
        explanation: "With `unclean.leader.election.enable=true`, a replica that is behind becomes \
            the leader when the others are down. The records that it lacks are then deleted from \
            the other replicas too.",
        fix: "Set `unclean.leader.election.enable=false`.",
    },
    Rule {
        id: "no-idempotence",
        summary: "brokers cannot recognize a send that is repeated or late",
        explanation: "A producer sends a record again if it gets no response. Without idempotence, \
            the broker writes it a second time, possibly after later records.",
        fix: "Set `enable.idempotence=true`. With librdkafka, also set `max.in.flight=1`. With \
            KafkaJS, await each send before the next. Both can otherwise lose records.",
    },
    Rule {
        id: "retries-exhausted",
        summary: "the producer uses up its retries before the cluster recovers",
        explanation: "A new leader can take many seconds. A producer with few retries reports an \
            error before that, and the record is missing unless the application sends it again.",
        fix: "Raise `retries`, so that the delivery timeout limits a send.",
    },
    Rule {
        id: "new-partition",
        summary: "consumers start a new partition at its end, after its first records",
        explanation: "A new partition has no committed offset. With `auto.offset.reset=latest`, \
            consumers skip what producers wrote before the consumers discovered the partition.",
        fix: "Set `auto.offset.reset=earliest`.",
    },
    Rule {
        id: "reset-latest",
        summary: "a consumer without a committed offset starts at the end of the topic",
        explanation: "With `auto.offset.reset=latest`, a group that has not committed yet, or \
            whose offset is no longer valid, skips all existing records.",
        fix: "Set `auto.offset.reset=earliest`.",
    },
    Rule {
        id: "background-commit",
        summary: "the client commits the offsets of records that are not processed yet",
        explanation: "Clients such as librdkafka commit from a background thread as soon as the \
            application has received a record. A crash before it is processed skips the record.",
        fix: "Set `enable.auto.offset.store=false`, and store each offset after processing, or \
            turn off automatic commits.",
    },
    Rule {
        id: "commit-queued",
        summary: "offsets are committed while their records still wait for a thread",
        explanation: "Automatic commits cover every record of earlier polls. If a thread pool \
            processes them, a crash skips those that are still queued.",
        fix: "Turn off automatic commits, and commit only up to the first unfinished record.",
    },
    Rule {
        id: "read-uncommitted",
        summary: "consumers receive records before their transaction has ended",
        explanation: "With `isolation.level=read_uncommitted`, the default of the Java client, \
            consumers also process the records of transactions that are aborted.",
        fix: "Set `isolation.level=read_committed`.",
    },
    Rule {
        id: "unreplicated-offsets",
        summary: "only one broker stores the progress of a consumer group",
        explanation: "With `offsets.topic.replication.factor=1`, a group cannot commit or \
            rebalance while that broker is down.",
        fix: "Set it to 3. An existing offsets topic needs `kafka-reassign-partitions`.",
    },
    Rule {
        id: "application-output",
        summary: "the application writes its output again after a crash",
        explanation: "With `processing.guarantee=at_least_once`, the default, Kafka Streams \
            processes the records since its last commit again, and writes their output twice.",
        fix: "Set `processing.guarantee=exactly_once_v2`, or let the readers deduplicate.",
    },
    Rule {
        id: "unknown-value",
        summary: "a setting comes from a variable or a secret whose value is not known",
        explanation: "The claims that the setting can affect are undecided. The variables of your \
            shell are not read.",
        fix: "Pass `--var NAME=VALUE`, or the `--assume` option that the report prints.",
    },
    Rule {
        id: "guessed-value",
        summary: "no file has a setting, and its default depends on the provider or the client",
        explanation: "This is `min.insync.replicas` of a topic whose brokers no file describes, or \
            `auto.offset.reset` of a consumer that only variables configure.",
        fix: "Set it, add the configuration of the brokers, or state the value with `--assume`.",
    },
    Rule {
        id: "unread-key",
        summary: "a line may affect delivery, but its effect is not known",
        explanation: "In a configuration file, the key is unknown or is not simulated. In source \
            code, a setting is computed, varies, or cannot be traced to its client. In a build \
            file, a Kafka library is present, but none of its settings was read.",
        fix: "State the value in production with the `--assume` option that the report prints, or \
            run the application with `sim test`. `--ignore-key` accepts many keys at once.",
    },
    Rule {
        id: "unread-overlay",
        summary: "a Kustomize overlay may change Kafka settings, and was not applied",
        explanation: "An overlay is applied only if `kustomize` or `kubectl` is installed, builds \
            it without an error, and needs nothing from the network.",
        fix: "Install `kustomize`, or save the output of `kustomize build` and check that file.",
    },
    Rule {
        id: "topic-in-code",
        summary: "code or a script creates a topic that may lose records",
        explanation: "It has fewer than three replicas, `min.insync.replicas=1`, unclean \
            elections, or a computed value for one of these. Only you know whether production uses \
            it.",
        fix: "Use three replicas, or state the value in production with `--assume`.",
    },
    Rule {
        id: "not-read",
        summary: "a file is invalid or has an unknown format, or its settings conflict",
        explanation: "The file seems to have Kafka settings, so it may affect any claim.",
        fix: "Correct it. If production does not use it, pass `--exclude`.",
    },
    Rule {
        id: "no-client",
        summary: "the claim depends on a consumer or a producer, and none was found",
        explanation: "For example, `skipped=0` cannot be checked with the files of a producer.",
        fix: "Name the files of that client too, or remove the claim.",
    },
    Rule {
        id: "incomplete",
        summary: "a simulation could not finish with these settings",
        explanation: "It ended early, for example because no record could be written.",
        fix: "Fix the other findings first. `-v` shows every such run.",
    },
    Rule {
        id: "nothing-checked",
        summary: "there was no application, and no cluster for production",
        explanation: "All files were for development, or could not be read.",
        fix: "Name the files that have the settings, or pass `--include-dev`.",
    },
    Rule {
        id: "librdkafka-first-batch",
        summary: "the idempotent producer of librdkafka can lose its first batch for a partition",
        explanation: "If a broker rejects that batch and accepts the next, librdkafka 2.16.0 \
            reports both as delivered. The simulated client does not have this bug.",
        fix: "Set `max.in.flight=1`.",
    },
    Rule {
        id: "kafkajs-concurrent-sends",
        summary: "the idempotent producer of KafkaJS can lose records if sends overlap",
        explanation: "After a lost response, KafkaJS 2.2.4 gives a sequence number to two sends, \
            and the broker drops one of them. The simulated client does not have this bug.",
        fix: "Turn off `idempotent`, or await each send before the next and state that with \
            `--assume FILE:LINE:sequential-sends`.",
    },
    Rule {
        id: "kafkajs-leader-move",
        summary: "KafkaJS can drop part of a send that has records for several partitions",
        explanation: "If a leader moves during such a send, KafkaJS 2.2.4 may not retry its \
            records, and reports success. The simulated client does not have this bug.",
        fix: "Limit each send to one record, or to one partition.",
    },
    Rule {
        id: "unused-assumption",
        summary: "an assumption matches nothing that is unknown",
        explanation: "The line may have moved, or may now have a value. An assumption never \
            replaces a value that a file states.",
        fix: "Remove the `--assume` option, or correct its file and line.",
    },
    Rule {
        id: "invalid-assumption",
        summary: "a comment with an assumption cannot be read",
        explanation: "After `seedlog: assume`, a comment has a list of `SETTING=VALUE`, \
            `no-effect` or `sequential-sends`, separated by commas.",
        fix: "Correct the comment.",
    },
];
