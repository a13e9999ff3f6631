"""Tests the report script without running a program."""

from dataclasses import replace
from itertools import product
from pathlib import Path

from bug_report import REPORT, RESULTS, plan
from bugs import FORMS, Attempt, Outcome, Result, read_bugs, read_results, status, store
from render import render

BUG = read_bugs()[0]


def attempt(**verdicts: str) -> Attempt:
    return {
        form: Outcome(BUG.command_for(form), "0000000", verdict, None, None, "", 1)
        for form, verdict in verdicts.items()
    }


def test_a_bug_is_caught_only_if_it_fails_and_its_fix_holds() -> None:
    for buggy, fixed in product(["held", "violated", "undecided"], repeat=2):
        is_caught = status(attempt(buggy=buggy, fixed=fixed)) == "caught"
        assert is_caught == (buggy == "violated" and fixed == "held")
    assert status(attempt(buggy="violated")) == "incomplete"


def test_the_first_attempt_is_kept(tmp_path: Path) -> None:
    path = tmp_path / "results.json"
    path.write_text("{}")
    for verdict in ("held", "undecided", "violated"):
        store(path, BUG, "buggy", attempt(buggy=verdict)["buggy"])
    assert read_results(path) == {BUG.id: Result(attempt(buggy="held"), attempt(buggy="violated"))}


def test_another_command_line_invalidates_only_the_current_result() -> None:
    caught = attempt(buggy="violated", fixed="held")
    results = {BUG.id: Result(caught, caught)}
    assert "| caught | caught |" in render([BUG], results)
    assert "| caught | not run |" in render([replace(BUG, command="other")], results)


def test_another_bug_does_not_count() -> None:
    caught = attempt(buggy="violated", fixed="held")
    text = render([replace(BUG, other_bug_at=["0000000"])], {BUG.id: Result(caught, caught)})
    assert "**0 of 1**" in text


def test_identical_command_lines_run_once() -> None:
    other = replace(BUG, id="other", buggy="other")
    assert [run.bugs for run in plan([BUG, other], FORMS)] == [[BUG], [other], [BUG, other]]


def test_a_fixed_release_replays_the_failure_of_the_affected_one() -> None:
    command = "--input orders -- {release}/service"
    bug = replace(BUG, id="a", command=command, packages=["a@{version}"], affected="1", fixed="2")
    assert bug.command_for("buggy") == "--input orders -- ../releases/a-1/service"
    assert bug.command_for("fixed") == "--replay ../replays/a.toml -- ../releases/a-2/service"


def test_the_report_is_up_to_date() -> None:
    assert REPORT.read_text() == render(read_bugs(), read_results(RESULTS))
