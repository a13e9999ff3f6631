"""Runs `sim test` on the forms of a bug."""

import json
import os
import shlex
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from bugs import DIRECTORY, FORMS, ROOT, Attempt, Bug, Outcome, ReportError, is_other_bug

WORK = ROOT / "target" / "bug-report"
SEARCH_PATH = os.pathsep.join([str(WORK / "venv" / "bin"), *os.get_exec_path()])
VERDICT_EXIT_CODES = (0, 1, 3)


@dataclass(frozen=True)
class Finding:
    outcome: Outcome
    replay: str


@dataclass(frozen=True)
class Report:
    outcome: Outcome
    findings: list[Finding]


@dataclass(frozen=True)
class Runner:
    sim: Path
    commit: str

    def test_form(self, bug: Bug, form: str) -> Attempt:
        """Searches one form of a re-creation."""
        return {form: self.test(bug, form, prepare(bug)).outcome}

    def test_trigger(self, bug: Bug) -> Attempt:
        """Replays the trigger of a bug on both releases."""
        directory = prepare(bug)
        shutil.copy(bug.trigger, directory / "trigger.toml")
        return {
            form: self.test(bug, form, directory, ["--replay", "trigger.toml"]).outcome
            for form in FORMS
        }

    def search(self, bug: Bug, options: Sequence[str]) -> Attempt:
        """Searches the affected release for a failure that the fixed release does not have.

        Only a search that has stopped at another bug is repeated without `--fail-fast`.
        """
        attempt: Attempt = {}
        try:
            for attempt in self.attempts(bug, options):
                if "fixed" in attempt and attempt["fixed"].verdict == "held":
                    break
        except ReportError as error:
            if not attempt:
                raise
            # The verdict of a first attempt must not be lost.
            print(f"{bug.id}: {error}", file=sys.stderr)
        return attempt

    def attempts(self, bug: Bug, options: Sequence[str]) -> Iterator[Attempt]:
        """Yields the result so far after each run of `sim test`."""
        directory = prepare(bug)
        report = self.test(bug, "buggy", directory, [*options, "--fail-fast"])
        yield {"buggy": report.outcome}
        yield from self.replay_findings(bug, directory, report)
        if report.outcome.verdict == "violated":
            report = self.test(bug, "buggy", directory, options)
            yield from self.replay_findings(bug, directory, report)

    def replay_findings(self, bug: Bug, directory: Path, report: Report) -> Iterator[Attempt]:
        for finding in report.findings:
            if not is_other_bug(bug, finding.outcome):
                fixed = self.test(bug, "fixed", directory, ["--replay", finding.replay])
                yield {"buggy": finding.outcome, "fixed": fixed.outcome}

    def test(self, bug: Bug, form: str, directory: Path, options: Sequence[str] = ()) -> Report:
        arguments = shlex.split(bug.command_for(form))
        if "--replay" in options:
            arguments = arguments[arguments.index("--") :]
        logs = Path(tempfile.mkdtemp(prefix=f"{form}-", dir=directory / "logs"))
        with (logs / "stderr.log").open("w") as stderr:
            process = subprocess.run(
                [self.sim, "test", "--json", *options, *arguments],
                cwd=directory,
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
        outcome = Outcome(
            command=bug.command_for(form),
            commit=self.commit,
            verdict=result["verdict"],
            kind=result.get("kind"),
            cause=result.get("cause"),
            summary=result["summary"].replace(f"{ROOT}/", ""),
            seconds=result["seconds"],
        )
        findings = []
        for found in [result, *result["further"]]:
            if found.get("reproduced") and found.get("replay"):
                own_outcome = replace(
                    outcome,
                    kind=found["kind"],
                    cause=found["cause"],
                    summary=found["summary"].replace(f"{ROOT}/", ""),
                    seconds=found["found_after_ms"] / 1000,
                )
                findings.append(Finding(own_outcome, found["replay"]))
        return Report(outcome, findings)


def prepare(bug: Bug) -> Path:
    """Returns a new copy of the programs, in which the replay files of a run keep working."""
    if not shutil.which(bug.needs, path=SEARCH_PATH):
        raise ReportError(f"{bug.needs} is missing: install it, or add it to PATH")
    directory = Path(tempfile.mkdtemp(prefix=f"{bug.id}-{time.strftime('%m%d-%H%M')}-", dir=WORK))
    shutil.copytree(DIRECTORY / "programs", directory, dirs_exist_ok=True)
    (directory / "logs").mkdir()
    for form in FORMS if bug.packages else ():
        packages = [package.replace("{version}", bug.version(form)) for package in bug.packages]
        command = [f"{DIRECTORY}/install", bug.release(form), f"released/{bug.program}", *packages]
        if subprocess.call(command, cwd=directory, env=os.environ | {"PATH": SEARCH_PATH}):
            raise ReportError(f"cannot install {' '.join(packages)}")
    return directory
