"""Tests the programs in examples/reported-bugs/, and writes reports/reported-bugs.md.

Uses the binary that SEEDLOG_SIM names, or else target/release/sim. The logs of each run are in
target/bug-report/. A missed bug does not change the exit code.
"""

import argparse
import json
import os
import shlex
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor, as_completed
from dataclasses import dataclass, field
from pathlib import Path

from bugs import DIRECTORY, FORMS, ROOT, Bug, Outcome, ReportError, read_bugs, read_results, store
from render import describe, render

REPORT = ROOT / "reports" / "reported-bugs.md"
RESULTS = REPORT.with_suffix(".json")
WORK = ROOT / "target" / "bug-report"
SEARCH_PATH = os.pathsep.join([str(WORK / "venv" / "bin"), *os.get_exec_path()])
VERDICT_EXIT_CODES = (0, 1, 3)


@dataclass
class Run:
    """One command line, and the bugs that share it."""

    command: str
    form: str
    bugs: list[Bug] = field(default_factory=list)

    @property
    def name(self) -> str:
        return f"{self.bugs[0].id}-{self.form}"


def plan(bugs: list[Bug], forms: Sequence[str]) -> list[Run]:
    runs: dict[str, Run] = {}
    for form in forms:
        for bug in bugs:
            command = bug.command_for(form)
            runs.setdefault(command, Run(command, form)).bugs.append(bug)
    return list(runs.values())


def install(bug: Bug, form: str, directory: Path) -> None:
    packages = [package.replace("{version}", bug.version(form)) for package in bug.packages]
    command = [f"{DIRECTORY}/install", bug.release(form), f"released/{bug.program}", *packages]
    if subprocess.call(command, cwd=directory, env=os.environ | {"PATH": SEARCH_PATH}):
        raise ReportError(f"cannot install {' '.join(packages)}")


def execute(run: Run, sim: Path, commit: str) -> Outcome | None:
    """Runs in a copy of the programs, so that its replay files keep working.

    Returns None for a fixed release if the affected one has left no failure to replay.
    """
    bug = run.bugs[0]
    if not shutil.which(bug.needs, path=SEARCH_PATH):
        raise ReportError(f"{bug.needs} is missing: install it, or add it to PATH")
    logs = Path(tempfile.mkdtemp(prefix=f"{run.name}-{time.strftime('%m%d-%H%M')}-", dir=WORK))
    replay = logs / bug.replay
    if bug.is_replay(run.form) and not replay.exists():
        logs.rmdir()
        return None
    shutil.copytree(DIRECTORY / "programs", logs, dirs_exist_ok=True)
    if bug.packages:
        install(bug, run.form, logs)
    with (logs / "stderr.log").open("w") as stderr:
        process = subprocess.run(
            [sim, "test", "--json", *shlex.split(run.command)],
            cwd=logs,
            env=os.environ | {"PATH": SEARCH_PATH},
            stdout=subprocess.PIPE,
            stderr=stderr,
            check=False,
        )
    if process.returncode not in VERDICT_EXIT_CODES or not process.stdout:
        raise ReportError(f"sim test exited with {process.returncode}: see {logs}/stderr.log")
    (logs / "result.json").write_bytes(process.stdout)
    result = json.loads(process.stdout)
    (logs / "result.txt").write_text(result["text"])
    if bug.packages and run.form == "buggy":
        replay.parent.mkdir(exist_ok=True)
        replay.unlink(missing_ok=True)
        if result.get("replay"):
            shutil.copy(logs / result["replay"], replay)
    return Outcome(
        command=run.command,
        commit=commit,
        verdict=result["verdict"],
        kind=result.get("kind"),
        cause=result.get("cause"),
        summary=result["summary"].replace(f"{ROOT}/", ""),
        seconds=result["seconds"],
    )


def run_all(runs: list[Run], jobs: int) -> bool:
    """Returns whether every run has a verdict. An error in one does not stop the others."""
    target = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
    sim = Path(os.environ.get("SEEDLOG_SIM") or target / "release" / "sim").absolute()
    if not sim.is_file():
        raise ReportError(f"{sim} is missing: run cargo build --release, or set SEEDLOG_SIM")
    if subprocess.call([DIRECTORY / "prepare"]):
        raise ReportError(f"{DIRECTORY}/prepare failed")
    commit = subprocess.check_output(["git", "rev-parse", "--short", "HEAD"], cwd=ROOT, text=True)
    is_complete = True
    pool = ThreadPoolExecutor(jobs)
    try:
        started = {pool.submit(execute, run, sim, commit.strip()): run for run in runs}
        # Only this thread stores outcomes, so that Ctrl-C does not store an interrupted run.
        for future in as_completed(started):
            run = started[future]
            try:
                outcome = future.result()
            except ReportError as error:
                print(f"{run.name}: {error}", file=sys.stderr)
                is_complete = False
                continue
            if outcome is None:
                continue
            for bug in run.bugs:
                store(RESULTS, bug, run.form, outcome)
            print(f"{run.name}: {describe(outcome)}: {outcome.summary}", flush=True)
    finally:
        pool.shutdown(cancel_futures=True)
    return is_complete


def parse_arguments(bugs: list[Bug]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="scripts/bug-report", description=__doc__)
    add = parser.add_argument
    add("names", nargs="*", metavar="NAME", help="an ID or a set (default: all)")
    add("--form", choices=FORMS, help="run only this form")
    add("--jobs", metavar="N", type=int, default=1, help="the number of tests at a time")
    add("--render", action="store_true", help="only write the report from the stored results")
    add("--check", action="store_true", help="only check that the report is up to date")
    arguments = parser.parse_intermixed_args()
    names = {bug.id for bug in bugs} | {bug.group for bug in bugs}
    if unknown := set(arguments.names) - names:
        parser.error(f"unknown name {min(unknown)}; choose from: {' '.join(sorted(names))}")
    if arguments.jobs < 1:
        parser.error("--jobs must be at least 1")
    return arguments


def main() -> int:
    bugs = read_bugs()
    arguments = parse_arguments(bugs)
    is_complete = True
    if not arguments.render and not arguments.check:
        names = set(arguments.names)
        chosen = [bug for bug in bugs if not names or names & {bug.id, bug.group}]
        forms = [arguments.form] if arguments.form else FORMS
        runs = plan(chosen, forms)
        # A fixed release replays the failure of the affected one, so it must wait for that.
        for form in forms:
            is_complete &= run_all([run for run in runs if run.form == form], arguments.jobs)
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
