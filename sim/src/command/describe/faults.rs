//! What each fault of `sim test` does.

use seedlog_sim_judge::fault::{Action, Class};

use super::entry::{Entry, Kind, Section};

macro_rules! faults {
    ($($name:ident: $summary:literal $(, $details:literal)?;)*) => {
        const ACTIONS: &[Action] = &[$(Action::$name),*];

        const fn summary(action: Action) -> &'static str {
            match action { $(Action::$name => $summary,)* }
        }

        const fn details(action: Action) -> &'static str {
            match action { $(Action::$name => concat!("" $(, $details)?),)* }
        }
    };
}

faults! {
    SteadyInput: "About 5 to 30 inputs per second arrive without a pause.",
        "With the simulated clock, this outlasts the default timeouts of sessions, transactions \
         and deliveries. With the real clock, it lasts about half a minute. Inputs to a topic are \
         closest together at the end, and at each whole minute after a start, when the usual \
         timers fire.";
    Backlog: "Thousands of inputs wait in several partitions, more than one fetch can return.",
        "If time is left, a fast application also gets backlogs that exceed the default buffers of \
         clients.";
    LargeBatches: "The inputs come in batches of up to `max.message.bytes`.";
    SmallBatches: "Each input comes in a batch of its own.";
    Compression: "The inputs come in batches that are compressed with gzip.";
    EmptyHeader: "The inputs have an unknown header with an empty value.";
    RepeatedHeaders: "The inputs have 24 unknown headers, and each name is used twice.";
    SkewedKeys: "All keys are in one partition, and the others stay empty.";
    CommittedTransactions:
        "Inputs are written in transactions, whose markers leave gaps in the offsets.";
    Terminate: "An instance gets SIGTERM, and SIGKILL after `grace-period`, or else 30 s.",
        "For a SIGTERM at a particular request without load, the default is 10 s. The key \
         `seconds` changes the default.";
    Join: "A second instance starts, if the application joins a group.";
    RollingReplacement:
        "A new instance starts, works beside the old one, and the old one gets SIGTERM.",
        "This applies to consumers in a group and to HTTP servers.";
    ScaleOutAndIn: "Another member starts, works, and gets SIGTERM.",
        "With the classic protocol, both rebalances are delayed by a few seconds.";
    BrokerRestart: "Each broker in turn shuts down in a controlled way for 3 s.",
        "No response to a write is lost.";
    ElectionInBacklog: "All instances stop, inputs arrive, and the leaders of the input move.",
        "The next instance finds records from an earlier leader epoch.";
    Upgrade: "From then on, instances start with the command of `--upgrade`.",
        "See [Upgrades](sim-test-faults.md#upgrades).";
    Rollback: "After an upgrade, instances start with the usual command again.";
    Race: "A handler is delayed between two of its requests while the other handlers run.",
        "See [Handlers](sim-test-faults.md#handlers).";
    Lag: "The records of one topic or partition arrive a few seconds after those of the others.",
        "See [Lag](sim-test-faults.md#lag).";
    Kill: "An instance gets SIGKILL.",
        "The test also kills one that commits an input whose output is delayed or has failed.";
    HoldAndKill: "All sends are delayed for a few seconds, and the instance is then killed.",
        "This is for processes that commit no offsets.";
    Downtime: "An instance is killed, and restarted minutes later.",
        "It is a [long fault](sim-test-clock.md#long-faults).";
    Pause: "An instance is frozen with SIGSTOP, as in a long garbage collection.",
        "It continues after its session has ended and another instance has caught up. Its \
         transaction stays open if that has a longer timeout than the session.";
    LongPause: "An instance is frozen until its session and its open transaction have timed out.";
    BrokerCrash: "The leader or coordinator crashes before it has replicated a request.";
    DatabaseCrash: "The test's PostgreSQL server is killed, and recovers.",
        "See [A crash of the database](sim-test-faults.md#a-crash-of-the-database).";
    LoseResponse: "The connection closes after a request or a call has taken effect.";
    Hold: "One request is delayed for at least a commit interval.",
        "It is lost if its instance dies meanwhile. The key `millis` sets the delay, which can \
         then also apply to a response.";
    HoldAll: "Every Produce request is delayed for at least a commit interval.",
        "They are lost if their instance dies meanwhile.";
    SlowBroker: "The Produce requests for one broker are delayed for at least a commit interval.";
    RetriableError: "A request gets an error that clients retry, such as NOT_ENOUGH_REPLICAS.",
        "The key `error` chooses another [error](sim-test-faults.md#chains).";
    Overtake: "A request gets a retriable error while later ones are already in flight.";
    ServerError: "One request gets UNKNOWN_SERVER_ERROR, which clients do not retry.",
        "That is a send, a fetch, a commit or an offset lookup.";
    RepeatedError: "Up to 30 Produce requests or transactions of a store fail in a row.",
        "A Produce request gets UNKNOWN_SERVER_ERROR, and a transaction a serialization failure. \
         It lasts at most 40 s, or until the instance exits.";
    FatalError:
        "A request gets TOPIC_AUTHORIZATION_FAILED once, a member expires, or a producer is \
         fenced.";
    Fence: "The producer is fenced before it sends its offsets.",
        "That happens after a transaction timeout, or when another producer takes its ID.";
    Rebalance: "The group rebalances during a commit.";
    Failover: "The leader or coordinator moves.",
        "In one essential pair, the leader moves again while the consumer validates its position \
         with OffsetForLeaderEpoch.";
    DelayedFailover:
        "The leaders of a topic move while a Produce request or a Fetch response is delayed.";
    SerializationFailure:
        "A serialization failure, a deadlock or a write conflict aborts a transaction of a store.";
    LockTimeout: "A statement fails because it has waited too long for a lock.",
        "In MySQL, its transaction stays open.";
    UnknownCommit: "A write takes effect, and the store responds with an error.";
    PartialFailure:
        "One item of a bulk write fails, or an HTTP route sends its failure response with status \
         200.",
        "With the key `attempts`, that happens repeatedly.";
    HttpError: "One HTTP call gets the status 500, 503, 429 or 504.",
        "It takes effect only with 504.";
    Disconnect: "The connection to a database or an API closes before a call takes effect.";
    SlowResponse: "A call to a database or an API takes effect, and its response comes 15 s later.";
    Slow: "A broker or a dependency stays slow.",
        "For `seconds`, each of its responses is `millis` late.";
    Outage: "Every Produce request, commit or call gets a retriable error for 15 s.";
    ReadOnly: "A store refuses writes for 15 s, as after a failover.",
        "For a write that cannot have a conflict, this lasts 40 s, to outlast limited retries.";
    ReplacedPrimary: "For 15 s, a store responds that it is not the primary, or is not ready.";
    RegistryOutage: "The schema registry responds with 503 for 15 s.",
        "Clients cache schemas, so this is tried at the first requests of a trial.";
    LongOutage:
        "For minutes, all writes to one topic fail, or a dependency or the schema registry is \
         down.",
        "This is tried for up to two topics of a process. It is a [long \
         fault](sim-test-clock.md#long-faults).";
    KafkaOutage: "For minutes, every connection to Kafka closes, and so does every new one.",
        "It is a [long fault](sim-test-clock.md#long-faults).";
    Silence: "For minutes, Produce requests or calls have no effect and get no response.",
        "Their connections close only at the end. It is a [long \
         fault](sim-test-clock.md#long-faults).";
    KafkaSilence: "For minutes, all requests to Kafka have no effect and get no response.",
        "It is a [long fault](sim-test-clock.md#long-faults).";
    SlowCall: "A call takes effect, and its response takes longer than `max.poll.interval.ms`.",
        "It is a [long fault](sim-test-clock.md#long-faults).";
    QuietPeriod:
        "No input arrives until Kafka and the dependencies have closed their idle connections.",
        "It is a [long fault](sim-test-clock.md#long-faults).";
    MalformedRecord: "Records have a value that is cut in half, one that is not UTF-8, and `{}`.";
    EmptyRecord: "A record has an empty value.";
    NullRecord: "Records have a null value, a null key and a null header value.",
        "Only topics get these.";
    LargeRecord: "A valid record has almost 1 MiB.",
        "A copy of it can exceed a producer's default size limit.";
    AddPartitions: "The input gets another partition, to which some keys move.",
        "The application has 11 minutes to notice, so a search needs the simulated clock. Joins \
         and fixed sequences do not get it.";
    ExpireOffsets: "All instances stop, inputs arrive, and the group's offsets are deleted.",
        "`auto.offset.reset=latest` then loses records, and `earliest` repeats all.";
    Retention: "All instances stop, and retention deletes records beyond their position.",
        "The deleted records are not inputs, and do not count as lost. An application that resets \
         to the latest offset loses the inputs that follow them. It is not possible with \
         `--kafka`, or if outputs are buffered.";
    CompactedInput: "Offsets are missing at the start, inside and at the end of batches.",
        "No cleaner runs: the test removes filler records from Fetch responses.";
    AbortedTransactions: "A few inputs are written in a transaction that is aborted.",
        "An output for one counts as `duplicated`, and fails the test under any claims.";
    RepeatedInput: "A few inputs are sent twice, which matters only for the claim `duplicated`.";
}

/// Returns the groups of faults, and then the faults of each class.
pub fn sections() -> Vec<Section> {
    let mut classes = Vec::from_iter(ACTIONS.iter().map(|action| action.class()));
    classes.dedup();
    let mut groups = Vec::from_iter(classes.iter().copied().map(class_entry));
    groups.push(Entry {
        id: "long-faults",
        summary: "The faults of any class that last for minutes.".into(),
        details: "See [Long faults](sim-test-clock.md#long-faults).".into(),
        advice: "To leave them out, pass `--skip long-faults`.".into(),
        ..Entry::default()
    });
    groups.push(Entry {
        id: "chains",
        summary: "Random sequences of overlapping faults from the chosen classes.".into(),
        details: "See [Chains](sim-test-faults.md#chains).".into(),
        advice: "To leave them out, pass `--skip chains`.".into(),
        ..Entry::default()
    });
    let mut all = vec![section("groups", groups)];
    for class in classes {
        let actions = ACTIONS.iter().copied().filter(|action| action.class() == class);
        all.push(section(class.name(), actions.map(entry).collect()));
    }
    all
}

const fn section(title: &'static str, entries: Vec<Entry>) -> Section {
    Section { kind: Kind::Fault, title, introduction: "", entries }
}

fn class_entry(class: Class) -> Entry {
    let summary = match class {
        Class::Load => "Steady input, backlogs and unusual batches, without any failure.",
        Class::Deploys => "Orderly stops, starts and broker restarts.",
        Class::Races => "Handlers that interleave, and topics that lag.",
        Class::Crashes => "Killed and paused instances, and crashed brokers and databases.",
        Class::Errors => "Error responses, lost and delayed requests, and failovers.",
        Class::Outages => "Kafka or a dependency is unavailable for seconds or minutes.",
        Class::BadRecords => "Malformed, empty, null and very large records among good ones.",
        Class::Operations => "Added partitions, expired offsets, retention and unusual producers.",
    };
    let details = if Class::DEFAULT.contains(&class) {
        "This class runs by default."
    } else {
        "This class runs only if you choose it, because the right behavior depends on your policy."
    };
    Entry {
        id: class.name(),
        summary: summary.into(),
        details: details.into(),
        advice: format!("To test only this class, pass `--faults {}`.", class.name()),
        ..Entry::default()
    }
}

fn entry(action: Action) -> Entry {
    let general = ACTIONS.iter().filter(|other| **other != action && action.is_skipped_by(**other));
    let options = Vec::from_iter(general.map(|other| format!("`--skip {}`", other.name())));
    let mut details = details(action).to_owned();
    if !options.is_empty() {
        details += &format!(" It is also left out by {}.", options.join(" or "));
    }
    Entry {
        id: action.name(),
        summary: summary(action).into(),
        details: details.trim_start().into(),
        advice: format!(
            "It belongs to the class `{}`. If it cannot happen to your application, pass \
             `--skip {}`.",
            action.class().name(),
            action.name()
        ),
        ..Entry::default()
    }
}
