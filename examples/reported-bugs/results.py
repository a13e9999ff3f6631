"""The list of bugs, and their stored results."""

import fcntl
import json
import tomllib
from dataclasses import asdict, dataclass, field
from pathlib import Path

DIRECTORY = Path(__file__).resolve().parent
ROOT = DIRECTORY.parent.parent
BUGS = DIRECTORY / "bugs"
FIRST_ATTEMPT = "first"
LONG_SEARCH_SECONDS = 600


class ReportError(Exception):
    """A problem that the user can fix."""


@dataclass(frozen=True)
class Bug:
    id: str
    link: str
    year: int
    software: str
    kind: str
    cause: str
    affected: str
    fixed: str
    note: str = ""
    # Whether it was drawn to measure first attempts, with a test written without the fix.
    is_new: bool = False
    installer: str = ""
    # The interpreter for pip, if it is not that of the old packages.
    python: str = ""
    packages: list[str] = field(default_factory=list)
    fails_as: str = ""
    fails_with: str = ""
    fails_at: str = ""

    @property
    def names(self) -> set[str]:
        """The names that select it on the command line."""
        return {self.id, self.software, "new" if self.is_new else "benchmark"}

    def packages_of(self, version: str) -> list[str]:
        return [package.replace("{version}", version) for package in self.packages]

    def can_be(self, kind: str, cause: str, requests: list[str]) -> bool:
        """Returns whether a finding with faults at these requests has the reported symptom."""
        has_kind = kind == (self.fails_as or self.kind)
        return has_kind and self.fails_with in ("", cause) and self.fails_at in ("", *requests)


@dataclass(frozen=True)
class Entry:
    """One entry in the list of bugs that a search reports."""

    kind: str
    cause: str
    seconds: float
    # The verdict of its replay on the fixed release, if the entry has the reported symptom.
    fixed: str | None = None


@dataclass(frozen=True)
class Attempt:
    """One search of the affected release."""

    commit: str
    verdict: str
    summary: str
    seconds: float
    entries: list[Entry]

    @property
    def catch(self) -> Entry | None:
        """The first entry that has the reported symptom, and that the fix removes."""
        return next((entry for entry in self.entries if entry.fixed == "held"), None)

    @property
    def status(self) -> str:
        if self.catch:
            return "caught"
        if self.entries:
            return "other bugs"
        return "missed" if self.verdict == "held" else "undecided"


# The attempts of each bug, by the name of their search.
Results = dict[str, dict[str, Attempt]]


def read_bugs() -> list[Bug]:
    files = sorted(BUGS.glob("*/bug.toml"))
    return [Bug(id=file.parent.name, **tomllib.loads(file.read_text())) for file in files]


def read_results(path: Path) -> Results:
    return {
        bug_id: {
            search: Attempt(**attempt | {"entries": [Entry(**e) for e in attempt["entries"]]})
            for search, attempt in attempts.items()
        }
        for bug_id, attempts in json.loads(path.read_text()).items()
    }


def attempt_of(results: Results, bug: Bug, search: str) -> Attempt | None:
    """A default search stands for the long one if it has caught the bug, or has taken as long."""
    attempts = results.get(bug.id, {})
    default = attempts.get("default")
    is_enough = default and (default.catch or default.seconds >= LONG_SEARCH_SECONDS)
    return attempts.get(search, default if search == "long" and is_enough else None)


def store(path: Path, bug: Bug, search: str, attempt: Attempt) -> None:
    """Replaces the attempt of this search. Several processes may call this at the same time.

    The first attempt at a new bug is kept, because later ones may profit from its result.
    """
    with Path(__file__).open() as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        results = read_results(path)
        attempts = results.setdefault(bug.id, {})
        attempts[FIRST_ATTEMPT if bug.is_new and not attempts else search] = attempt
        temporary = path.with_suffix(".tmp")
        temporary.write_text(json.dumps(results, default=asdict, indent=2, sort_keys=True) + "\n")
        temporary.replace(path)
