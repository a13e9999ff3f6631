//! The tables of a test file, and the keys that no type has.

use serde_json::{Value, json};

use super::{Table, integer, list, named, reference, string, strings};
use crate::fault::{CallPoint, Fault, InputState, OtherHandler};
use crate::spec::dependency::RouteTable;
use crate::spec::invariants::InvariantTable;
use crate::spec::keys::keys_of;
use crate::spec::steps::StepTable;
use crate::spec::{Accepted, ContainerOptions, Format, Process, RecordedTrial, SetupJob};

pub fn definitions() -> Value {
    let container_keys = keys_of::<ContainerOptions>();
    let process = Table::of::<Process>("[[test.process]]")
        .key("upgrade", strings(), "The command that starts its next version.")
        .shared(container_keys);
    let step = Table::of::<StepTable>("[[test.step]]")
        .key("headers", strings(), "Another name for `header`.")
        .shared(&["framing"]);
    let topic = Table::of::<Format>("[test.topic.NAME]")
        .shared(&["value", "key", "header", "framing", "token-field"])
        .shared(&["input-file", "input-command", "input-records"]);
    json!({
        "test": test().0,
        "claims": claims().0,
        "test.accept": Table::of::<Accepted>("[[test.accept]]").0,
        "test.trial": Table::of::<RecordedTrial>("[test.trial]").0,
        "test.containers": containers().shared(container_keys).0,
        "test.fault": Table::of::<Fault>("[[test.fault]]").0,
        "test.fault.call": Table::of::<CallPoint>("[test.fault.call]").0,
        "test.fault.other": Table::of::<OtherHandler>("[test.fault.other]").0,
        "test.fault.state": Table::of::<InputState>("[test.fault.state]").0,
        "test.invariant": Table::of::<InvariantTable>("[[test.invariant]]").0,
        "test.process": process.0,
        "test.route": Table::of::<RouteTable>("[[test.route]]").0,
        "test.setup": Table::of::<SetupJob>("[[test.setup]]").shared(container_keys).0,
        "test.step": step.0,
        "test.topic": topic.0,
    })
}

fn test() -> Table {
    let description = "The application, its inputs and the search. Most keys are also options of \
        `sim test`: `--fail-fast` is `fail-fast = true`.";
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
            "test-file",
            string(),
            "In a replay file, the test file that has the other keys. A path that begins with `./` \
             or `../` is relative to the replay file, and any other is looked for above it too.",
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
        .key(
            "allow-repeated-inputs",
            json!({ "type": "boolean" }),
            "In a replay file, whether `repeated-input` and `expire-offsets` may cause \
             duplicates in a topic.",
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
        `changed` or `stuck` is given, the default claims apply.";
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

fn containers() -> Table {
    let description = "The image of one process, as a replay file has it. In your own file, put \
        these keys in `[[test.process]]`.";
    Table::new("[test.containers.PROCESS]", description)
}
