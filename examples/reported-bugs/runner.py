"""Installs the releases of a bug, and runs `sim test` on them."""

import json
import os
import shutil
import signal
import subprocess
import tempfile
import time
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from results import BUGS, DIRECTORY, ROOT, Attempt, Bug, Entry, ReportError

WORK = ROOT / "target" / "bug-report"
VERDICT_EXIT_CODES = (0, 1, 3)
INTERRUPTED_EXIT_CODE = 130


@dataclass(frozen=True)
class Search:
    title: str
    options: tuple[str, ...]
    # The options that a replay needs too.
    replay: tuple[str, ...] = ()
    # The commit of the program, if it is not that of the checkout.
    commit: str | None = None
    # The seconds after which the search is interrupted, and reports what it has found.
    time_limit: float | None = None


# One job uses one core, so this is ten minutes of CPU time on an idle machine.
TEN_MINUTES = ("--jobs", "1", "--budget", "10m")
SEARCHES = {
    "default": Search("Default budget", ("--jobs", "1")),
    "long": Search("Ten minutes", TEN_MINUTES),
    "d4085b1c": Search(
        "Ten minutes with `d4085b1c`",
        (*TEN_MINUTES, "--isolate", "--keep-going"),
        replay=("--isolate",),
        commit="d4085b1c",
        # It reduces each failure outside its budget, so a search can take over 28 minutes.
        time_limit=14 * 60,
    ),
}


def install(bug: Bug, version: str) -> Path:
    release = WORK / "releases" / f"{bug.id}-{version}"
    if not bug.installer:
        if not release.is_dir():
            raise ReportError(f"no registry has it: put your build of {version} into {release}")
        return release
    packages = bug.packages_of(version)
    command = [str(DIRECTORY / "install"), str(release), str(BUGS / bug.id), bug.installer]
    environment = os.environ | ({"PYTHON": bug.python} if bug.python else {})
    if subprocess.call([*command, *packages], env=environment):
        raise ReportError(f"cannot install {' '.join(packages)}")
    return release


class Checkout:
    """A copy of the files of a bug, in which the link `release` leads to one of its releases."""

    def __init__(self, sim: Path, bug: Bug) -> None:
        self.sim = sim
        self.bug = bug
        prefix = f"{bug.id}-{time.strftime('%m%d-%H%M')}-"
        # It is outside this repository, which `sim test` would take for that of the service.
        self.logs = Path(tempfile.mkdtemp(prefix=prefix))
        self.directory = self.logs / "service"
        shutil.copytree(BUGS / bug.id, self.directory, ignore=shutil.ignore_patterns("bug.toml"))

    def run(self, version: str, options: Sequence[str], time_limit: float | None = None) -> Path:
        """Returns the file with what `sim test` has printed on its standard output."""
        link = self.directory / "release"
        link.unlink(missing_ok=True)
        link.symlink_to(install(self.bug, version))
        output = Path(tempfile.mkdtemp(prefix=f"{version}-", dir=self.logs)) / "stdout"
        errors = output.with_name("stderr")
        with output.open("w") as stdout, errors.open("w") as stderr:
            command = [str(self.sim), "test", *options]
            process = subprocess.Popen(command, cwd=self.directory, stdout=stdout, stderr=stderr)
            try:
                code = process.wait(time_limit)
            except subprocess.TimeoutExpired:
                process.send_signal(signal.SIGINT)
                code = process.wait()
        has_partial_report = code == INTERRUPTED_EXIT_CODE and output.stat().st_size > 0
        if code not in VERDICT_EXIT_CODES and not has_partial_report:
            raise ReportError(f"sim test exited with {code}: see {errors}")
        return output

    def test(
        self, version: str, options: Sequence[str], time_limit: float | None = None
    ) -> dict[str, Any]:
        output = self.run(version, ["--json", "--verbose", *options], time_limit)
        result: dict[str, Any] = json.loads(output.read_text())
        output.with_name("report.txt").write_text(result["text"])
        return result

    def attempt(self, search: Search, commit: str) -> Attempt:
        """Searches the affected release for a failure that the fixed release does not have."""
        result = self.test(self.bug.affected, search.options, search.time_limit)
        findings = [result, *result["further"]]
        listed = [found for found in findings if found.get("reproduced") and found.get("replay")]
        entries = []
        for found in listed:
            entry = Entry(found["kind"], found["cause"], found["found_after_ms"] / 1000)
            requests = [fault.get("request", "") for fault in found["faults"]]
            if self.bug.can_be(entry.kind, entry.cause, requests):
                others = {other["cause"] for other in listed if other["kind"] != entry.kind}
                replay = [*search.replay, "--replay", found["replay"]]
                verdict = self.replay_with_fix(replay, others - {entry.cause, "unknown"})
                entry = replace(entry, fixed=verdict)
            entries.append(entry)
        summary = result["summary"].replace(f"{ROOT}/", "")
        return Attempt(commit, result["verdict"], summary, result["seconds"], entries)

    def replay_with_fix(self, replay: Sequence[str], other_causes: set[str]) -> str:
        """Returns the verdict. The same faults may reach another listed bug, which is skipped."""
        result = self.test(self.bug.fixed, replay)
        if result.get("cause") in other_causes:
            result = self.test(self.bug.fixed, ["--skip", result["cause"], *replay])
        return str(result["verdict"])

    def try_releases(self) -> str:
        """Returns what each release does with a few inputs and no faults."""
        return "\n".join(
            f"{version}:\n{self.run(version, ['--try']).read_text()}"
            for version in (self.bug.affected, self.bug.fixed)
        )
