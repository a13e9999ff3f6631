"""Tests the report script with a program that stands in for `sim`."""

import json
import sys
from dataclasses import replace
from pathlib import Path

import pytest

import runner
from bug_report import REPORT, RESULTS
from render import render
from results import Attempt, Bug, Entry, ReportError, read_bugs, read_results, store
from runner import SEARCHES, Checkout

BUG = Bug(read_bugs()[0].id, "", 2026, "service", "lost", "", affected="1.0", fixed="1.1")

# On the fixed release, the replay `removed.toml` holds, and `reaches-stuck.toml` fails only for the
# cause of the kind `stuck`. Every other replay fails.
SIM = """
import json, os, sys
release = os.path.basename(os.readlink("release"))
if "--replay" in sys.argv:
    assert release.endswith(FIXED)
    cause = {"removed.toml": None, "reaches-stuck.toml": "of-stuck"}.get(sys.argv[-1], "of-lost")
    holds = cause is None or cause in sys.argv
    print(json.dumps({"verdict": "held" if holds else "violated", "cause": cause, "text": ""}))
    sys.exit()
assert release.endswith(AFFECTED)
found = [
    {"kind": kind, "cause": "of-" + kind, "replay": replay, "reproduced": 1}
    | {"found_after_ms": 2000, "faults": []}
    for kind, replay in FINDINGS
]
result = {"verdict": "violated" if found else "held", "summary": "", "seconds": 3, "text": ""}
print(json.dumps(result | (found[0] if found else {}) | {"further": found[1:]}))
"""


@pytest.mark.parametrize(
    ("findings", "status"),
    [
        ([], "missed"),
        ([("lost", "removed.toml")], "caught"),
        ([("lost", "remains.toml")], "other bugs"),
        ([("stuck", "removed.toml")], "other bugs"),
        ([("lost", "reaches-stuck.toml")], "other bugs"),
        ([("lost", "reaches-stuck.toml"), ("stuck", "remains.toml")], "caught"),
        ([("lost", "remains.toml"), ("stuck", "remains.toml"), ("lost", "removed.toml")], "caught"),
    ],
)
def test_a_bug_is_caught_if_an_entry_has_its_symptom_and_the_fix_removes_that_entry(
    findings: list[tuple[str, str]], status: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(runner, "WORK", tmp_path)
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    for version in (BUG.affected, BUG.fixed):
        (tmp_path / "releases" / f"{BUG.id}-{version}").mkdir(parents=True)
    sim = tmp_path / "sim"
    constants = json.dumps([BUG.affected, BUG.fixed, findings])
    sim.write_text(f"#!{sys.executable}\nAFFECTED, FIXED, FINDINGS = {constants}\n{SIM}")
    sim.chmod(0o755)
    assert Checkout(sim, BUG).attempt(SEARCHES["default"], "0000000").status == status


def test_a_missing_build_names_its_place(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(runner, "WORK", tmp_path)
    with pytest.raises(ReportError, match=f"releases/{BUG.id}-{BUG.affected}"):
        runner.install(BUG, BUG.affected)


def test_a_cause_or_a_request_tells_the_bug_from_another_of_its_release() -> None:
    bug = replace(BUG, fails_with="hang", fails_at="Produce")
    assert bug.can_be("lost", "hang", ["", "Produce"])
    assert not bug.can_be("lost", "stop-at-gap", ["Produce"])
    assert not bug.can_be("lost", "hang", ["Fetch"])


def test_a_search_replaces_only_its_own_result(tmp_path: Path) -> None:
    path = tmp_path / "results.json"
    path.write_text("{}")
    missed = Attempt("0000000", "held", "", 1, [])
    caught = Attempt("0000000", "violated", "", 1, [Entry("lost", "hang", 1, "held")])
    for search, attempt in (("long", missed), ("default", missed), ("long", caught)):
        store(path, BUG, search, attempt)
    assert read_results(path) == {BUG.id: {"default": missed, "long": caught}}
    text = render([BUG], read_results(path))
    assert "| Default budget | **0 of 1** |" in text
    assert "| Ten minutes | **1 of 1** |" in text
    not_run = replace(BUG, id="other")
    assert "| **1 of 1** | 1 of 1 | 1 |" in render([BUG, not_run], read_results(path))


@pytest.mark.parametrize(
    ("seconds", "fixed", "is_reused"), [(599, "held", True), (599, None, False), (600, None, True)]
)
def test_a_default_search_that_catches_or_takes_ten_minutes_counts_as_a_long_one(
    seconds: int, fixed: str | None, is_reused: bool
) -> None:
    attempt = Attempt("0000000", "violated", "", seconds, [Entry("lost", "hang", 1, fixed)])
    text = render([BUG], {BUG.id: {"default": attempt}})
    assert ("| Ten minutes |" in text) == is_reused
    assert "| Ten minutes with" not in text


def test_a_later_search_does_not_replace_the_first_attempt_at_a_new_bug(tmp_path: Path) -> None:
    path = tmp_path / "results.json"
    path.write_text("{}")
    bug = replace(BUG, is_new=True)
    store(path, bug, "default", Attempt("0000000", "held", "", 1, []))
    caught = Attempt("0000000", "violated", "", 1, [Entry("lost", "hang", 1, "held")])
    store(path, bug, "default", caught)
    text = render([bug], read_results(path))
    assert "| First attempt | **0 of 1** |" in text
    assert "| Default budget | **1 of 1** |" in text


def test_the_report_is_up_to_date() -> None:
    assert REPORT.read_text() == render(read_bugs(), read_results(RESULTS))
