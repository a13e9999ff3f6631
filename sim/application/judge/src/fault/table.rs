//! Every kind of fault, with its class, its properties and the text of `sim describe`.

use serde::{Deserialize, Serialize};
use strum::{IntoStaticStr, VariantArray};

use super::action::{Impact, Properties};
use super::{ATTEMPTS, Class, FAILOVER_SECONDS, HOLD_SECONDS, OUTAGE_SECONDS};

macro_rules! actions {
    ($($name:ident: $class:ident, $properties:expr, $summary:literal $(, $details:literal)?;)*) => {
        /// The kinds of fault that files and `--skip` name. The order is that of the search.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[derive(Deserialize, Serialize, IntoStaticStr, VariantArray)]
        #[serde(rename_all = "kebab-case")]
        #[strum(serialize_all = "kebab-case")]
        pub enum Action {
            $(#[doc = $summary] $name,)*
        }

        impl Action {
            pub const fn class(self) -> Class {
                match self { $(Action::$name => Class::$class,)* }
            }

            pub(super) const fn properties(self) -> Properties {
                use Action::*;
                match self { $($name => $properties,)* }
            }

            /// Returns one sentence that says what it does.
            pub const fn summary(self) -> &'static str {
                match self { $(Action::$name => $summary,)* }
            }

            /// Returns Markdown whose links start in `docs/reference/`. It may be empty.
            pub const fn details(self) -> &'static str {
                match self { $(Action::$name => concat!("" $(, $details)?),)* }
            }
        }
    };
}

actions! {
    Kill: Crashes, Properties::new(Impact::Kills),
        "An instance gets SIGKILL.",
        "The test also kills one that commits an input whose output is delayed or has failed.";
    FatalError: Errors, Properties::new(Impact::None),
        "A request gets TOPIC_AUTHORIZATION_FAILED once, a member expires, or a producer is \
         fenced.";
    ServerError: Errors, Properties::new(Impact::None),
        "One request gets UNKNOWN_SERVER_ERROR, which clients do not retry.",
        "That is a send, a fetch, a commit or an offset lookup.";
    LoseResponse: Errors, Properties::new(Impact::None),
        "The connection closes after a request or a call has taken effect.";
    Pause: Crashes, Properties::new(Impact::Pauses),
        "An instance is frozen with SIGSTOP, as in a long garbage collection.",
        "It continues after its session has ended and another instance has caught up. Its \
         transaction stays open if that has a longer timeout than the session.";
    BrokerCrash: Crashes, Properties::new(Impact::MovesLeaders),
        "The leader or coordinator crashes before it has replicated a request.";
    Terminate: Deploys, Properties::new(Impact::Terminates),
        "An instance gets SIGTERM, and SIGKILL after `grace-period`, or else 30 s.",
        "For a SIGTERM at a particular request without load, the default is 10 s. The key \
         `seconds` changes the default.";
    Overtake: Errors, Properties::new(Impact::None),
        "A request gets a retriable error while later ones are already in flight.";
    Rebalance: Errors, Properties::new(Impact::None),
        "The group rebalances during a commit.";
    RetriableError: Errors, Properties::new(Impact::None),
        "A request gets an error that clients retry, such as NOT_ENOUGH_REPLICAS.",
        "The key `error` chooses another one.";
    Join: Deploys, Properties::new(Impact::AddsInstance),
        "A second instance starts, if the application joins a group.";
    Failover: Errors, Properties::new(Impact::MovesLeaders),
        "The leader or coordinator moves.",
        "In one essential pair, the leader moves again while the consumer validates its position \
         with OffsetForLeaderEpoch.";
    Hold: Errors, Properties::new(Impact::DelaysOutput),
        "One request is delayed for at least a commit interval.",
        "It is lost if its instance dies meanwhile. The key `millis` sets the delay, which can \
         then also apply to a response.";
    HoldAll: Errors, Properties::new(Impact::DelaysOutput),
        "Every Produce request is delayed for at least a commit interval.",
        "They are lost if their instance dies meanwhile.";
    SlowBroker: Errors, Properties::new(Impact::DelaysOutput),
        "The Produce requests for one broker are delayed for at least a commit interval.";
    RepeatedError: Errors, Properties::new(Impact::None).attempts(ATTEMPTS),
        "Up to 30 Produce requests or transactions of a store fail in a row.",
        "A Produce request gets UNKNOWN_SERVER_ERROR, and a transaction a serialization failure. \
         It lasts at most 40 s, or until the instance exits.";
    Outage: Outages, Properties::new(Impact::DelaysOutput).seconds(OUTAGE_SECONDS),
        "Every Produce request, commit or call gets a retriable error for 15 s.";
    LongPause: Crashes, Properties::new(Impact::Pauses),
        "An instance is frozen until its session and its open transaction have timed out.";
    Fence: Errors, Properties::new(Impact::None),
        "The producer is fenced before it sends its offsets.",
        "That happens after a transaction timeout, or when another producer takes its ID.";
    HoldAndKill: Crashes, Properties::new(Impact::Kills).seconds(HOLD_SECONDS).variant_of(&[Kill]),
        "All sends are delayed for a few seconds, and the instance is then killed.",
        "This is for processes that commit no offsets.";
    RegistryOutage: Outages, Properties::new(Impact::None).seconds(OUTAGE_SECONDS),
        "The schema registry responds with 503 for 15 s.",
        "Clients cache schemas, so this is tried at the first requests of a trial.";
    SerializationFailure: Errors, Properties::new(Impact::None),
        "A serialization failure, a deadlock or a write conflict aborts a transaction of a \
         store.";
    LockTimeout: Errors, Properties::new(Impact::None).variant_of(&[SerializationFailure]),
        "A statement fails because it has waited too long for a lock.",
        "In MySQL, its transaction stays open.";
    UnknownCommit: Errors, Properties::new(Impact::None).variant_of(&[LoseResponse]),
        "A write takes effect, and the store responds with an error.";
    PartialFailure: Errors, Properties::new(Impact::None),
        "One item of a bulk write fails, or an HTTP route sends its failure response with status \
         200.",
        "With the key `attempts`, that happens repeatedly.";
    HttpError: Errors, Properties::new(Impact::None),
        "One HTTP call gets the status 408, 429, 500, 502, 503 or 504.",
        "With 500, 502 and 504, it may have taken effect.";
    Disconnect: Errors, Properties::new(Impact::None),
        "The connection to a database or an API closes before a call takes effect.";
    SlowResponse: Errors, Properties::new(Impact::None).seconds(OUTAGE_SECONDS),
        "A call to a database or an API takes effect, and its response comes 15 s later.";
    ReadOnly: Outages,
        Properties::new(Impact::DelaysOutput).seconds(OUTAGE_SECONDS).variant_of(&[Outage]),
        "A store refuses writes for 15 s, as after a failover.",
        "For a write that cannot have a conflict, this lasts 40 s, to outlast limited retries.";
    ReplacedPrimary: Outages,
        Properties::new(Impact::DelaysOutput).seconds(OUTAGE_SECONDS).variant_of(&[Outage]),
        "For 15 s, a store responds that it is not the primary, or is not ready.";
    DatabaseCrash: Crashes, Properties::new(Impact::None),
        "The test's PostgreSQL server is killed, and recovers.",
        "See [Crashes](sim-test-postgres.md#crashes).";
    LongOutage: Outages, Properties::long(Impact::DelaysOutput).variant_of(&[Outage]),
        "For minutes, all writes to one topic fail, or a dependency or the schema registry is \
         down.",
        "This is tried for up to two topics of a process. It is a [long \
         fault](sim-test-clock.md#long-faults).";
    KafkaOutage: Outages, Properties::long(Impact::None).variant_of(&[LongOutage, Outage]),
        "For minutes, every connection to Kafka closes, and so does every new one.",
        "It is a [long fault](sim-test-clock.md#long-faults).";
    Silence: Outages, Properties::long(Impact::DelaysOutput).variant_of(&[Outage]),
        "For minutes, Produce requests or calls have no effect and get no response.",
        "Their connections close only at the end. It is a [long \
         fault](sim-test-clock.md#long-faults).";
    KafkaSilence: Outages, Properties::long(Impact::None).variant_of(&[Silence, Outage]),
        "For minutes, all requests to Kafka have no effect and get no response.",
        "It is a [long fault](sim-test-clock.md#long-faults).";
    SlowCall: Outages, Properties::long(Impact::None).variant_of(&[SlowResponse]),
        "A call takes effect, and its response takes longer than `max.poll.interval.ms`.",
        "It is a [long fault](sim-test-clock.md#long-faults).";
    Downtime: Crashes, Properties::long(Impact::Kills).variant_of(&[Kill]),
        "An instance is killed, and restarted minutes later.",
        "It is a [long fault](sim-test-clock.md#long-faults).";
    QuietPeriod: Outages, Properties::long(Impact::None),
        "No input arrives until Kafka and the dependencies have closed their idle connections.",
        "It is a [long fault](sim-test-clock.md#long-faults).";
    DelayedFailover: Errors,
        Properties::new(Impact::MovesLeaders).seconds(FAILOVER_SECONDS).variant_of(&[Failover]),
        "The leaders of a topic move while a Produce request or a Fetch response is delayed.";
    RollingReplacement: Deploys,
        Properties::new(Impact::AddsInstance).variant_of(&[Terminate, Join]),
        "A new instance starts, works beside the old one, and the old one gets SIGTERM.",
        "This applies to consumers in a group and to HTTP servers.";
    ScaleOutAndIn: Deploys, Properties::new(Impact::Scales).variant_of(&[Terminate, Join]),
        "Another member starts, works, and gets SIGTERM.",
        "With the classic protocol, both rebalances are delayed by a few seconds.";
    BrokerRestart: Deploys, Properties::new(Impact::MovesLeaders).variant_of(&[Failover]),
        "Each broker in turn shuts down in a controlled way for 3 s.",
        "No response to a write is lost.";
    SteadyInput: Load, Properties::new(Impact::None),
        "About 5 to 30 inputs per second arrive without a pause.",
        "With the simulated clock, this outlasts the default timeouts of sessions, transactions \
         and deliveries. With the real clock, it lasts about half a minute. Inputs to a topic \
         are closest together at the end, and at each whole minute after a start, when the usual \
         timers fire.";
    Backlog: Load, Properties::new(Impact::None),
        "Thousands of inputs wait in several partitions, more than one fetch can return.",
        "If time is left, a fast application also gets backlogs that exceed the default buffers \
         of clients.";
    LargeBatches: Load, Properties::new(Impact::None),
        "The inputs come in batches of up to `max.message.bytes`.";
    Compression: Load, Properties::new(Impact::None),
        "The inputs come in batches that are compressed with gzip.";
    EmptyHeader: Load, Properties::new(Impact::None),
        "The inputs have an unknown header with an empty value.";
    CommittedTransactions: Load, Properties::new(Impact::None),
        "Inputs are written in transactions, whose markers leave gaps in the offsets.";
    MalformedRecord: BadRecords, Properties::new(Impact::None),
        "Records have a value that is cut in half, one that is not UTF-8, and `{}`.",
        "If the application gets past them quickly, it also gets up to 4,000 in a row. The key \
         `attempts` sets that number.";
    EmptyRecord: BadRecords, Properties::new(Impact::None),
        "A record has an empty value.";
    NullRecord: BadRecords, Properties::new(Impact::None),
        "Records have a null value, a null key and a null header value.",
        "Only topics get these.";
    LargeRecord: BadRecords, Properties::new(Impact::None),
        "A valid record has almost 1 MiB.",
        "A copy of it can exceed a producer's default size limit.";
    AddPartitions: Operations, Properties::long(Impact::None),
        "The input gets another partition, to which some keys move.",
        "The application has 11 minutes to notice, so a search needs the simulated clock. Joins \
         and fixed sequences do not get it.";
    ExpireOffsets: Operations, Properties::new(Impact::Terminates),
        "All instances stop, inputs arrive, and the group's offsets are deleted.",
        "`auto.offset.reset=latest` then loses records, and `earliest` repeats all.";
    CompactedInput: Operations, Properties::new(Impact::None),
        "Offsets are missing at the start, inside and at the end of batches.",
        "No cleaner runs: the test removes filler records from Fetch responses.";
    AbortedTransactions: Operations, Properties::new(Impact::None),
        "A few inputs are written in a transaction that is aborted.",
        "An output for one counts as `duplicated`, and fails the test under any claims.";
    RepeatedInput: Operations, Properties::new(Impact::None),
        "A few inputs are sent twice, which must not repeat their effects.";
    Retention: Operations, Properties::new(Impact::Terminates),
        "All instances stop, and retention deletes records beyond their position.",
        "The deleted records are not inputs, and do not count as lost. An application that \
         resets to the latest offset loses the inputs that follow them. It is not possible with \
         `--kafka`, or if outputs are buffered.";
    ElectionInBacklog: Deploys,
        Properties::new(Impact::MovesLeaders).variant_of(&[Terminate, Failover, Backlog]),
        "All instances stop, inputs arrive, and the leaders of the input move.",
        "The next instance finds records from an earlier leader epoch.";
    Race: Races, Properties::new(Impact::None),
        "A handler is delayed between two of its requests while the other handlers run.",
        "See [Handlers](sim-test-faults.md#handlers).";
    Lag: Races, Properties::new(Impact::None).seconds(HOLD_SECONDS),
        "The records of one topic or partition arrive a few seconds after those of the others.",
        "See [Lag](sim-test-faults.md#lag).";
    Upgrade: Deploys, Properties::new(Impact::None),
        "From then on, instances start with the command of `--upgrade`.",
        "See [Upgrades](sim-test-faults.md#upgrades).";
    Rollback: Deploys, Properties::new(Impact::None).variant_of(&[Upgrade]),
        "After an upgrade, instances start with the usual command again.";
    Slow: Errors, Properties::new(Impact::None).seconds(OUTAGE_SECONDS).variant_of(&[SlowResponse]),
        "A broker or a dependency stays slow.",
        "For `seconds`, each of its responses is `millis` late.";
    SmallBatches: Load, Properties::new(Impact::None),
        "Each input comes in a batch of its own.";
    RepeatedHeaders: Load, Properties::new(Impact::None),
        "The inputs have 24 unknown headers, and each name is used twice.";
    SkewedKeys: Load, Properties::new(Impact::None),
        "All keys are in one partition, and the others stay empty.";
    SkewedTimestamps: BadRecords, Properties::new(Impact::None),
        "One valid record is a month old, and one has a timestamp four minutes in the future.",
        "The old one also has that age in `{time}` and `{now}`. Only a single input topic gets \
         these.";
    Throttle: Errors, Properties::new(Impact::None).seconds(OUTAGE_SECONDS),
        "The application exceeds a quota of Kafka.",
        "For `seconds`, each response has a throttle time of `millis`, in which the broker reads \
         no further request. Sends succeed, and fetches return no records.";
    StaleBroker: Crashes,
        Properties::new(Impact::MovesLeaders).seconds(OUTAGE_SECONDS).variant_of(&[BrokerCrash]),
        "A leader or coordinator is cut off from the cluster, but clients still reach it.",
        "Other brokers take over, while it keeps reporting the old leaders and leader epochs.";
    NewAddress: Operations,
        Properties::new(Impact::MovesLeaders).variant_of(&[BrokerRestart, Failover]),
        "Each broker in turn restarts, and all but the first come back at another address.",
        "The first stays available as a bootstrap server.";
    RebalanceDelay: Load, Properties::new(Impact::None),
        "The first member of an empty group waits 3 s for its partitions.",
        "That is Kafka's default for `group.initial.rebalance.delay.ms`. Other trials do not wait.";
    LogAppendTime: Load, Properties::new(Impact::None),
        "Brokers replace the timestamp of each record with their own time.",
        "That is `log.message.timestamp.type=LogAppendTime`. Windows, joins, steps and fixed \
         sequences do not get it.";
    ProducerExpiry: Load, Properties::new(Impact::None),
        "Kafka forgets an idle transactional producer after five minutes instead of a week.",
        "A transactional application gets this with its `quiet-period`.";
}
