"""Interprets the JSON and the replay files of `sim test`."""

import json
import tomllib
from collections.abc import Sequence

from rows import Json

BROKER_FAULTS = ("broker-crash", "failover", "delayed-failover", "broker-restart")


def findings(outcome: Json, preferred: Sequence[Json] = ()) -> list[Json]:
    """Returns a reproduced failure for each kind and cause."""
    trials = [*preferred, outcome, *outcome["further"]]
    return distinct([trial for trial in trials if trial["verdict"] == "violated"])


def distinct(found: Sequence[Json]) -> list[Json]:
    """Returns one finding for each kind and cause, if possible without a broker fault."""
    by_name: dict[str, Json] = {}
    for finding in sorted(found, key=needs_broker_fault):
        by_name.setdefault(name_of(finding), finding)
    return list(by_name.values())


def name_of(finding: Json) -> str:
    return f"{finding['kind']}-{finding['cause']}"


def needs_broker_fault(finding: Json) -> bool:
    return any(fault["action"] in BROKER_FAULTS for fault in finding["faults"])


def is_confirmed(finding: Json) -> bool:
    replay = finding.get("kafka", {})
    is_same = all(replay.get(key) == finding[key] for key in ("kind", "cause"))
    return is_same and replay["verdict"] == "violated"


def missed_essential(outcome: Json) -> list[str]:
    return [it["faults"][0]["action"] for it in outcome["missed"] if it["essential"]]


def status(outcome: Json, kind: str) -> str:
    """Returns what a search shows about one of its claims."""
    if any(it["kind"] == kind for it in findings(outcome)):
        return "found"
    # A violation of another claim hides the verdict "undecided", so check its conditions here.
    is_covered = (
        outcome["verdict"] != "undecided"
        and outcome["covered"] > 0
        and outcome["stalled"] * 3 <= outcome["covered"]
        and not missed_essential(outcome)
        and not outcome.get("doubts")
    )
    was_seen = outcome["trials_with"][kind] > 0 or any(
        it.get("kind") == kind for it in outcome["further"]
    )
    return "not found" if is_covered and not was_seen else "undecided"


def toml_value(value: object) -> str:
    if isinstance(value, dict):
        pairs = (f"{json.dumps(key)} = {toml_value(item)}" for key, item in value.items())
        return "{ " + ", ".join(pairs) + " }"
    if isinstance(value, list):
        return "[" + ", ".join(map(toml_value, value)) + "]"
    return json.dumps(value, ensure_ascii=False)


def portable_replay(text: str, title: str, kind: str, directory: str) -> str:
    """Returns a replay file that claims only `kind`, and runs in the relative `directory`."""
    test = tomllib.loads(text)["test"] | {"claim": [f"{kind}=0"], "directory": directory}
    for key in ("budget", "jobs", "reruns", "test-file"):
        test.pop(key, None)
    faults = test.pop("fault") if test["fault"] else []
    lines = [f"# {title}"]
    for header, table in [("[test]", test), *(("[[test.fault]]", it) for it in faults)]:
        lines += ["", header, *(f"{key} = {toml_value(value)}" for key, value in table.items())]
    return "\n".join(lines) + "\n"
