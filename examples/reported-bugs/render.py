"""Writes the results as Markdown."""

from bugs import CURRENT, FIRST, FORMS, TRIGGER, Attempt, Bug, Outcome, Result, status

INTRODUCTION = """\
# Reported bugs under `sim test`

`scripts/bug-report` writes this file from [the results](reported-bugs.json).
Each bug has [a program](../examples/reported-bugs/README.md) with a buggy and a fixed form.
It is *caught* only if the buggy form fails with the reported bug, and the fixed form holds.
*Another bug* means that the search stopped at a different failure.
A re-creation has the reported logic, so its result is not a test of the original software.
Only a first attempt estimates how many other bugs the test finds.
"""
GROUPS = {
    "held-out": "These were [selected by symptom](../examples/reported-bugs/SELECTION.md) after the "
    "chains of faults were designed, and run on the real releases.\n"
    "The buggy form is a search on the affected release with seed 1, one job and ten minutes. The "
    "fixed form replays its failure on the release with the fix.",
    "released": "These were [selected by symptom](../examples/reported-bugs/SELECTION.md), and run "
    "on the real releases.\n"
    "The buggy form is a search on the affected release with the default budget, and with "
    "`--keep-going` if it stops at another bug. The fixed form replays its failure on the release "
    "with the fix.",
    "studied": "These run on the real releases in the same way. They were read when the chains of "
    "faults were designed, so they do not estimate what else is found.",
    "independent": "These re-creations were also selected by symptom, and were not used to design "
    "the faults before the first attempt. Both forms have the same command line.",
    "known": "These were used to design the faults.",
}
LONG_SEARCHES = """\
A bug of a real release is *reachable* if its [trigger](../examples/reported-bugs/triggers) fails on
the affected release, and holds on the fixed one. Each search has the command line given below. One
with a seed has one job and ten minutes of wall time. One that stops at another bug is repeated with
`--keep-going`. The time is that until the last search first saw the bug. Two searches ran at a
time, on two cores.
"""


def current(bug: Bug, result: Result, name: str) -> Attempt:
    """Returns an attempt without the outcomes of other command lines."""
    return {
        form: outcome
        for form, outcome in result.get(name, {}).items()
        if outcome.command == bug.command_for(form)
    }


def describe(outcome: Outcome | None) -> str:
    if outcome is None:
        return "not run"
    text = (
        f"{outcome.kind}, `{outcome.cause}`" if outcome.verdict == "violated" else outcome.verdict
    )
    return f"{text} ({outcome.seconds:.0f} s)"


def list_commits(attempts: list[Attempt], form: str) -> str:
    commits = {f"`{attempt[form].commit}`" for attempt in attempts if form in attempt}
    return ", ".join(sorted(commits))


def table(bugs: list[Bug], results: dict[str, Result]) -> str:
    rows = [
        "| Report | Year | In | Symptom | First attempt | Now | Buggy form | Fixed form |",
        "|---|---|---|---|---|---|---|---|",
    ]
    caught_first = 0
    caught_now = 0
    unfinished = 0
    for bug in bugs:
        result = results.get(bug.id, {})
        attempt = current(bug, result, bug.first_search)
        first = status(bug, result.get(FIRST, {}))
        now = status(bug, attempt)
        caught_first += first == "caught"
        caught_now += now == "caught"
        unfinished += first in ("not run", "incomplete")
        cells = [f"[{bug.id}](#{bug.id})", str(bug.year), bug.software, bug.kind, first, now]
        cells += [describe(attempt.get(form)) for form in FORMS]
        rows.append(f"| {' | '.join(cells)} |")
    total = f"Caught: **{caught_first} of {len(bugs)}** at the first attempt, and {caught_now} now."
    if unfinished:
        total += f" {unfinished} have no complete result yet."
    for form in FORMS:
        attempts = [current(bug, results.get(bug.id, {}), bug.first_search) for bug in bugs]
        if commits := list_commits(attempts, form):
            total += f"\nThe {form} forms were last run at {commits}."
    return "\n".join([total, "", *rows])


def long_searches(bugs: list[Bug], results: dict[str, Result]) -> str:
    all_names = {name for result in results.values() for name in result}
    names = [*sorted(all_names - {FIRST, CURRENT, TRIGGER}), CURRENT]
    titles = ["default budget" if name == CURRENT else name for name in names]
    caught = dict.fromkeys(names, 0)
    reachable = []
    rows = [f"| {' | '.join(['Report', *titles])} |", "|---" * (len(names) + 1) + "|"]
    for bug in bugs:
        result = results.get(bug.id, {})
        if status(bug, current(bug, result, TRIGGER)) != "caught":
            continue
        reachable.append(bug)
        cells = [f"[{bug.id}](#{bug.id})"]
        if "--faults" in bug.command_for("buggy").split():
            cells[0] += ", with `--faults`"
        for name in names:
            attempt = current(bug, result, name)
            text = status(bug, attempt)
            if text == "caught":
                caught[name] += 1
                text += f" ({attempt['buggy'].seconds:.0f} s)"
            cells.append(text)
        rows.append(f"| {' | '.join(cells)} |")
    totals = [f"**{count} of {len(reachable)}**" for count in caught.values()]
    rows.append(f"| {' | '.join(['Caught', *totals])} |")
    rows.append("")
    for name, title in zip(names, titles, strict=True):
        attempts = [current(bug, results[bug.id], name) for bug in reachable]
        rows.append(f"- The column *{title}* was run at {list_commits(attempts, 'buggy')}.")
    return "\n".join(rows)


def details(bug: Bug) -> list[str]:
    packages = ", ".join(f"`{name.format(version=bug.affected)}`" for name in bug.packages)
    releases = bug.releases or f"{packages}, and version {bug.fixed} with the fix"
    return [
        f"### {bug.id}",
        f"{bug.cause} ([source]({bug.link}))",
        f"Tested: {releases}. {bug.note}".rstrip(),
        f"```text\nsim test {bug.command_for('buggy')}\n```",
    ]


def render(bugs: list[Bug], results: dict[str, Result]) -> str:
    blocks = [INTRODUCTION.rstrip()]
    for group, description in GROUPS.items():
        members = [bug for bug in bugs if bug.group == group]
        blocks += [f"## The {group} set", description, table(members, results)]
    blocks += ["## Reachable bugs", LONG_SEARCHES.rstrip(), long_searches(bugs, results)]
    blocks.append("## Causes and command lines")
    for bug in bugs:
        blocks += details(bug)
    return "\n\n".join(blocks) + "\n"
