//! The tables of a test file, and the keys that are not options.

use serde_json::{Value, json};
use strum::VariantArray as _;

use super::{Table, boolean, integer, list, named, one_of, reference, string, strings};
use crate::fault::{Action, When};
use crate::spec::Effect;
use crate::spec::container::CONTAINER_KEYS;

pub fn definitions() -> Value {
    json!({
        "test": test().0,
        "claims": claims().0,
        "test.accept": accept().0,
        "test.trial": trial().0,
        "test.containers": containers().0,
        "test.fault": fault().0,
        "test.fault.call": call().0,
        "test.fault.other": other().0,
        "test.fault.state": state().0,
        "test.invariant": invariant().0,
        "test.process": process().0,
        "test.route": route().0,
        "test.setup": setup().0,
        "test.step": step().0,
        "test.topic": topic().0,
    })
}

fn test() -> Table {
    let description = "The application, its inputs and the search. Most keys are also options of \
        `sim test`, which the descriptions name as such: `--isolate` is `isolate = true`.";
    Table::new("[test]", description)
        .options()
        .key("directory", string(), "The working directory of all commands, relative to the file.")
        .key(
            "one-of",
            list(list(string())),
            "The groups of outputs of which an input must have exactly one, such as `[[\"paid\", \
             \"declined\"]]`.",
        )
        .key(
            "schedule-seed",
            integer(),
            "The seed from which a replay derives those of its trials, instead of `seed`.",
        )
        .key(
            "start-time",
            integer(),
            "When trials on the simulated clock start, in seconds since 1970 [default: the next \
             midnight in UTC, or the next minute if the data may have the current time].",
        )
        .key("trial", reference("test.trial"), "The trial that `--exact` repeats.")
        .key(
            "topic",
            named(reference("test.topic")),
            "The format of single topics, by their names.",
        )
        .key("route", list(reference("test.route")), "The responses and effects of HTTP calls.")
        .key("process", list(reference("test.process")), "The processes of a pipeline.")
        .key(
            "containers",
            named(reference("test.containers")),
            "The image of each process, by its name.",
        )
        .key("step", list(reference("test.step")), "Inputs that depend on each other.")
        .key("invariant", list(reference("test.invariant")), "Queries that say what is right.")
        .key("accept", list(reference("test.accept")), "The failures that do not fail the test.")
        .key("fault", list(reference("test.fault")), "The faults that `--replay` injects.")
}

fn claims() -> Table {
    let description = "The most inputs that may have each problem. If no claim other than \
        `changed` or `stuck` is given, `lost = 0` applies.";
    Table::new("[claims]", description)
        .key("lost", integer(), "Inputs that lack an output.")
        .key("duplicated", integer(), "Inputs that have an output too often.")
        .key("doubled", integer(), "The former name of `duplicated`.")
        .key(
            "reordered",
            integer(),
            "Inputs whose output comes after that of a later input with the same key.",
        )
        .key("misordered", integer(), "In a test file, the same as `reordered`.")
        .key(
            "changed",
            integer(),
            "Outputs or totals whose content differs from that without faults.",
        )
        .key(
            "stuck",
            json!({ "type": "integer", "minimum": 0, "maximum": 0 }),
            "Inputs that the application does not finish by itself. It can only be 0, and applies \
             unless `skip` names it.",
        )
}

fn accept() -> Table {
    let description = "One failure that does not fail the test.";
    Table::new("[[test.accept]]", description)
        .key(
            "cause",
            strings(),
            "The identifier of its cause, or several. `sim describe --kind cause` lists them.",
        )
        .key(
            "place",
            string(),
            "`FILE:LINE`, or `FILE` for any line. An entry without it matches only failures \
             without a place.",
        )
        .key(
            "output",
            strings(),
            "The topics, tables or routes that may be affected, as the report names them [default: \
             all].",
        )
        .key(
            "call",
            strings(),
            "The call that has failed, such as `INSERT payments`, or several [default: any].",
        )
        .key(
            "fault",
            strings(),
            "One or more faults or classes of faults. `sim describe --kind fault` lists them. \
             Only an entry for a broadcast has none.",
        )
        .key("reason", string(), "Why you tolerate it. It must not be empty.")
        .required(&["cause", "reason"])
}

fn trial() -> Table {
    let description = "One trial of a replay file. `sim test` writes this table after a failure.";
    Table::new("[test.trial]", description)
        .key("seed", integer(), "It decides the order of threads, and their random numbers.")
        .key(
            "digest",
            json!({ "type": "string", "examples": ["37565e09796fcf3f"] }),
            "A hash of what the test observed.",
        )
        .key("checkpoints", string(), "Short hashes that locate the first difference.")
        .key("from-search", boolean(), "Whether it has the shorter waits of a search.")
        .key("repeats-loss", boolean(), "Whether it ends early at a loss that is already known.")
        .key("fault", list(reference("test.fault")), "Its faults, if they are not the file's.")
        .required(&["seed", "digest"])
}

fn containers() -> Table {
    let description = "The image of one process, as a replay file has it. In your own file, put \
        these keys in `[[test.process]]`.";
    Table::new("[test.containers.PROCESS]", description).shared(&CONTAINER_KEYS)
}

fn fault() -> Table {
    let description = "One fault of a replay file. `sim test` writes these tables after a failure.";
    Table::new("[[test.fault]]", description)
        .key(
            "action",
            one_of(Action::VARIANTS),
            "The kind of fault. `sim describe --kind fault` lists them. A workload comes before \
             the faults that happen under it.",
        )
        .key("process", string(), "The process that gets it.")
        .key(
            "request",
            string(),
            "The request at which it fires, such as `Produce`, `OffsetCommit`, `SQL` or `COMMIT`. \
             Most actions need one.",
        )
        .key(
            "when",
            one_of([When::Before, When::After, When::EarlyCommit]),
            "Whether it fires before the request takes effect, after that, or at a commit that \
             passes an input with an unacknowledged output [default: before].",
        )
        .key("topic", string(), "The topic to which it applies.")
        .key("partition", integer(), "The partition to which it applies.")
        .key(
            "after-inputs",
            integer(),
            "How many inputs of the round are sent first. A fault also waits for the one before \
             it.",
        )
        .key("after-requests", integer(), "How many matching requests or calls pass first.")
        .key("last", boolean(), "Whether no input follows until the application has recovered.")
        .key(
            "attempts",
            integer(),
            "The number of requests that a repeated error, a partial failure or a race hits.",
        )
        .key("seconds", integer(), "How long it lasts, or the time between SIGTERM and SIGKILL.")
        .key(
            "new-round",
            boolean(),
            "Whether it waits until the application has recovered from the faults before it.",
        )
        .key("status", integer(), "The status with which an HTTP service fails.")
        .key(
            "call",
            reference("test.fault.call"),
            "The call to a database or an API at which it fires.",
        )
        .key("store", string(), "The store that crashes.")
        .key("state", reference("test.fault.state"), "The state of an input that a kill waits for.")
        .key(
            "inputs",
            integer(),
            "The number of inputs in a backlog. With 0, a `downtime` leaves none.",
        )
        .key("record-bytes", integer(), "The size to which records are padded.")
        .key("partitions", integer(), "The number of partitions of each input topic.")
        .key("error", string(), "The retriable error that Kafka returns, such as NOT_COORDINATOR.")
        .key("millis", integer(), "How late `hold` makes one message, or `slow` each response.")
        .key("other", reference("test.fault.other"), "Where a race stops another handler.")
        .key(
            "overlaps-steps",
            boolean(),
            "Whether the next step of an entity may go to another partition while a handler is \
             delayed.",
        )
        .required(&["action", "process"])
}

fn call() -> Table {
    let description = "A call to a database or an API.";
    Table::new("[test.fault.call]", description)
        .key("dependency", string(), "The name of the store or the API, such as `PostgreSQL`.")
        .key("operation", string(), "The kind of call, such as `UPDATE accounts`.")
        .key(
            "occurrence",
            integer(),
            "Which of several such calls for one input it is, if not the first.",
        )
        .required(&["dependency", "operation"])
}

fn other() -> Table {
    let description = "The request at which a race stops a second handler, so that the delayed one \
        can finish first.";
    Table::new("[test.fault.other]", description)
        .key("process", string(), "The process of that handler.")
        .key("request", string(), "The request, such as `COMMIT`.")
        .key(
            "call",
            reference("test.fault.call"),
            "The call that the request belongs to, with the keys of `[test.fault.call]`.",
        )
        .required(&["process", "request", "call"])
}

fn state() -> Table {
    let description = "The state of an input that made a kill harmful.";
    Table::new("[test.fault.state]", description)
        .key("written", one_of(["none", "some", "all"]), "How many of its outputs are written.")
        .key("committed", boolean(), "Whether a commit of offsets has passed it.")
        .required(&["written", "committed"])
}

fn invariant() -> Table {
    let description = "A rule of your own, with a name and exactly one query.";
    Table::new("[[test.invariant]]", description)
        .key("name", string(), "What reports call it.")
        .key("never", string(), "A query that must return no row in any committed state.")
        .key(
            "never-at-rest",
            string(),
            "A query that must return no row when the application has recovered and finished its \
             inputs.",
        )
        .key(
            "sometimes",
            string(),
            "A query that must return a row in at least one trial of a search.",
        )
        .key(
            "store",
            string(),
            "Where the query runs: `postgres`, `mysql`, or `all` for an embedded SQLite with all \
             stores, topics and calls [default: the only SQL database, or else all].",
        )
}

fn process() -> Table {
    let description = "One process of a pipeline.";
    Table::new("[[test.process]]", description)
        .key("name", string(), "What reports and faults call it.")
        .key("command", strings(), "The command that starts it.")
        .key("instances", integer(), "The number of its instances.")
        .key("env", strings(), "Its own environment variables, as `NAME=TEMPLATE`.")
        .key("upgrade", strings(), "The command that starts its next version.")
        .shared(&CONTAINER_KEYS)
        .required(&["name"])
}

fn route() -> Table {
    let description = "The response of an HTTP stub to some calls, and their effect. The first \
        table that matches a call applies.";
    Table::new("[[test.route]]", description)
        .key("request", string(), "A method and a path, in which `*` is one segment.")
        .key("http", string(), "The name of the API [default: all].")
        .key(
            "status",
            json!({ "type": ["integer", "array"], "items": integer() }),
            "The status of the response, or the statuses that inputs get in turn [default: 200].",
        )
        .key("headers", named(string()), "The headers of the response.")
        .key(
            "body",
            string(),
            "The body of the response. `{token}` and `{uuid}` are those of the call.",
        )
        .key("failure", string(), "The body of a failure with status 200, or `elasticsearch`.")
        .key(
            "effect",
            one_of([Effect::Read, Effect::Idempotent, Effect::Write]),
            "Whether a call is no output, changes nothing when it is repeated, or takes effect \
             each time [default: by the method].",
        )
        .required(&["request"])
}

fn setup() -> Table {
    let description = "A job that runs once before the trials, such as a migration. These tables \
        replace the command in `setup`.";
    Table::new("[[test.setup]]", description)
        .key("name", string(), "What messages call it.")
        .key("command", strings(), "The command of the job.")
        .key("env", strings(), "Its own environment variables, as `NAME=TEMPLATE`.")
        .shared(&CONTAINER_KEYS)
        .required(&["name"])
}

fn step() -> Table {
    let description = "One step in the life of an entity, such as an order. It has one of `topic`, \
        `request`, `sql`, `command` and `wait`.";
    Table::new("[[test.step]]", description)
        .key(
            "topic",
            string(),
            "The topic to which it writes a record, such as `orders`, or `orders:6` for six \
             partitions.",
        )
        .key("request", string(), "An HTTP request to the application, such as `POST /orders`.")
        .key("sql", string(), "A statement that runs in the test's database.")
        .key("command", string(), "A shell command. With `topic`, it builds the record.")
        .key("wait", string(), "A time that passes on the trial's clock, such as `15m`.")
        .key("key", string(), "The template of the record's key [default: {entity}].")
        .key("value", string(), "The template of the record's value, or of the request's body.")
        .key("header", strings(), "The headers, as `NAME=TEMPLATE`.")
        .key("headers", strings(), "Another name for `header`.")
        .key("schema", string(), "The file with the schema of the value.")
        .key("key-schema", string(), "The file with the schema of the key.")
        .key("copies", integer(), "How many copies are sent at the same time, up to 16.")
        .key(
            "capture",
            named(string()),
            "Names for parts of the response, which later steps can use as placeholders.",
        )
        .key(
            "retry",
            boolean(),
            "Whether a failed request is repeated [default: if its method is idempotent, or it has \
             an idempotency key].",
        )
        .key(
            "may-be-rejected",
            boolean(),
            "Whether the test can hold although the application always rejects this step.",
        )
        .key("process", string(), "The process that gets a request [default: one that accepts it].")
        .key("store", string(), "`postgres` or `mysql`, for `sql` in a test that has both.")
        .key(
            "sequence",
            string(),
            "A name. Steps with the same name form a sequence, and each sequence has its own \
             entities.",
        )
        .shared(&["framing"])
}

fn topic() -> Table {
    let description = "The format of the inputs of one topic, in place of that in `[test]`.";
    Table::new("[test.topic.NAME]", description)
        .key("schema", string(), "The file with the schema of its values.")
        .key("key-schema", string(), "The file with the schema of its keys.")
        .shared(&["value", "key", "header", "framing", "token-field"])
        .shared(&["input-file", "input-command", "input-records"])
}
