"""Tests the programs in examples/reported-bugs/, and writes reports/reported-bugs.md.

Uses the binary that SEEDLOG_SIM names, or else target/release/sim. The logs of each run are in
target/bug-report/. A missed bug does not change the exit code.
"""

import argparse
import os
import subprocess
import sys
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor, as_completed
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from bugs import (
    CURRENT,
    DIRECTORY,
    FORMS,
    ROOT,
    TRIGGER,
    Attempt,
    Bug,
    ReportError,
    read_bugs,
    read_results,
    store,
)
from render import describe, render
from runner import Runner

REPORT = ROOT / "reports" / "reported-bugs.md"
RESULTS = REPORT.with_suffix(".json")
# One job uses one core, so this is ten minutes of CPU time on an idle machine.
LONG_SEARCH = ("--jobs", "1", "--budget", "10m")


@dataclass(frozen=True)
class Run:
    """One attempt, and the bugs that share it."""

    name: str
    bugs: list[Bug]
    execute: Callable[[Runner], Attempt]


def plan_default(bugs: list[Bug], forms: Sequence[str]) -> list[Run]:
    runs: dict[str, Run] = {}
    for form in forms:
        for bug in bugs:
            if not bug.packages:
                run = Run(CURRENT, [], partial(Runner.test_form, bug=bug, form=form))
            elif form == "buggy" and bug.first_search == CURRENT:
                run = Run(CURRENT, [], partial(Runner.search, bug=bug, options=()))
            else:
                continue
            runs.setdefault(bug.command_for(form), run).bugs.append(bug)
    return list(runs.values())


def plan(bugs: list[Bug], arguments: argparse.Namespace) -> list[Run]:
    releases = [bug for bug in bugs if bug.packages]
    if arguments.triggers:
        releases = [bug for bug in releases if bug.trigger.exists()]
        return [Run(TRIGGER, [bug], partial(Runner.test_trigger, bug=bug)) for bug in releases]
    if arguments.seed is not None:
        name = f"seed {arguments.seed}"
        if arguments.build:
            name = f"{arguments.build}, {name}"
        options = (*LONG_SEARCH, "--seed", str(arguments.seed))
        return [
            Run(name, [bug], partial(Runner.search, bug=bug, options=options)) for bug in releases
        ]
    return plan_default(bugs, [arguments.form] if arguments.form else FORMS)


def run_all(runs: list[Run], jobs: int, build: str | None) -> bool:
    """Returns whether every run has a verdict. An error in one does not stop the others."""
    target = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
    sim = Path(os.environ.get("SEEDLOG_SIM") or target / "release" / "sim").absolute()
    if not sim.is_file():
        raise ReportError(f"{sim} is missing: run cargo build --release, or set SEEDLOG_SIM")
    if subprocess.call([DIRECTORY / "prepare"]):
        raise ReportError(f"{DIRECTORY}/prepare failed")
    head = subprocess.check_output(["git", "rev-parse", "--short", "HEAD"], cwd=ROOT, text=True)
    runner = Runner(sim, build or head.strip())
    is_complete = True
    pool = ThreadPoolExecutor(jobs)
    try:
        started = {pool.submit(run.execute, runner): run for run in runs}
        # Only this thread stores outcomes, so that Ctrl-C does not store an interrupted run.
        for future in as_completed(started):
            run = started[future]
            label = run.bugs[0].id
            try:
                attempt = future.result()
            except ReportError as error:
                print(f"{label}: {error}", file=sys.stderr)
                is_complete = False
                continue
            for bug in run.bugs:
                store(RESULTS, bug, run.name, attempt)
            for form, outcome in attempt.items():
                print(f"{label}-{form}: {describe(outcome)}: {outcome.summary}", flush=True)
    finally:
        pool.shutdown(cancel_futures=True)
    return is_complete


def parse_arguments(bugs: list[Bug]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="scripts/bug-report", description=__doc__)
    add = parser.add_argument
    add("names", nargs="*", metavar="NAME", help="an ID or a set (default: all)")
    choose = parser.add_mutually_exclusive_group().add_argument
    choose("--form", choices=FORMS, help="search only this form; a fixed release is never searched")
    choose("--triggers", action="store_true", help="replay the triggers on the real releases")
    choose("--seed", metavar="N", type=int, help="search each real release for ten minutes")
    add("--build", metavar="COMMIT", help="with --seed: SEEDLOG_SIM is a build of this commit")
    add("--jobs", metavar="N", type=int, default=1, help="the number of tests at a time")
    add("--render", action="store_true", help="only write the report from the stored results")
    add("--check", action="store_true", help="only check that the report is up to date")
    arguments = parser.parse_intermixed_args()
    names = {bug.id for bug in bugs} | {bug.group for bug in bugs}
    if unknown := set(arguments.names) - names:
        parser.error(f"unknown name {min(unknown)}; choose from: {' '.join(sorted(names))}")
    if arguments.jobs < 1:
        parser.error("--jobs must be at least 1")
    if arguments.build and arguments.seed is None:
        parser.error("--build needs --seed")
    return arguments


def main() -> int:
    bugs = read_bugs()
    arguments = parse_arguments(bugs)
    is_complete = True
    if not arguments.render and not arguments.check:
        names = set(arguments.names)
        chosen = [bug for bug in bugs if not names or names & {bug.id, bug.group}]
        is_complete = run_all(plan(chosen, arguments), arguments.jobs, arguments.build)
    text = render(bugs, read_results(RESULTS))
    if not arguments.check:
        REPORT.write_text(text)
    elif not REPORT.exists() or REPORT.read_text() != text:
        raise ReportError(f"{REPORT} is out of date: run scripts/bug-report --render")
    return 0 if is_complete else 1


if __name__ == "__main__":
    try:
        sys.exit(main())
    except ReportError as failure:
        sys.exit(f"bug-report: {failure}")
    except KeyboardInterrupt:
        sys.exit(130)
