"""Interprets a search with the classes of faults that the second table of the report has."""

import outcomes
from rows import KINDS, Json

# A combination of faults has the last class that has one of its actions.
ACTIONS = {
    "load": {
        "steady-input",
        "backlog",
        "large-batches",
        "compression",
        "empty-header",
        "committed-transactions",
    },
    "deploys": {"terminate", "join", "rolling-replacement", "scale-out-and-in", "broker-restart"},
    "bad-records": {"malformed-record", "empty-record", "null-record", "skewed-timestamps"},
    "operations": {"add-partitions", "compacted-input", "aborted-transactions"},
}
# Every program would repeat records: it starts at the earliest offset, and does not deduplicate.
# The large record exceeds the default size limit of most producers.
SKIPPED = ("expire-offsets", "repeated-input", "large-record")
OPTIONS = ("--faults", ",".join(ACTIONS), "--skip", ",".join(SKIPPED))


def class_of(case: Json) -> str:
    actions = {fault["action"] for fault in case["faults"]}
    return next((name for name in reversed(ACTIONS) if actions & ACTIONS[name]), "load")


def name_of(finding: Json) -> str:
    """Returns the key of a finding in the `issues` and `assessments` of its row."""
    return f"{class_of(finding)}/{outcomes.name_of(finding)}"


def findings(outcome: Json, name: str) -> list[Json]:
    """Returns the reproduced failures of one class."""
    trials = [trial for trial in [outcome, *outcome["further"]] if trial["verdict"] == "violated"]
    return outcomes.distinct([trial for trial in trials if class_of(trial) == name])


def summaries(outcome: Json) -> Json:
    """Returns what the report needs to know about each class that was planned."""
    essential = [case for case in outcome["missed"] if case["essential"]]
    return {
        summary["class"]: {
            "result": summary["result"],
            "seen": [kind for kind in (*KINDS, "stuck") if summary[kind]],
            "missed_essential": sum(class_of(case) == summary["class"] for case in essential),
        }
        for summary in outcome["classes"]
        if summary["class"] in ACTIONS
    }
