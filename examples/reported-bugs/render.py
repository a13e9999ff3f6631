"""Writes the results as Markdown."""

from results import FIRST_ATTEMPT, Attempt, Bug, Results, attempt_of
from runner import SEARCHES

INTRODUCTION = """\
# Reported bugs under `sim test`

`scripts/bug-report` writes this file from [the results](reported-bugs.json).
Each bug has [a test](../examples/reported-bugs/README.md) of the real software, in the release with the bug and in the one with its fix.
The reports were [selected by symptom](../examples/reported-bugs/SELECTION.md).

Each search has one job, seed 1 and otherwise default options. The searches shared two cores with other work, so an idle machine covers more in the same budget. The times are real time until the search first saw the bug.
The searches did not all use the same build. The results name the commit of the checkout in which each began.

| Result | Meaning |
|---|---|
| caught | The report lists a bug with the reported symptom, and its replay holds on the fixed release. If that replay fails only for another listed bug with another symptom, it is repeated with `--skip` for that cause. |
| other bugs | The report lists only bugs that have another symptom, or that the fix does not remove. |
| missed | The test held. |
| undecided | The test gave no verdict. |
"""
NEW_REPORTS = """\
## New reports

This list was closed before any search ran, and each test was written without reading the fix. The first attempt has the default budget, and is never repeated.\
"""
BENCHMARK = """\
## The benchmark

These reports were used to improve the search, so they do not estimate how many other bugs it finds. If the search with the default budget caught a bug, or itself took ten minutes, its result is in both columns. The confirmation of a finding does not count against a budget, so a time can exceed it. `d4085b1c` is the commit of the previous release. It ran with `--isolate` and `--keep-going`, and may be interrupted after 14 minutes, which is later than any catch in the other columns.\
"""
TITLES = {FIRST_ATTEMPT: "First attempt"} | {name: it.title for name, it in SEARCHES.items()}


def describe(attempt: Attempt | None) -> str:
    if attempt is None:
        return "not run"
    if entry := attempt.catch:
        return f"caught: `{entry.cause}`, {entry.seconds:.0f} s"
    return attempt.status


def row(cells: list[str]) -> str:
    return f"| {' | '.join(cells)} |"


def totals(bugs: list[Bug], results: Results) -> str:
    rows = ["| Search | Caught | Caught in services | Not run |", "|---|---|---|---|"]
    for name, title in TITLES.items():
        attempts = {bug.id: a for bug in bugs if (a := attempt_of(results, bug, name))}
        caught = {bug_id for bug_id, attempt in attempts.items() if attempt.catch}
        services = [bug for bug in bugs if bug.software == "service" and bug.id in attempts]
        cells = [
            title,
            f"**{len(caught)} of {len(attempts)}**",
            f"{sum(bug.id in caught for bug in services)} of {len(services)}",
            str(len(bugs) - len(attempts)),
        ]
        if attempts:
            rows.append(row(cells))
    return "\n".join(rows)


def table(bugs: list[Bug], results: Results) -> str:
    names = [name for name in TITLES if any(attempt_of(results, bug, name) for bug in bugs)]
    titles = ["Report", "Year", "In", "Symptom", *(TITLES[name] for name in names)]
    rows = [row(titles), "|---" * len(titles) + "|"]
    for bug in bugs:
        cells = [f"[{bug.id}](#{bug.id})", str(bug.year), bug.software, bug.kind]
        rows.append(row(cells + [describe(attempt_of(results, bug, name)) for name in names]))
    return "\n".join(rows)


def details(bug: Bug) -> list[str]:
    packages = ", ".join(f"`{package}`" for package in bug.packages_of(bug.affected))
    affected = packages or f"a build of `{bug.affected}`"
    return [
        f"### {bug.id}",
        f"{bug.cause} ([source]({bug.link}))",
        f"Tested: {affected}, and `{bug.fixed}` with the fix. {bug.note}".rstrip(),
    ]


def render(bugs: list[Bug], results: Results) -> str:
    blocks = [INTRODUCTION.rstrip()]
    for is_new, heading in ((True, NEW_REPORTS), (False, BENCHMARK)):
        if chosen := [bug for bug in bugs if bug.is_new == is_new]:
            blocks += [heading, totals(chosen, results), table(chosen, results)]
    blocks.append("## The bugs")
    for bug in bugs:
        blocks += details(bug)
    return "\n\n".join(blocks) + "\n"
