"""The list of bugs, and their stored results."""

import fcntl
import json
import tomllib
from collections.abc import Collection
from dataclasses import asdict, dataclass, field
from pathlib import Path

DIRECTORY = Path(__file__).resolve().parent
ROOT = DIRECTORY.parent.parent
FORMS = ("buggy", "fixed")


class ReportError(Exception):
    """A problem that the user can fix."""


@dataclass(frozen=True)
class Bug:
    id: str
    group: str
    link: str
    year: int
    software: str
    kind: str
    command: str
    cause: str
    releases: str = ""
    buggy: str = "buggy"
    note: str = ""
    other_bug_at: list[str] = field(default_factory=list)
    needs: str = "python"
    program: str = ""
    packages: list[str] = field(default_factory=list)
    affected: str = ""
    fixed: str = ""

    @property
    def replay(self) -> str:
        """Where the failure of the affected release is kept, relative to the directory of a run."""
        return f"../replays/{self.id}.toml"

    def version(self, form: str) -> str:
        return self.affected if form == "buggy" else self.fixed

    def release(self, form: str) -> str:
        """Returns where a release is installed, relative to the directory of a run."""
        return f"../releases/{self.id}-{self.version(form)}"

    def is_replay(self, form: str) -> bool:
        return bool(self.packages) and form == "fixed"

    def command_for(self, form: str) -> str:
        command = self.command.replace("{form}", self.buggy if form == "buggy" else form)
        if self.is_replay(form):
            command = f"--replay {self.replay} -- {command.partition(' -- ')[2]}"
        return command.replace("{release}", self.release(form))


@dataclass(frozen=True)
class Outcome:
    command: str
    commit: str
    verdict: str
    kind: str | None
    cause: str | None
    summary: str
    seconds: float


# The outcome of each form that has run.
Attempt = dict[str, Outcome]


@dataclass
class Result:
    first: Attempt = field(default_factory=dict)
    current: Attempt = field(default_factory=dict)


def read_bugs() -> list[Bug]:
    return [Bug(**entry) for entry in tomllib.loads((DIRECTORY / "bugs.toml").read_text())["bug"]]


def read_results(path: Path) -> dict[str, Result]:
    return {
        name: Result(
            first={form: Outcome(**outcome) for form, outcome in stored["first"].items()},
            current={form: Outcome(**outcome) for form, outcome in stored["current"].items()},
        )
        for name, stored in json.loads(path.read_text()).items()
    }


def store(path: Path, bug: Bug, form: str, outcome: Outcome) -> None:
    """Replaces the current outcome, and never the first. Several processes may call this."""
    with (DIRECTORY / "bugs.toml").open() as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        results = read_results(path)
        result = results.setdefault(bug.id, Result())
        result.first.setdefault(form, outcome)
        result.current[form] = outcome
        temporary = path.with_suffix(".tmp")
        temporary.write_text(json.dumps(results, default=asdict, indent=2, sort_keys=True) + "\n")
        temporary.replace(path)


def status(attempt: Attempt, other_bug_at: Collection[str] = ()) -> str:
    verdicts = {form: outcome.verdict for form, outcome in attempt.items()}
    if not verdicts:
        return "not run"
    if "buggy" in attempt and attempt["buggy"].commit in other_bug_at:
        return "another bug"
    if verdicts.get("fixed") == "violated":
        return "the fix fails"
    if verdicts.get("buggy") == "held":
        return "missed"
    if verdicts == {"buggy": "violated", "fixed": "held"}:
        return "caught"
    return "undecided" if "undecided" in verdicts.values() else "incomplete"
