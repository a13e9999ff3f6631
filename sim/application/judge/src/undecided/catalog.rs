//! The summary and the advice of each reason. The texts are Markdown, with links that start in
//! `docs/reference/`. The name of a variant is a released identifier, and recordings store it.

use super::Section;

macro_rules! catalog {
    ($($title:literal, $introduction:literal {
        $($name:ident: $summary:literal, $advice:literal;)*
    })*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, strum::EnumString, strum::IntoStaticStr)]
        #[derive(serde::Deserialize, serde::Serialize)]
        #[strum(serialize_all = "kebab-case")]
        pub enum ReasonId {
            $($($name,)*)*
        }

        pub const SECTIONS: &[Section] = &[$(Section {
            title: $title,
            introduction: $introduction,
            reasons: &[$(ReasonId::$name),*],
        }),*];

        impl ReasonId {
            pub const fn summary(self) -> &'static str {
                match self { $($(ReasonId::$name => $summary,)*)* }
            }

            pub const fn advice(self) -> &'static str {
                match self { $($(ReasonId::$name => $advice,)*)* }
            }
        }
    };
}

catalog! {
    "The application does not start or connect",
    "[`sim init`](sim-init.md) solves many problems of this kind." {
        KeepsExiting: "The application exits again and again before it finishes a record.",
            "Fix the quoted error. Pass a missing variable with `--env`, and a missing database \
             with an option such as `--postgres schema.sql`.";
        InstanceNotStarted: "One of the application's instances did not start.",
            "Look for its error in the log.";
        NeverConnected: "The application never connected to the test's brokers.",
            "It probably does not read `KAFKA_BOOTSTRAP_SERVERS`. Set the variable that it reads, \
             as in `--env 'BROKERS={bootstrap}'`.";
        SlowStart: "The application was still using the CPU, and had not connected yet.",
            "Build the application before the test, and run the built program.";
        LoginFailed: "The TLS handshake or the SASL login with the test's brokers failed.",
            "Make the application trust `{tls-ca}`, or give the test its SCRAM password. See \
             [Logins and TLS](sim-test-logins.md).";
        ServerUnusable: "The application reached a server of the test, and could not use it.",
            "The report's `hint` row says what went wrong, such as a request for TLS. Change that \
             setting of the application for the test.";
        MissingServer:
            "A command tried to reach a server that the test lacks.",
            "Add that server with the option in the message. If the application works without it \
             and writes nothing there that matters, pass `--host HOST=ignore`.";
        RefusedWrite: "A command tried to change one of your files, and the test refused that.",
            "[Without namespaces](sim-test-isolation.md#with-and-without-namespaces), only small \
             entries of the working directory can be changed. Let it write in `{dir}` or \
             `$TMPDIR`, pass `--writable PATH` to allow the change, or pass `--ignore-file PATH` \
             if it works without it.";
        UndeclaredServer:
            "In a recording of an older version, the test refused a connection to a real server.",
            "Run the test again.";
        ContainerEngine: "The application runs in a container that kills and pauses do not reach.",
            "Pass its image to [`--image`](../how-to/test-an-image.md) instead of starting a \
             container.";
        NeverFetched: "The application connected, but never fetched from an input topic.",
            "Compare `--input` with the topic that it subscribes to.";
        NotListening:
            "The application did not listen on the port to which the test sends HTTP inputs.",
            "Pass the port in the variable that it reads, as in `--env 'HTTP_PORT={http-port}'`.";
        RequestRejected: "The brokers rejected a request, and the application committed no offset.",
            "Like Kafka 4, the brokers reject the oldest protocol versions. Upgrade the client, or \
             configure a newer version.";
        StreamsProtocol:
            "The application uses `group.protocol=streams`, which seedlog does not support.",
            "Set `group.protocol=classic` for the test.";
        ShareGroup: "The application uses a share group, which seedlog does not support.",
            "Test it with a consumer group if it can use one. Otherwise, seedlog cannot test it.";
        NoCoordinators: "The cluster did not get its group and transaction coordinators.",
            "Remove your changes to the test's cluster, such as `--set`. With `--kafka`, check \
             that your cluster is healthy.";
    }

    "The inputs have no outputs",
    "The test recognizes an output by the [token](../concepts.md#inputs-tokens-and-outputs) of its \
     input." {
        NoOutput: "The application wrote no output for some or all of the inputs.",
            "It probably rejects those inputs. Give it valid ones with `--value`, `--schema` or \
             `--input-records`. If it writes elsewhere, correct `--output` or add its database. If \
             it drops them on purpose, state that with `--filtered`.";
        TopicRejected: "The application seems to reject the inputs of one of its topics.",
            "Give that topic [its own format](sim-test-inputs.md#several-topics).";
        NoToken: "The application has outputs, but none of them contains the token of an input.",
            "Put `{token}` in a field that reaches the output. If the outputs are totals, pass \
             `--claim changed=0`.";
        NoInputAccepted: "Every HTTP request or `--send-command` with an input failed.",
            "Check the route, `--value` and `--header`.";
        StepFailed: "A step of the test file failed in a run without faults.",
            "Correct that [step](sim-test-steps.md), or the data that it needs.";
        UnusedServer: "The application sent no request to a database or an API of the test.",
            "Give the application that address, as in `--env 'DB_URL={postgres}'`. If it does not \
             need the server, remove its option.";
        EncryptedServer:
            "The application uses TLS with a server, which hides its requests from the test.",
            "Turn off TLS for that server during the test.";
        NoTokenInRequests: "No request to a server had a token, so no fault can be placed there.",
            "Put `{token}` in a field that the application sends to that server.";
        UnusedFailureResponse: "The failure response of an HTTP route applies to no call.",
            "Correct the method and the path of `--http-failure`, or of the route with `failure`.";
        UnusedStatus: "No call got one of the statuses that its route lists.",
            "A status is chosen by the input, so the request must contain `{token}` or `{entity}`.";
        UnusedOneOf: "No input reaches any output of a group in `one-of`.",
            "Correct the names in `one-of`.";
        EmptyOutputFile: "No input reached the files of `--output-file`.",
            "Correct the path, and check that the application writes it inside `{dir}`.";
        UnrecognizedStatements:
            "Tables get tokens, but no statement that writes them was recognized.",
            "The test cannot place faults at these writes. Check that the application connects \
             through the placeholder, and see which \
             [statements](sim-test-dependencies.md#statements) are recognized.";
        UnknownFraming: "The outputs do not show whether the application expects a schema ID.",
            "Pass `--framing registry` if it uses a Schema Registry deserializer, and otherwise \
             `--framing plain`.";
        CheckFailed: "The command of `--check` failed in a way that proves no violation.",
            "Make sure that it can run, and that the application keeps its files in `{dir}`. It \
             must exit with 0 for correct data, and with 1 for wrong data.";
        InputsLogErrors: "Most inputs make the application log an error, even without faults.",
            "The code after that error is not tested, so correct `--value`. If the error is \
             expected, pass the `--ignore-error` option in the message.";
        OutOfTime: "The time ran out before a trial had finished.",
            "Raise `--budget`, or lower `--count` for a slow application.";
    }

    "The runs without faults differ",
    "The same inputs must give the same number of outputs. Otherwise, the test cannot tell what a \
     fault has changed." {
        NotRepeatable: "Two runs without faults gave different results.",
            "The application probably keeps state between runs. Put its files in `{dir}`, or clear \
             the state with `--reset COMMAND`. Turn off random behavior, such as sampling.";
        SinkNotEmpty: "The sink has tokens before any input was written.",
            "Data from an earlier trial remains. Make `--reset` delete it.";
        OutputOnlySometimes:
            "Without faults, some accepted inputs have their output only sometimes.",
            "The service may lose data even without faults. Check whether it responds before the \
             write is acknowledged.";
        CannotFlush: "The last outputs stay in a buffer, and repeated inputs do not flush it.",
            "Put `{token}` in the field by which the application detects duplicates, or make it \
             flush on a timer.";
    }

    "The topics are unclear",
    "The test [discovers topics](sim-test.md#topics) by watching the application, and asks you \
     when it is not sure." {
        NoTopicRead: "The application read no topic, or may subscribe by a pattern.",
            "Name each input with `--input`. If the service gets its inputs over HTTP, pass \
             `--input-http`.";
        UntestedTopic: "The application also reads a topic whose inputs had no output.",
            "Describe that topic's records in `[test.topic.NAME]`. For reference data, pass \
             `--preload TOPIC=FILE`. To leave it out, name the other topics with `--input`.";
        LateTopic: "The application asked for a topic too late for it to get inputs.",
            "Name all input topics with `--input`, with or without that one.";
        OnlyErrorTopic:
            "The inputs reach only a topic that seems to be for errors, retries or logs.",
            "If the application rejects the inputs, correct `--value`. If that topic really is the \
             output, name it with `--output`.";
        EndedInTopic: "After a fault, inputs ended in another topic, and got no output.",
            "If that is a dead-letter topic, add it to `--output`. Otherwise, the application has \
             lost them.";
        BroadcastIncomplete:
            "In an accepted broadcast, one group committed an input without writing the output \
             that another group wrote.",
            "That instance has lost the input. To get the cause, test with `--instances 1`.";
        EndedInTable:
            "After a fault, inputs went to a table for failures although no write had failed.",
            "Look at how the application treats an input that is delivered again.";
    }

    "A write cannot be judged",
    "The test [accounts for every write](sim-test-writes.md) that it sees. The message names a \
     topic, table, route or server, and the option that ignores it. That option is right for \
     metrics and logs, but not for data that matters." {
        WriteWithoutInput:
            "Some or all writes to a destination have neither a token nor an ID of an input.",
            "Put `{token}` in a field that is written there. For totals, pass `--claim changed=0`. \
             For binary records, pass `--schema TOPIC=FILE`. For an HTTP lookup, set `effect = \
             \"read\"` in its route.";
        ExtraWrite: "After a fault, a destination got a write that belongs to no input.",
            "It may be a duplicate with a newly generated ID. Include the input's ID in the write.";
        WriteForNonRecord:
            "When inputs came in another format, such as a transaction, a write belonged to none.",
            "The client may pass transaction markers to your handler. Skip control records, or \
             upgrade the client.";
        VaryingWrites: "The number of writes for an input varies, or only some inputs have one.",
            "Turn off sampling and other random behavior.";
        SharedIdempotencyKey: "The calls for different inputs have the same idempotency key.",
            "Put `{token}` in the field from which the key is derived.";
        UnreadRetries: "After a fault, a topic got inputs, and nothing read them.",
            "If it is a retry topic, declare it in `[[topics]]` of the test file, so that it \
             exists when the application starts. If it is a dead-letter topic, add it to \
             `--output`.";
        OnlyMentioned: "A topic got records about inputs that have no output.",
            "If it is a dead-letter topic, add it to `--output`. If it is a log, those inputs are \
             lost; pass `--ignore-topic` to see why.";
        CallNeverSucceeds: "No call to an HTTP route succeeds.",
            "Set the route's `status` in [`[[test.route]]`](sim-test-dependencies.md#http), or add \
             the route to your mock.";
        CompetingCopies: "Competing copies of a step have ended differently than one at a time.",
            "If more have [succeeded](sim-test-steps.md#competing-copies), look for a decision \
             that rests on memory or on a stale read. Otherwise add an invariant that reads this \
             output, and says which endings are wrong.";
        BothAlternatives: "Different steps of one entity reach two outputs of a group in `one-of`.",
            "`one-of` applies to each input, and not to an entity. Add an \
             [invariant](sim-test-steps.md#invariants) that reads both outputs.";
        WriteOnlyAfterFault: "A destination is written only in trials with faults.",
            "There is nothing to compare it with. If the write is harmless, such as an alert, pass \
             the option that ignores it.";
        LateWrites: "A destination gets its writes too late to be seen as an output.",
            "Raise `--idle`.";
        TableChanged:
            "After a fault, a table had a missing or repeated statement, or another value.",
            "The fault may have corrupted the table. Pass `--claim changed=0` to find out.";
        LeftoverRow: "After a fault, a table kept a row that the application normally deletes.",
            "Check whether that row stands for unfinished work before you ignore the table.";
        UnreadFile: "A file has tokens, and is not read as an output.",
            "If it is [text or SQLite](sim-test-s3.md#files), put it in `{dir}` and pass \
             `--output-file`. Otherwise, pass `--check` with a command that prints its tokens.";
        ForeignTable: "A table writes to a foreign server, which the test does not read.",
            "Use a local table in the test's schema.";
        UnreadServer: "A server gets writes that nothing reads back.",
            "Pass `--check` with a command that prints the server's content.";
        UnproxiedServer: "The application reached one of your own servers without a proxy.",
            "That server may now have test data. [Add it to the test](sim-test-dependencies.md), \
             and connect through its placeholder.";
        UnknownProtocol:
            "A server behind `--tcp` gets requests without a token, such as a `COMMIT`.",
            "`--tcp` does not understand transactions. Use the database's own option, such as \
             `--mysql`.";
        UnjudgedProcess: "A process of a pipeline affects no judged output.",
            "It writes where the test does not look. Add its database, `--http` or `--check`.";
    }

    "A claim cannot be judged",
    "" {
        BoundTooHigh: "Too few inputs follow a fault to exceed the bound of a claim.",
            "Raise `--count`, or lower the bound.";
        InputsWithoutKey: "The claim `reordered` needs inputs with a key.",
            "Set `--key`.";
        OutputsWithoutKey:
            "The outputs have no key and go to several partitions, so they have no order.",
            "Make the application send each output with the key of its input, or remove the claim \
             `reordered`.";
        NoOrderedOutput: "No output has an order for the claim `reordered`.",
            "Remove the claim. Order is judged only in topics, and in rows that inputs overwrite.";
        UnknownTopicInQuery: "The query of an invariant reads a topic that does not exist.",
            "Correct the name. If the topic should stay unused, declare it in a `[[topics]]` \
             table.";
        SometimesWithoutRow: "A `sometimes` invariant returned no row in any trial.",
            "Correct the [query](sim-test-steps.md#invariants), or add steps that lead to that \
             state.";
        SometimesAlwaysHasRow: "A `sometimes` query returns a row even if nothing has happened.",
            "Select the rows themselves instead of `count(*)` or `exists`, or add `having`.";
        UnknownFieldInQuery: "A JSON path in the query of an invariant had no value in any row.",
            "Correct the path, or add steps that set the field. To forbid a field, test it with \
             `is not null`.";
        TextComparedWithNumber:
            "The query of an invariant compares text with a number, or orders numbers as text.",
            "Cast the text, as in `cast(value ->> 'amount' as numeric)`.";
        EmptyTableInQuery: "A table or topic that an invariant needs was empty in every trial.",
            "Correct the query, or add steps that fill the table. If it must stay empty, \
             [forbid any row](sim-test-steps.md#rules-that-test-nothing).";
        StepAlwaysRejected: "Without faults, the application rejected a step for every entity.",
            "Correct its path, headers or value. If the rejection is intended, set \
             `may-be-rejected = true` in the step.";
        QueryFailed: "The query of an invariant could not run in a trial.",
            "Correct the query so that it also runs on the data that a fault leaves. The message \
             has the error.";
        StepImpossible: "The test could not carry out a step in a trial.",
            "Correct that [step](sim-test-steps.md). The message says why it could not run.";
        UnmatchedRecords:
            "For the claim `changed`, the records of two runs cannot be matched by their keys.",
            "Verify them with `--check`.";
        NoStableField:
            "For the claim `changed`, no field of a topic's values is the same in two runs.",
            "If the values are binary, pass `--schema TOPIC=FILE`.";
        OverwrittenValues: "For the claim `changed`, later inputs overwrite the effect of a fault.",
            "Put `{token}` in a field that reaches the output, or use `--check`.";
        VaryingTotal: "A total differs between two runs without faults.",
            "Look for a lost update. If the field may vary, pass `--ignore-field`.";
        KeyFollowsClock:
            "For the claim `changed`, a table cannot be compared because its key follows the \
             clock.",
            "Verify that table with `--check`, and pass `--ignore-table`.";
        NoStableColumn: "For the claim `changed`, no column of a table is stable.",
            "Put `{token}` in the table's key, or pass `--ignore-table`.";
        NothingToCompare:
            "For the claim `changed`, no output has records or rows that can be compared.",
            "Name an output, or remove the claim.";
    }

    "Too few faults were tested",
    "A test holds only after its [essential faults](../concepts.md#faults) have run. `-v` shows \
     the result of each fault. If a fault cannot happen to your application, leave it out with \
     `--skip`." {
        BudgetTooShort: "The search ended before it had tested the faults that a pass needs.",
            "Raise or remove `--budget`, or split the test with `--shard`.";
        NoFaultApplies: "No fault applies to this test, or to a class that `--faults` names.",
            "Choose other classes with `--faults`, remove names from `--skip`, or use fewer \
             shards.";
        RequestNotSent: "The application did not send the request that a fault waited for.",
            "It sends that request only sometimes. Use inputs that always lead to it.";
        MemberNeverCommits:
            "A member of a group did not commit, so no fault could be placed at a commit.",
            "Shorten its commit interval.";
        NoEarlyCommit: "A kill waited for a commit that comes before its outputs, and none did.",
            "If you have fixed that early commit, search again without `--replay`.";
        NoSecondInstance: "Two instances of the application cannot run at once.",
            "For a locked file, put `{instance}` in its path. \
             If you never run two instances, pass `--skip pause`.";
        NoTakeover: "A fault needed another instance, and none started in time.",
            "Look in the log for why the second instance failed. On a busy machine, lower \
             `--jobs`.";
        SignalNotReceived: "The signal of a fault reached no process.",
            "Run the application directly, in the foreground.";
        ErrorNotReceived: "An injected error did not reach the application, or a rebalance hid it.",
            "This can depend on timing, so run the test again.";
        ClusterUnchanged: "The cluster could not carry out a fault.",
            "Check your changes to the cluster. For example, a failover needs a second broker.";
        NoUpgradeCommand:
            "A fault needs the next version of the application, and the test has none.",
            "Pass `--upgrade COMMAND`.";
        NoLateInput: "No input went to the topic or partition that a `lag` fault delays.",
            "Check that the inputs still go there. In a replay, search again without `--replay`.";
        InputsNotJudged: "After a fault, some inputs could not be judged.",
            "Read the report's `unjudged` row. If outputs come late, raise `--idle`.";
        UnknownTotals:
            "An input that was not accepted may have arrived, so the right totals are unknown.",
            "Use `--check` instead of the claim `changed=0`.";
        Interrupted: "The test was interrupted.",
            "Run it again. If the report has a row `resume`, its command \
             [continues the search](sim-test-starts.md#continue-a-search) with `--resume`.";
    }

    "The application did not finish",
    "A trial has stalled if it ends before the test knows what became of its inputs. The result is \
     undecided if that happens often, or at an essential fault. This can be a real hang, so read \
     the end of the log first." {
        HangOrLongWait: "Work was left unfinished, and the clock could not skip a longer wait.",
            "Pass `--idle 10m` to wait in real time.";
        UnfinishedWork:
            "Work was left unfinished, and the application may be waiting for a lease or a timer.",
            "Set `--idle` above the application's longest lease or retry delay. If a health check \
             would restart it in production, pass `--liveness`, or `--skip stuck` if that check is \
             not HTTP.";
        NeededRestart: "After a fault, the application continued only when the test restarted it.",
            "Read the end of the log for the call that it waited for. Give every call a timeout, \
             or exit after an error.";
        QueuedInputs: "Inputs stay in an outbox or a retry table, and have no output.",
            "Make the relay of that table [part of the \
             test](../how-to/test-an-application.md#test-a-pipeline). If it is slow, raise \
             `--idle`.";
        NeverIdle: "The application stayed active after the faults had ended.",
            "Look for an endless loop of retries or writes.";
        UnreadPartition: "The application did not read a partition to its end.",
            "Look for a consumer that has stopped, or a partition that stays paused.";
        UncommittedInputs: "The application did not commit all its inputs.",
            "Check that it commits its last records even when no more arrive.";
        UnprovenLoss:
            "Outputs are missing, and the application neither commits nor delivers later inputs.",
            "It has either lost records or stopped. Check where it resumes after a restart.";
        TransactionLeftOpen: "The application left a Kafka transaction open.",
            "Check that every error path commits or aborts.";
        AbortedTooEarly:
            "The test aborted a transaction that another instance then tried to commit.",
            "Raise `--idle`, or use `--kafka`.";
        WaitingForLock: "A call got no response, or the application keeps its tables locked.",
            "Look for a database transaction that stays open.";
        UnreadableData:
            "The test could not read a topic, a table or a file, or could not run a query.",
            "The message has the error. Look in the log for what the application did to that data.";
    }

    "A failure was not confirmed",
    "" {
        NotReproduced: "A failure happened once, and no rerun has confirmed it.",
            "It may be a rare race. Read its timeline, and run the report's `rerun` command with \
             `--reruns 20`.";
        InvariantNotConfirmed: "An invariant had rows, but the trial does not prove a violation.",
            "Check the rows in the message. If the application had not finished its inputs, raise \
             `--idle`. If it was already wrong at the start, correct the query or the initial \
             data.";
        InputLimit:
            "The outputs change after some number of inputs, which may not be due to a fault.",
            "The test may have used up a stock, a balance or a quota. Start with a larger one.";
        OutputsEnd: "Without faults, the outputs end after some number of inputs.",
            "The application has stopped writing. If a quota explains that, raise it for the test.";
        RateLimit:
            "Under load, inputs have no output after a successful call, as with a rate limit.",
            "Raise the limit for the test, or pass `--skip steady-input,backlog`.";
        SharedFile: "Outputs were missing without faults, but the runs have shared a file.",
            "Put that file in `{dir}`, or clear it with `--reset`.";
        FailedOnceWithoutFaults: "One run without faults broke a claim, and later runs did not.",
            "Look for a race. If two copies of the application share data, pass `--jobs 1`.";
    }

    "Replays, shards and real clusters",
    "" {
        ReplayIncomplete: "One trial could not run all rounds of the replay file.",
            "The file no longer fits the application. Search again without `--replay`.";
        TrialDiffers: "With `--exact`, the trial had no failure, but was not the recorded one.",
            "One trial can pass by luck. Replay without `--exact`, which also tries other seeds.";
        ImpossibleOnKafka:
            "The test cannot cause a fault on a real cluster, such as a crash of a broker.",
            "Search with the `--skip` option in the message.";
        SimulatorOnlyKeys: "The test has keys that apply only to a simulated cluster.",
            "Remove those keys when you pass `--kafka`.";
        MissingShard: "`sim merge` lacks the result of a shard, or got that of a replay.",
            "Pass the output of `sim test --shard I/N --json` for every shard.";
        JudgedDifferently:
            "This version judges the recorded trials differently than the one that ran them.",
            "Run the test again.";
        OldRecording:
            "The reason comes from a recording or a result that has no identifier for it.",
            "Follow the message, or run the test again with this version.";
    }
}
