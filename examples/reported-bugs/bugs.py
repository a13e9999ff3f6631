"""The list of bugs, and their stored results."""

import fcntl
import json
import tomllib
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
    fails_as: str = ""
    fails_with: str = ""

    @property
    def trigger(self) -> Path:
        """The replay file that should reach the bug. It need not exist."""
        return DIRECTORY / "triggers" / f"{self.id}.toml"

    @property
    def first_search(self) -> str:
        """The name of the attempt whose first result is kept."""
        return "seed 1" if self.group == "held-out" else CURRENT

    def version(self, form: str) -> str:
        return self.affected if form == "buggy" else self.fixed

    def release(self, form: str) -> str:
        """Returns where a release is installed, relative to the directory of a run."""
        return f"../releases/{self.id}-{self.version(form)}"

    def command_for(self, form: str) -> str:
        command = self.command.replace("{form}", self.buggy if form == "buggy" else form)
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


# The attempts of one bug, under these names and those of the long searches.
Result = dict[str, Attempt]
FIRST = "first"
CURRENT = "current"
TRIGGER = "trigger"


def read_bugs() -> list[Bug]:
    return [Bug(**entry) for entry in tomllib.loads((DIRECTORY / "bugs.toml").read_text())["bug"]]


def read_results(path: Path) -> dict[str, Result]:
    return {
        bug_id: {
            name: {form: Outcome(**outcome) for form, outcome in attempt.items()}
            for name, attempt in stored.items()
        }
        for bug_id, stored in json.loads(path.read_text()).items()
    }


def store(path: Path, bug: Bug, name: str, attempt: Attempt) -> None:
    """Replaces the attempt with this name, and never the first. Several processes may call this."""
    with (DIRECTORY / "bugs.toml").open() as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        results = read_results(path)
        result = results.setdefault(bug.id, {})
        if bug.packages:
            result[name] = attempt
            if name == bug.first_search:
                result.setdefault(FIRST, attempt)
        else:
            # The forms of a re-creation run separately.
            result[name] = result.get(name, {}) | attempt
            result[FIRST] = attempt | result.get(FIRST, {})
        temporary = path.with_suffix(".tmp")
        temporary.write_text(json.dumps(results, default=asdict, indent=2, sort_keys=True) + "\n")
        temporary.replace(path)


def is_other_bug(bug: Bug, outcome: Outcome) -> bool:
    """Returns whether the buggy form has failed, but not as reported."""
    if outcome.commit in bug.other_bug_at:
        return True
    has_kind = outcome.kind == (bug.fails_as or bug.kind)
    has_cause = bug.fails_with in ("", outcome.cause)
    return bool(bug.packages) and outcome.verdict == "violated" and not (has_kind and has_cause)


def status(bug: Bug, attempt: Attempt) -> str:
    verdicts = {form: outcome.verdict for form, outcome in attempt.items()}
    if not verdicts:
        return "not run"
    if "buggy" in attempt and is_other_bug(bug, attempt["buggy"]):
        return "another bug"
    if verdicts.get("fixed") == "violated":
        return "the fix fails"
    if verdicts.get("buggy") == "held":
        return "missed"
    if verdicts == {"buggy": "violated", "fixed": "held"}:
        return "caught"
    return "undecided" if "undecided" in verdicts.values() else "incomplete"
