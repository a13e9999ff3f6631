"""Follows the advice of sim check for real client libraries, and tests the result with sim test."""

import argparse
import json
import os
import shutil
import subprocess
import sys
import tempfile
import tomllib
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
SIM = os.environ["SEEDLOG_SIM"]
CLAIMS = ["lost=0", "lost=0,duplicated=0"]
# The first shows the original loss. The others show the known issues of KafkaJS and librdkafka.
FAULTS = {
    "broker-crash": 'when = "before"\npartition = 0\nafter-inputs = 31',
    "lose-response": 'when = "after"\nafter-inputs = 20',
    "overtake": 'when = "before"\nafter-inputs = 1',
}
MAX_ROUNDS = 4


class AdviceError(Exception):
    pass


@dataclass
class Library:
    name: str
    source: str
    build: list[str]
    command: list[str]
    process: str
    # For each line of advice, the text to find and its replacement.
    edits: dict[str, list[str]]
    can_prevent_duplicates: bool = True
    # After these faults, the library reports a failed send, and the program repeats its inputs.
    failing_sends: list[str] = field(default_factory=list)


def sim(directory: Path, *arguments: str) -> dict[str, Any]:
    command = [SIM, *arguments, "--json"]
    result = subprocess.run(command, cwd=directory, capture_output=True, text=True, check=False)
    if not result.stdout:
        raise AdviceError(result.stderr)
    report: dict[str, Any] = json.loads(result.stdout)
    return report


def advice(report: dict[str, Any]) -> list[str]:
    places = [place for finding in report["findings"] for place in finding["places"]]
    return list(dict.fromkeys(change["text"] for place in places for change in place["changes"]))


def follow_advice(library: Library, directory: Path, claim: str) -> None:
    """Applies every fix that sim check prints, also for warnings, until it prints no new one."""
    source = directory / library.source
    applied: list[str] = []
    for _ in range(MAX_ROUNDS):
        report = sim(directory, "check", ".", "--claim", claim)
        new = [text for text in advice(report) if text not in applied]
        if not new:
            break
        for text in new:
            if text not in library.edits:
                raise AdviceError(f"libraries.toml has no edit for the advice {text!r}")
            old, replacement = library.edits[text]
            if old not in source.read_text():
                raise AdviceError(f"{library.source} lacks {old!r}")
            source.write_text(source.read_text().replace(old, replacement, 1))
            print(f"  followed: {text}")
        applied += new
    if not applied or report["verdict"] != "held":
        raise AdviceError(f"after the advice {applied}, sim check is {report['verdict']}")


def expect(library: Library, directory: Path, claim: str, fault: str, verdict: str) -> None:
    (directory.parent / "replay.toml").write_text(
        f'[test]\ninput = "orders"\noutput = "invoices"\ncount = 60\n'
        f"command = {json.dumps(library.command)}\ndirectory = {json.dumps(str(directory))}\n"
        f"claim = {json.dumps(claim.split(','))}\n"
        f'[[test.fault]]\naction = "{fault}"\nprocess = "{library.process}"\n'
        f'request = "Produce"\ntopic = "invoices"\n{FAULTS[fault]}\n'
    )
    report = sim(directory.parent, "test", "--replay", "replay.toml", "--reruns", "2")
    print(f"  {fault}, {claim}: {report['verdict']}", flush=True)
    if report["verdict"] != verdict:
        raise AdviceError(f"expected {verdict}:\n{report['text']}")


def build(library: Library, directory: Path) -> None:
    for command in library.build:
        subprocess.run(command, shell=True, cwd=directory, check=True)


def test(library: Library, scratch: Path) -> None:
    directory = scratch / library.name
    shutil.copytree(HERE / library.name, directory)
    print(f"{library.name}, unchanged")
    build(library, directory)
    expect(library, directory, CLAIMS[0], "broker-crash", "violated")
    for claim in CLAIMS if library.can_prevent_duplicates else CLAIMS[:1]:
        print(f"{library.name}, --claim {claim}")
        shutil.copy(HERE / library.name / library.source, directory)
        follow_advice(library, directory, claim)
        build(library, directory)
        for fault in FAULTS:
            tested = CLAIMS[0] if fault in library.failing_sends else claim
            expect(library, directory, tested, fault, "held")


def main() -> int:
    tables = tomllib.loads((HERE / "libraries.toml").read_text())
    parser = argparse.ArgumentParser(prog="scripts/test-advice", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="LIBRARY", help=", ".join(tables))
    names = parser.parse_args().names or list(tables)
    if unknown := set(names) - set(tables):
        parser.error(f"unknown library {min(unknown)}; choose from: {', '.join(tables)}")
    status = 0
    for name in names:
        with tempfile.TemporaryDirectory() as scratch:
            try:
                test(Library(name, **tables[name]), Path(scratch))
            except (AdviceError, subprocess.CalledProcessError) as error:
                print(f"{name} failed: {error}", flush=True)
                status = 1
    return status


if __name__ == "__main__":
    sys.exit(main())
