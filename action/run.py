"""Runs the replay files and the search, and reports their results. action.yml has the inputs."""

from __future__ import annotations

import glob
import html
import json
import os
import shlex
import shutil
import subprocess
import sys
import tempfile
from collections import deque
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import workflow

# The exit code for each verdict. The first one that any test has is the verdict of the step.
EXIT_CODES = {"violated": 1, "error": 2, "undecided": 3, "held": 0}
# GitHub drops a summary of more than 1 MiB.
SUMMARY_BYTES = 1_000_000
REPORT_CHARACTERS = 20_000
ERROR_LINES = 30
# Ubuntu 24.04 sets it to 1, which keeps trials from having namespaces.
RESTRICTION = Path("/proc/sys/kernel/apparmor_restrict_unprivileged_userns")


class InputError(Exception):
    """An input of the action is invalid."""


@dataclass
class Test:
    title: str
    # The name of its directory in the artifact.
    directory: str
    arguments: list[str]


@dataclass
class Result:
    test: Test
    verdict: str
    summary: str
    text: str
    place: workflow.Place | None = None


def read_input(name: str) -> str:
    return os.environ.get("SEEDLOG_ACTION_" + name.upper().replace("-", "_"), "").strip()


def read_arguments(name: str) -> list[str]:
    try:
        return shlex.split(read_input(name).replace("\\\n", ""))
    except ValueError as error:
        raise InputError(f"{name}: {error}; quote the arguments as in a shell") from error


def find_replays() -> list[str]:
    files: set[str] = set()
    for pattern in filter(None, map(str.strip, read_input("replays").splitlines())):
        matches = [pattern] if os.path.isfile(pattern) else glob.glob(pattern, recursive=True)
        if not matches:
            raise InputError(
                f"replays: no file in {Path.cwd()} matches {pattern}; correct or remove that line"
            )
        files.update(matches)
    return sorted(files)


def plan() -> list[Test]:
    tests = []
    for number, file in enumerate(find_replays(), start=1):
        arguments = [f"--replay={file}", *read_arguments("replay-args")]
        tests.append(Test(f"replay of {file}", f"replay-{number}", arguments))
    search = read_input("search")
    if search == "true":
        tests.append(Test("search", "search", read_arguments("args")))
    elif search == "quick":
        tests.append(Test("quick search", "search", ["--quick", *read_arguments("args")]))
    elif search != "false":
        raise InputError(f"search: {search!r} is invalid; write true, quick or false")
    if not tests:
        raise InputError("there is nothing to test; set `replays`, or remove `search: false`")
    return tests


def find_sim() -> str:
    sim = shutil.which(read_input("sim"))
    if sim is None:
        raise InputError(f"sim: cannot find {read_input('sim')}; install it, or remove this input")
    return sim


def allow_user_namespaces() -> None:
    """Lifts Ubuntu's restriction, but only on a runner that is discarded after the job."""
    is_disposable = os.environ.get("RUNNER_ENVIRONMENT") == "github-hosted"
    if is_disposable and RESTRICTION.exists() and RESTRICTION.read_text().strip() == "1":
        command = ["sudo", "-n", "sysctl", "-w", f"kernel.{RESTRICTION.name}=0"]
        # If this fails, a test that needs namespaces says what to do.
        if shutil.which("sudo"):
            subprocess.run(command, check=False)


def execute(command: list[str], output: Path) -> subprocess.CompletedProcess[str]:
    """Runs a command with stdout in a file. Logs its stderr, and returns the last lines of it."""
    last_lines: deque[str] = deque(maxlen=ERROR_LINES)
    with output.open("wb") as file:
        process = subprocess.Popen(
            command, stdout=file, stderr=subprocess.PIPE, encoding="utf-8", errors="replace"
        )
    with process:
        for line in process.stderr or []:
            print(line, end="", flush=True)
            last_lines.append(line)
    return subprocess.CompletedProcess(command, process.returncode, stderr="".join(last_lines))


def read_report(path: Path) -> dict[str, Any]:
    """Returns the JSON report, or an empty one if it is missing or incomplete."""
    try:
        report: dict[str, Any] = json.loads(path.read_bytes())
        is_complete = all(isinstance(report[key], str) for key in ["verdict", "summary", "text"])
    except (ValueError, KeyError, TypeError):
        return {}
    return report if is_complete else {}


def keep_files(report: dict[str, Any], directory: Path) -> None:
    for finding in [report, *report.get("further", [])]:
        for file in filter(None, [finding.get("replay"), finding.get("log")]):
            try:
                shutil.copy(file, directory)
            except OSError as error:
                print(f"cannot add {file} to the artifact: {error}")


def run_test(sim: str, test: Test, reports: Path) -> Result:
    directory = reports / test.directory
    directory.mkdir()
    options = ["--json", f"--html={directory}/report.html", f"--junit={directory}/junit.xml"]
    try:
        process = execute([sim, "test", *options, *test.arguments], directory / "report.json")
    except OSError as error:
        return Result(test, "error", f"cannot run {sim}", str(error))
    report = read_report(directory / "report.json")
    keep_files(report, directory)
    if report and EXIT_CODES.get(report["verdict"]) == process.returncode:
        place = workflow.Place(**report["place"]) if report.get("place") else None
        return Result(test, report["verdict"], report["summary"], report["text"], place)
    summary = f"sim test exited with code {process.returncode}, without a matching verdict"
    for last_line in process.stderr.strip().splitlines()[-1:]:
        summary += f": {last_line}"
    return Result(test, "error", summary, process.stderr)


def inline(text: str) -> str:
    """Escapes text for an HTML block, in which an empty line would start Markdown again."""
    return f"<code>{html.escape(' '.join(text.split()))}</code>"


def format_result(result: Result) -> str:
    text = result.text[:REPORT_CHARACTERS]
    if text != result.text:
        text += "\n(the rest is in the log)"
    state = "" if result.verdict == "held" else " open"
    return (
        f"<details{state}><summary><b>{result.verdict}</b>: {inline(result.test.title)}</summary>"
        f"\n\n<pre>{html.escape(text)}</pre>\n\n"
        f"Its files are in `{result.test.directory}` in the artifact.\n\n</details>\n\n"
    )


def format_summary(results: list[Result]) -> str:
    """Formats results that are sorted with the worst one first."""
    summary = f"## sim test: {results[0].verdict}\n\n"
    for section in map(format_result, results):
        if len((summary + section).encode(errors="replace")) > SUMMARY_BYTES:
            return summary + "The other results are in the log."
        summary += section
    return summary


def main() -> int:
    try:
        tests = plan()
        sim = find_sim()
    except InputError as error:
        workflow.annotate_error(str(error))
        workflow.append("GITHUB_STEP_SUMMARY", f"## sim test: error\n\n<p>{inline(str(error))}</p>")
        workflow.set_output("verdict", "error")
        return EXIT_CODES["error"]

    reports = Path(tempfile.mkdtemp(prefix="seedlog-reports-", dir=os.environ["RUNNER_TEMP"]))
    workflow.set_output("reports", str(reports))
    allow_user_namespaces()
    results = []
    for test in tests:
        with workflow.plain_log():
            print(f"== {test.title}", flush=True)
            result = run_test(sim, test, reports)
            if result.verdict != "error":
                print(result.text)
        if result.verdict != "held":
            message = f"{test.title}: {result.verdict}: {result.summary}"
            workflow.annotate_error(message, result.place)
        results.append(result)

    results.sort(key=lambda result: list(EXIT_CODES).index(result.verdict))
    workflow.append("GITHUB_STEP_SUMMARY", format_summary(results))
    workflow.set_output("verdict", results[0].verdict)
    return EXIT_CODES[results[0].verdict]


if __name__ == "__main__":
    sys.exit(main())
