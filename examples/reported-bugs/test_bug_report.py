"""Tests the report script without running a program."""

from dataclasses import replace
from itertools import product
from pathlib import Path

from bug_report import REPORT, RESULTS, plan_default
from bugs import (
    CURRENT,
    FIRST,
    FORMS,
    TRIGGER,
    Attempt,
    Outcome,
    read_bugs,
    read_results,
    status,
    store,
)
from render import render

BUG = read_bugs()[0]


def attempt(**verdicts: str) -> Attempt:
    return {
        form: Outcome(BUG.command_for(form), "0000000", verdict, None, None, "", 1)
        for form, verdict in verdicts.items()
    }


def test_a_bug_is_caught_only_if_it_fails_and_its_fix_holds() -> None:
    for buggy, fixed in product(["held", "violated", "undecided"], repeat=2):
        is_caught = status(BUG, attempt(buggy=buggy, fixed=fixed)) == "caught"
        assert is_caught == (buggy == "violated" and fixed == "held")
    assert status(BUG, attempt(buggy="violated")) == "incomplete"


def test_the_first_attempt_is_kept(tmp_path: Path) -> None:
    path = tmp_path / "results.json"
    path.write_text("{}")
    for verdict in ("held", "undecided", "violated"):
        store(path, BUG, CURRENT, attempt(buggy=verdict))
    expected = {FIRST: attempt(buggy="held"), CURRENT: attempt(buggy="violated")}
    assert read_results(path) == {BUG.id: expected}


def test_a_search_of_a_release_replaces_both_forms_and_only_a_default_one_is_the_first(
    tmp_path: Path,
) -> None:
    path = tmp_path / "results.json"
    path.write_text("{}")
    bug = replace(BUG, packages=["a"])
    caught = attempt(buggy="violated", fixed="held")
    missed = attempt(buggy="held")
    store(path, bug, "seed 1", caught)
    for result in (missed, caught, missed):
        store(path, bug, CURRENT, result)
    assert read_results(path) == {BUG.id: {"seed 1": caught, FIRST: missed, CURRENT: missed}}


def test_the_first_attempt_of_a_held_out_bug_is_the_long_search(tmp_path: Path) -> None:
    path = tmp_path / "results.json"
    path.write_text("{}")
    bug = replace(BUG, group="held-out", packages=["a"])
    store(path, bug, CURRENT, attempt(buggy="undecided"))
    store(path, bug, "seed 1", attempt(buggy="held"))
    assert "| missed | missed |" in render([bug], read_results(path))


def test_only_a_reachable_bug_counts_for_a_long_search() -> None:
    caught = attempt(buggy="violated", fixed="held")
    for trigger, total in ((caught, "**1 of 1**"), (attempt(buggy="held"), "**0 of 0**")):
        text = render([BUG], {BUG.id: {TRIGGER: trigger, "seed 1": caught}})
        assert f"| Caught | {total} |" in text


def test_another_command_line_invalidates_only_the_current_result() -> None:
    caught = attempt(buggy="violated", fixed="held")
    results = {BUG.id: {FIRST: caught, CURRENT: caught}}
    assert "| caught | caught |" in render([BUG], results)
    assert "| caught | not run |" in render([replace(BUG, command="other")], results)


def test_another_bug_does_not_count() -> None:
    caught = attempt(buggy="violated", fixed="held")
    text = render(
        [replace(BUG, other_bug_at=["0000000"])], {BUG.id: {FIRST: caught, CURRENT: caught}}
    )
    assert "**0 of 1**" in text


def test_a_release_must_fail_with_the_reported_kind_and_cause() -> None:
    bug = replace(BUG, packages=["a"], kind="stuck", fails_with="stop-at-gap")
    result = attempt(buggy="violated", fixed="held")
    for kind, cause in product(["stuck", "lost"], ["stop-at-gap", "hang"]):
        result["buggy"] = replace(result["buggy"], kind=kind, cause=cause)
        is_reported = kind == "stuck" and cause == "stop-at-gap"
        assert status(bug, result) == ("caught" if is_reported else "another bug")


def test_identical_command_lines_run_once() -> None:
    other = replace(BUG, id="other", buggy="other")
    assert [run.bugs for run in plan_default([BUG, other], FORMS)] == [[BUG], [other], [BUG, other]]


def test_only_the_affected_release_is_searched() -> None:
    command = "--input orders -- {release}/service"
    bug = replace(BUG, id="a", command=command, packages=["a@{version}"], affected="1", fixed="2")
    assert bug.command_for("fixed") == "--input orders -- ../releases/a-2/service"
    assert len(plan_default([bug], FORMS)) == 1
    assert plan_default([bug], ["fixed"]) == []


def test_the_report_is_up_to_date() -> None:
    assert REPORT.read_text() == render(read_bugs(), read_results(RESULTS))
