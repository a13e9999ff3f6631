"""Searches for the bugs in examples/reported-bugs/, and writes reports/reported-bugs.md.

Uses the binary that SEEDLOG_SIM names, or else target/release/sim. A missed bug does not change
the exit code.
"""

import argparse
import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor, as_completed
from pathlib import Path

from render import describe, render
from results import ROOT, Attempt, Bug, ReportError, attempt_of, read_bugs, read_results, store
from runner import SEARCHES, Checkout

REPORT = ROOT / "reports" / "reported-bugs.md"
RESULTS = REPORT.with_suffix(".json")


def find_sim() -> Path:
    target = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
    sim = Path(os.environ.get("SEEDLOG_SIM") or target / "release" / "sim").absolute()
    if not sim.is_file():
        raise ReportError(f"{sim} is missing: run cargo build --release, or set SEEDLOG_SIM")
    return sim


def search_all(bugs: list[Bug], name: str, jobs: int) -> bool:
    """Returns whether every bug has a result. An error in one search does not stop the others."""
    sim = find_sim()
    search = SEARCHES[name]
    head = subprocess.check_output(["git", "rev-parse", "--short", "HEAD"], cwd=ROOT, text=True)

    def attempt(bug: Bug) -> Attempt:
        checkout = Checkout(sim, bug)
        print(f"{bug.id}: searching in {checkout.logs}", flush=True)
        return checkout.attempt(search, search.commit or head.strip())

    is_complete = True
    pool = ThreadPoolExecutor(jobs)
    try:
        started = {pool.submit(attempt, bug): bug for bug in bugs}
        # Only this thread stores results, so that Ctrl-C does not store an interrupted search.
        for future in as_completed(started):
            bug = started[future]
            try:
                result = future.result()
            except ReportError as error:
                print(f"{bug.id}: {error}", file=sys.stderr)
                is_complete = False
                continue
            store(RESULTS, bug, name, result)
            reason = "" if result.entries else f": {result.summary}"
            print(f"{bug.id}: {describe(result)}{reason}", flush=True)
    finally:
        pool.shutdown(cancel_futures=True)
    return is_complete


def parse_arguments(bugs: list[Bug]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="scripts/bug-report", description=__doc__)
    add = parser.add_argument
    selection = "an ID, a type of software, `new` or `benchmark` (default: all)"
    add("names", nargs="*", metavar="NAME", help=selection)
    add("--search", choices=SEARCHES, default="default", help="the column of the report to run")
    add("--missing", action="store_true", help="leave out the bugs with a result in that column")
    add("--jobs", metavar="N", type=int, default=1, help="the number of searches at a time")
    only = parser.add_mutually_exclusive_group().add_argument
    only("--try", dest="tries", action="store_true", help="only run the releases without faults")
    only("--render", action="store_true", help="only write the report from the stored results")
    only("--check", action="store_true", help="only check that the report is up to date")
    arguments = parser.parse_intermixed_args()
    names = {name for bug in bugs for name in bug.names}
    if unknown := set(arguments.names) - names:
        parser.error(f"unknown name {min(unknown)}; choose from: {' '.join(sorted(names))}")
    if arguments.jobs < 1:
        parser.error("--jobs must be at least 1")
    if (commit := SEARCHES[arguments.search].commit) and "SEEDLOG_SIM" not in os.environ:
        parser.error(f"set SEEDLOG_SIM to a build of {commit}")
    return arguments


def main() -> int:
    bugs = read_bugs()
    arguments = parse_arguments(bugs)
    names = set(arguments.names)
    chosen = [bug for bug in bugs if not names or names & bug.names]
    if arguments.missing:
        results = read_results(RESULTS)
        chosen = [bug for bug in chosen if not attempt_of(results, bug, arguments.search)]
    if arguments.tries:
        for bug in chosen:
            checkout = Checkout(find_sim(), bug)
            print(f"{bug.id}, in {checkout.logs}\n{checkout.try_releases()}", flush=True)
        return 0
    is_complete = True
    if not arguments.render and not arguments.check:
        is_complete = search_all(chosen, arguments.search, arguments.jobs)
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
