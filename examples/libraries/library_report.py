"""Tests the programs in examples/libraries/, and writes reports/libraries.md.

Uses the binary that SEEDLOG_SIM names, or else target/release/sim. The logs of each run are in
target/library-report/. Findings do not change the exit code.
"""

import argparse
import os
import subprocess
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from render import render
from rows import KINDS, ROOT, ReportError, Row, read_result, read_rows
from stages import Stages

REPORT = ROOT / "reports" / "libraries.md"


def parse_arguments(ids: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="scripts/library-report", description=__doc__)
    add = parser.add_argument
    add("ids", nargs="*", metavar="ID", help="the rows to test (default: all)")
    add("--budget", metavar="TIME", help="a hard limit for each search, such as 60s")
    add(
        "--stage",
        choices=["search", "change", "kafka", "classes", "classes-on-kafka", "render"],
        help="run only this stage, and do not build the programs",
    )
    add("--kafka", metavar="HOST:PORT", help="the cluster on which findings are confirmed")
    add(
        "--jobs",
        metavar="N",
        type=int,
        default=1,
        help="rows at a time, except in search and change",
    )
    add("--claim", action="append", choices=KINDS, help="a further claim for the stage classes")
    add("--check", action="store_true", help="only check that the report is up to date")
    arguments = parser.parse_intermixed_args()
    if unknown := set(arguments.ids) - set(ids):
        parser.error(f"unknown row {min(unknown)}; choose from: {' '.join(ids)}")
    if arguments.stage in ("kafka", "classes-on-kafka") and not arguments.kafka:
        parser.error(f"the stage {arguments.stage} needs --kafka HOST:PORT")
    if arguments.check and arguments.stage not in (None, "render"):
        parser.error("--check applies only to the stage render")
    if arguments.jobs < 1:
        parser.error("--jobs must be at least 1")
    return arguments


def run_stage(stage: Callable[[Row], None], rows: list[Row], jobs: int) -> bool:
    """Returns whether the stage ran for every row. An error in one does not stop the others."""

    def attempt(row: Row) -> bool:
        try:
            stage(row)
        except ReportError as error:
            print(f"{row.id}: {error}", file=sys.stderr)
            return False
        return True

    with ThreadPoolExecutor(jobs) as pool:
        return sum(pool.map(attempt, rows)) == len(rows)


def run_tests(arguments: argparse.Namespace, rows: list[Row]) -> bool:
    target = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
    sim = Path(os.environ.get("SEEDLOG_SIM") or target / "release" / "sim").absolute()
    if not sim.is_file():
        raise ReportError(f"{sim} is missing: run cargo build --release, or set SEEDLOG_SIM")
    if arguments.stage is None:
        if not arguments.kafka:
            print("without --kafka, the findings will be unconfirmed", file=sys.stderr)
        for directory in sorted({row.directory for row in rows}):
            if subprocess.call(["./prepare"], cwd=directory):
                raise ReportError(f"{directory}/prepare failed")
    stages = Stages(sim, arguments.budget, arguments.kafka or "", arguments.claim or [])
    is_complete = True
    if arguments.stage in (None, "search"):
        is_complete &= run_stage(stages.search, rows, 1)
    if arguments.stage in (None, "change"):
        is_complete &= run_stage(stages.change, rows, 1)
    if arguments.stage in (None, "kafka") and arguments.kafka:
        is_complete &= run_stage(stages.kafka, rows, arguments.jobs)
    if arguments.stage in (None, "classes"):
        is_complete &= run_stage(stages.classes, rows, arguments.jobs)
    if arguments.stage in (None, "classes-on-kafka") and arguments.kafka:
        is_complete &= run_stage(stages.classes_on_kafka, rows, arguments.jobs)
    return is_complete


def main() -> int:
    rows = {row.id: row for row in read_rows()}
    arguments = parse_arguments(list(rows))
    is_complete = True
    if arguments.stage != "render" and not arguments.check:
        chosen = [rows[name] for name in dict.fromkeys(arguments.ids or rows)]
        is_complete = run_tests(arguments, chosen)
    if arguments.stage in (None, "render"):
        text = render([(row, read_result(row)) for row in rows.values()])
        if not arguments.check:
            REPORT.write_text(text)
        elif not REPORT.exists() or REPORT.read_text() != text:
            raise ReportError("the report is out of date: run with --stage render")
    return 0 if is_complete else 1


if __name__ == "__main__":
    try:
        sys.exit(main())
    except ReportError as failure:
        sys.exit(f"library-report: {failure}")
    except KeyboardInterrupt:
        sys.exit(130)
