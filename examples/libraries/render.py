"""Turns the rows and their results into Markdown."""

from collections.abc import Sequence

import classes
from outcomes import is_confirmed, needs_broker_fault
from rows import KINDS, Json, Row

INTRODUCTION = """\
# Kafka libraries under faults

Each row is a [small program](../examples/libraries/README.md) that copies records between two
topics, in the way that the library's documentation shows. [`sim test`](../docs/reference/sim-test.md)
searches for faults after which it loses, duplicates or reorders records. `--kafka` then replays
each finding on Apache Kafka, and again with the change as a control. `scripts/library-report`
writes this page.

| Cell | Meaning |
|---|---|
| **broken promise** | It happened, although the documentation rules it out for this usage. |
| trade-off | It happened, and the documentation allows it or promises nothing else. This is not a bug. |
| (unconfirmed) | It was not repeated on Apache Kafka with the same cause. The findings say why. |
| not found | Every essential fault was covered, and it never happened. This is not a proof. |
| undecided | The search was incomplete, or it happened and could not be reproduced. |
"""
CLASSES = """\
## Load, deploys, bad records and operations

A second search runs the same programs with four
[classes of faults](../docs/reference/sim-test-faults.md), and also looks for stuck records. It
leaves out `expire-offsets` and `repeated-input`, because every program starts at the earliest
offset, and none deduplicates. It also leaves out `large-record`, which most producers reject with
their default size limit. The findings of each row say whether the library, a default or the
program is responsible.

A slow program or a busy machine gets smaller backlogs. Only the essential faults run in every row.
The others, such as SIGTERM next to a bad record, run if time is left.

| Cell | Meaning |
|---|---|
| lost, duplicated, reordered, stuck | A finding, with a link to its replay file. Only **bold** ones break a promise. `--kafka` cannot confirm that records are stuck. |
| reads aborted | The consumer keeps its default of `read_uncommitted`, and copies aborted inputs. |
| repeats, reorders | The promise allows this, so it was only counted, and not replayed. Several programs do not handle SIGTERM. |
| undecided | As above. After another result, it applies to the rest of the class. |
"""
FINDINGS = """\
## Findings

Each cause links to its replay file. Run `prepare` in the directory of the language, and then
`sim test --replay FILE`. Add `--kafka localhost:9092` for a real cluster. The reference explains the
[faults](../docs/reference/sim-test-faults.md) and the [causes](../docs/reference/sim-test-causes.md).
"""
UNCLAIMED = {"duplicated": "repeats", "reordered": "reorders"}
ISSUES = "../docs/reference/known-client-issues.md"


def table(header: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    def line(cells: Sequence[str]) -> str:
        return "| " + " | ".join(" ".join(it.split()).replace("|", "\\|") for it in cells) + " |\n"

    return line(header) + "|---" * len(header) + "|\n" + "".join(map(line, rows))


def is_broken(row: Row, finding: Json) -> bool:
    if finding["cause"] in row.issues:
        return True
    return finding["kind"] in row.promised and finding["cause"] not in row.documented


def kind_cell(row: Row, search: Json | None, kind: str) -> str:
    if search is None:
        return "not run"
    found = [it for it in search["findings"] if it["kind"] == kind]
    if not found:
        return str(search["kinds"][kind])
    shown = max(found, key=lambda it: (is_broken(row, it), is_confirmed(it)))
    label = "**broken promise**" if is_broken(row, shown) else "trade-off"
    if shown["cause"] == "unknown" and not is_broken(row, shown):
        label = "cause unknown"
    faults = " + ".join(dict.fromkeys(f"`{it['action']}`" for it in shown["faults"]))
    return f"{label}: {faults or 'no fault'}" + ("" if is_confirmed(shown) else " (unconfirmed)")


def change_cell(row: Row, result: Json) -> str:
    if not row.changed_command:
        kinds = result.get("search", {}).get("kinds", {})
        holds = all(kinds.get(kind) == "not found" for kind in ["lost", *row.promised])
        return row.change or ("none needed" if holds else "none tested")
    claims = ", ".join(f"`{kind}=0`" for kind in row.changed_claims)
    return f"{row.change} ({claims}: {result.get('change', {}).get('verdict', 'not run')})"


def kafka_cell(finding: Json) -> str:
    if is_confirmed(finding):
        return "confirmed"
    if needs_broker_fault(finding):
        return "unconfirmed: a proxy cannot cause this fault"
    replay = finding.get("kafka")
    if replay and replay["verdict"] == "undecided" and finding["kind"] == "stuck":
        return "unconfirmed: the real clock cannot prove a hang"
    if replay and replay["verdict"] == "violated":
        return f"unconfirmed: {replay['kind']}, but with the cause `{replay['cause']}`"
    return (
        f"unconfirmed: {replay['verdict']}, {replay['why']}" if replay else "unconfirmed: not run"
    )


def control_cell(row: Row, finding: Json) -> str:
    # A control says nothing unless the unchanged program failed.
    has_failed = finding.get("kafka", {}).get("verdict") == "violated"
    if finding["kind"] not in row.changed_claims or not has_failed:
        return "-"
    control = finding.get("control", {})
    return str(control["verdict"]) if control.get("subject") == row.subject("change") else "not run"


def faults_cell(finding: Json) -> str:
    names = []
    for fault in finding["faults"]:
        request = fault.get("request") or "none"
        names.append(f"`{fault['action']}`" + ("" if request == "none" else f" at {request}"))
    return ", ".join(names) or "none"


def finding_cells(row: Row, finding: Json) -> list[str]:
    kind, cause = finding["kind"], finding["cause"]
    issue = f" ([known issue]({ISSUES}#{row.issues[cause]}))" if cause in row.issues else ""
    return [
        f"**{kind}**" if is_broken(row, finding) else kind,
        f"[`{cause}`](libraries/{finding['replay']}){issue}",
        faults_cell(finding),
        kafka_cell(finding),
        control_cell(row, finding),
    ]


def finding_link(row: Row, finding: Json) -> str:
    label = finding["kind"]
    if finding["cause"] == "read-uncommitted":
        label = "reads aborted"
    elif finding["faults"]:
        label += f": `{finding['faults'][-1]['action']}`"
    link = f"[{label}](libraries/{finding['replay']})"
    return f"**{link}**" if classes.name_of(finding) in row.issues else link


def class_cell(row: Row, search: Json | None, name: str) -> str:
    if search is None:
        return "not run"
    summary = search["classes"].get(name)
    if summary is None:
        return "undecided"
    found = [finding for finding in search["findings"] if classes.class_of(finding) == name]
    parts = [
        finding_link(row, finding) + ("" if is_confirmed(finding) else " (unconfirmed)")
        for finding in found
    ]
    unexplained = set(summary["seen"]) - {finding["kind"] for finding in found}
    for kind, label in UNCLAIMED.items():
        if kind in unexplained and kind not in search["claims"]:
            unexplained.remove(kind)
            parts.append(label)
    if unexplained or summary["missed_essential"] or not (found or summary["result"] == "held"):
        parts.append("undecided")
    return ", ".join(parts) or "not found"


def class_table(results: Sequence[tuple[Row, Json]]) -> str:
    lines = []
    for row, result in results:
        cells = [class_cell(row, result.get("classes"), name) for name in classes.ACTIONS]
        lines.append([f"[{row.id}](#{row.id})", *cells])
    return table(["Program", *(f"`{name}`" for name in classes.ACTIONS)], lines)


def assessment(row: Row, finding: Json) -> str:
    """Says what is responsible. Only a known issue blames the library."""
    name = classes.name_of(finding)
    if name in row.issues:
        return f"**broken promise** ([known issue]({ISSUES}#{row.issues[name]}))"
    if name in row.assessments:
        return row.assessments[name]
    if finding["cause"] == "read-uncommitted":
        return "The client's default."
    if finding["kind"] == "duplicated" and "duplicated" not in row.promised:
        return "At-least-once delivery allows it."
    return "Not assessed."


def class_finding_cells(row: Row, finding: Json) -> list[str]:
    return [
        f"`{classes.class_of(finding)}`",
        finding["kind"],
        f"[`{finding['cause']}`](libraries/{finding['replay']})",
        faults_cell(finding),
        kafka_cell(finding),
        assessment(row, finding),
    ]


def coverage(title: str, stage: Json) -> str:
    text = f"{title} covered {stage['covered']} faults (budget: {stage['budget']})"
    missed = ", ".join(f"`{action}`" for action in sorted(set(stage["missed_essential"])))
    if stage.get("verdict") == "violated":
        return f"{text}, and ended when records were {stage['kind']} (`{stage['cause']}`)."
    return f"{text}, and missed essential ones: {missed}." if missed else f"{text}."


def details(row: Row, result: Json) -> str:
    titles = {"search": "The search", "change": "The search with the change"}
    lines = [f"### {row.id}", "", f"{row.library} {row.version}, {row.mode}. {row.note}".strip()]
    lines += [coverage(title, result[stage]) for stage, title in titles.items() if stage in result]
    text = "\n".join(lines) + "\n"
    if found := result.get("search", {}).get("findings"):
        found = sorted(found, key=lambda it: (KINDS.index(it["kind"]), it["cause"]))
        header = ["Records", "Cause", "Faults", "On Apache Kafka", "Control"]
        text += "\n" + table(header, [finding_cells(row, it) for it in found])
    if search := result.get("classes"):
        claims = ", ".join(f"`{kind}=0`" for kind in [*search["claims"], "stuck"])
        text += "\n" + coverage(f"The search of the four classes with {claims}", search) + "\n"
        if cells := [class_finding_cells(row, finding) for finding in search["findings"]]:
            header = ["Class", "Records", "Cause", "Faults", "On Apache Kafka", "Assessment"]
            text += "\n" + table(header, cells)
    return text


def summary_cells(row: Row, result: Json) -> list[str]:
    return [
        f"[{row.library}](#{row.id}) {row.version}, {row.mode}",
        f"[{row.promise}]({row.link})",
        *(kind_cell(row, result.get("search"), kind) for kind in KINDS),
        change_cell(row, result),
    ]


def render(results: Sequence[tuple[Row, Json]]) -> str:
    parts = [INTRODUCTION]
    header = ["Library", "Promise", *map(str.capitalize, KINDS), "Smallest change"]
    for language in sorted({row.language for row, _ in results}):
        cells = [summary_cells(row, result) for row, result in results if row.language == language]
        parts += [f"## {language.capitalize()}\n", table(header, cells)]
    parts += [CLASSES, class_table(results)]
    return "\n".join([*parts, FINDINGS, *(details(row, result) for row, result in results)])
