"""The stages that run `sim test` for one row."""

import json
import os
import shutil
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

import classes
import outcomes
from rows import KINDS, RESULTS, ROOT, Json, ReportError, Row, read_result, updating

FINDING_KEYS = ("kind", "cause", "explanation", "client", "faults", "reproduced", "reruns")
# Each finding is replayed on Apache Kafka, where no time can be skipped.
# Bad records and operations have a stage of their own.
SEARCH_SKIPS = "--skip=stuck,long-faults,bad-records,operations"


def log_directory(row: Row, name: str) -> Path:
    """Returns an empty directory for the files of one run."""
    path = ROOT / "target" / "library-report" / row.id / name
    shutil.rmtree(path, ignore_errors=True)
    path.mkdir(parents=True)
    return path


def say(row: Row, text: str) -> None:
    print(f"{row.id}: {text}", flush=True)


def keep_finding(row: Row, finding: Json, subdirectory: str = "") -> Json:
    """Saves the replay file of a finding, and returns what the report needs to know."""
    kind = finding["kind"]
    path = RESULTS / row.id / subdirectory / f"{outcomes.name_of(finding)}.toml"
    path.parent.mkdir(parents=True, exist_ok=True)
    title = f"{row.library} {row.version} ({row.mode}): no record is {kind}."
    directory = os.path.relpath(row.directory, path.parent)
    text = Path(finding["replay"]).read_text()
    path.write_text(outcomes.portable_replay(text, title, kind, directory))
    return {key: finding[key] for key in FINDING_KEYS} | {"replay": str(path.relative_to(RESULTS))}


def keep_replays(row: Row, stage: str, finding: Json, replays: Json) -> None:
    with updating(row) as result:
        for stored in result[stage]["findings"]:
            if stored == finding:
                stored.update(replays)


def replayable_findings(row: Row, stage: str) -> list[Json]:
    """Returns the findings of a stage whose faults a proxy can cause."""
    result = read_result(row).get(stage)
    if result is None:
        raise ReportError(f"run the stage {stage} first")
    return [finding for finding in result["findings"] if not outcomes.needs_broker_fault(finding)]


@dataclass(frozen=True)
class Stages:
    sim: Path
    budget: str | None
    address: str
    further_claims: Sequence[str]

    def search(self, row: Row) -> None:
        arguments = [SEARCH_SKIPS, "--", *row.command]
        outcome = self._explore(row, "search", KINDS, arguments)
        kinds = {kind: outcomes.status(outcome, kind) for kind in KINDS}
        outcome["further"] += self._without_broker_faults(row, outcomes.findings(outcome))
        replayed = [self.simulate(row, row.directory / path) for path in row.replays]
        findings = outcomes.findings(outcome, preferred=replayed)
        with updating(row) as result:
            for path in (RESULTS / row.id).glob("*.toml"):
                path.unlink()
            found = [keep_finding(row, it) for it in findings]
            totals = self._totals(row, "search", outcome)
            result["search"] = totals | {"kinds": kinds, "findings": found}
        for kind, status in kinds.items():
            causes = [it["cause"] for it in found if it["kind"] == kind]
            say(row, f"{kind}: {', '.join(causes) or status}")

    def simulate(self, row: Row, replay: Path) -> Json:
        logs = log_directory(row, f"replay-{replay.stem}")
        return self._run(row, ["--replay", str(replay)], logs, cwd=logs)

    def change(self, row: Row) -> None:
        if not row.changed_command:
            return
        arguments = [SEARCH_SKIPS, "--fail-fast", "--", *row.changed_command]
        outcome = self._explore(row, "change", row.changed_claims, arguments)
        verdict = {key: outcome.get(key) for key in ("verdict", "kind", "cause")}
        with updating(row) as result:
            result["change"] = self._totals(row, "change", outcome) | verdict

    def kafka(self, row: Row) -> None:
        for finding in replayable_findings(row, "search"):
            replays = {"kafka": self._replay(row, "kafka", finding, [])}
            if finding["kind"] in row.changed_claims:
                control = self._replay(row, "control", finding, ["--", *row.changed_command])
                replays["control"] = control | {"subject": row.subject("change")}
            keep_replays(row, "search", finding, replays)

    def classes(self, row: Row) -> None:
        arguments = [*classes.OPTIONS, "--jobs=1", "--reruns=1"]
        kinds = sorted({"lost", *row.promised, *self.further_claims})
        outcome = self._explore(row, "classes", kinds, [*arguments, "--", *row.command])
        with updating(row) as result:
            found = []
            for name in classes.ACTIONS:
                shutil.rmtree(RESULTS / row.id / name, ignore_errors=True)
                for finding in classes.findings(outcome, name):
                    found.append(keep_finding(row, finding, name))
            totals = self._totals(row, "classes", outcome) | {"claims": kinds}
            result["classes"] = totals | {"classes": classes.summaries(outcome), "findings": found}

    def classes_on_kafka(self, row: Row) -> None:
        for finding in replayable_findings(row, "classes"):
            was_replayed = "kafka" in finding
            # No number of trials with the real clock proves that records are stuck.
            if outcomes.is_confirmed(finding) or (was_replayed and finding["kind"] == "stuck"):
                continue
            name = f"kafka-{classes.class_of(finding)}"
            replay = self._replay(row, name, finding, [] if was_replayed else ["--reruns=1"])
            keep_replays(row, "classes", finding, {"kafka": replay})

    def _without_broker_faults(self, row: Row, found: list[Json]) -> list[Json]:
        """Searches again for the kinds that have no finding that a proxy can repeat."""
        # A write that only the leader has acknowledged is not lost unless that broker fails.
        kinds = {it["kind"] for it in found if it["cause"] != "acks"}
        kinds -= {it["kind"] for it in found if not outcomes.needs_broker_fault(it)}
        skipped = ",".join(outcomes.BROKER_FAULTS)
        arguments = [SEARCH_SKIPS, "--fail-fast", "--skip", skipped, "--", *row.command]
        return [self._explore(row, f"search-{kind}", [kind], arguments) for kind in sorted(kinds)]

    def _totals(self, row: Row, stage: str, outcome: Json) -> Json:
        return {
            "subject": row.subject(stage),
            "budget": self.budget or "default",
            "covered": outcome["covered"],
            "missed_essential": outcomes.missed_essential(outcome),
        }

    def _explore(self, row: Row, name: str, kinds: Sequence[str], rest: list[str]) -> Json:
        logs = log_directory(row, name)
        directory = outcomes.toml_value(str(row.directory))
        (logs / "test.toml").write_text(f"# {row.library}\n[test]\ndirectory = {directory}\n")
        arguments = ["test.toml", "--input", f"{row.id}-in", "--output", f"{row.id}-out"]
        arguments += ["--claim", ",".join(f"{kind}=0" for kind in kinds), *row.options]
        arguments += ["--budget", self.budget] if self.budget else []
        outcome = self._run(row, [*arguments, *rest], logs, cwd=logs)
        for trial in [outcome, *outcome["further"]]:
            if trial.get("replay"):
                trial["replay"] = logs / trial["replay"]
        return outcome

    def _replay(self, row: Row, name: str, finding: Json, rest: list[str]) -> Json:
        path = RESULTS / finding["replay"]
        logs = log_directory(row, f"{name}-{path.stem}")
        arguments = ["--replay", str(path), "--kafka", self.address, *rest]
        # A command after `--` runs in the current directory, where the logs are written too.
        outcome = self._run(row, arguments, logs, cwd=row.directory)
        for trial in [outcome, *outcome["further"]]:
            if trial.get("log"):
                shutil.move(row.directory / trial["log"], logs)
        summary = outcome["summary"].replace(f"{ROOT}/", "")
        return {key: outcome.get(key) for key in ("verdict", "kind", "cause")} | {"why": summary}

    def _run(self, row: Row, arguments: list[str], logs: Path, cwd: Path) -> Json:
        output, errors = logs / "result.json", logs / "stderr.log"
        with output.open("w") as stdout, errors.open("w") as stderr:
            command = [str(self.sim), "test", "--json", "--verbose", *arguments]
            code = subprocess.call(command, cwd=cwd, stdout=stdout, stderr=stderr)
        if code not in (0, 1, 3) or not output.stat().st_size:
            raise ReportError(f"sim test exited with code {code}:\n{errors.read_text()[-2000:]}")
        outcome: Json = json.loads(output.read_text())
        (logs / "result.txt").write_text(outcome["text"])
        say(row, f"{logs.name}, {outcome['seconds']} s: {outcome['verdict']}: {outcome['summary']}")
        return outcome
