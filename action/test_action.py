"""Tests the action's scripts, with shell scripts in place of `sim` and `rustup`."""

import json
import os
import re
from pathlib import Path

import install
import pytest
import run

# Prints the report and exits with the code that `prepare` wrote for its first own argument.
SIM = """
shift 4
printf '%s\n' "$@" >>arguments
[ "$1" != --quick ] || shift
name=${1#--replay=}
cat "$name"
printf '::warning::progress' >&2
exit "$(cat "$name.code")"
"""


def write_program(name: str, script: str) -> None:
    Path(name).write_text("#!/bin/sh\n" + script)
    Path(name).chmod(0o755)


def prepare(name: str, verdict: str, code: int, text: str = "text", **keys: object) -> None:
    Path(name).write_text(json.dumps({"verdict": verdict, "summary": text, "text": text, **keys}))
    Path(f"{name}.code").write_text(str(code))


def output(name: str) -> str:
    return dict(line.split("=", 1) for line in Path("output").read_text().splitlines())[name]


@pytest.fixture(autouse=True)
def runner(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
    monkeypatch.setenv("RUNNER_TEMP", str(tmp_path))
    monkeypatch.setenv("GITHUB_OUTPUT", "output")
    monkeypatch.setenv("GITHUB_PATH", "path")
    monkeypatch.setenv("GITHUB_STEP_SUMMARY", "summary")
    monkeypatch.setenv("SEEDLOG_ACTION_SIM", "sim")
    monkeypatch.setenv("SEEDLOG_ACTION_SEARCH", "true")
    monkeypatch.setenv("SEEDLOG_ACTION_ARGS", "search")
    monkeypatch.setattr(run, "RESTRICTION", tmp_path / "restriction")
    write_program("sim", SIM)
    prepare("search", "held", 0)


@pytest.mark.parametrize(
    ("verdict", "code", "expected"),
    [
        ("held", 0, "held"),
        ("violated", 1, "violated"),
        ("undecided", 3, "undecided"),
        ("undecided", 0, "error"),
        ("held", 130, "error"),
        ("unknown", 0, "error"),
    ],
)
def test_only_held_passes(verdict: str, code: int, expected: str) -> None:
    prepare("search", verdict, code)
    assert (run.main() == 0) == (expected == "held")
    assert output("verdict") == expected


@pytest.mark.parametrize("text", ["", "Usage: sim test", "[]", '{"verdict":"held"}'])
def test_success_without_a_report_fails(text: str) -> None:
    Path("search").write_text(text)
    assert run.main() == 2
    assert "progress" in Path("summary").read_text()


def test_all_tests_run_and_the_worst_decides(monkeypatch: pytest.MonkeyPatch) -> None:
    prepare("a.toml", "held", 0)
    prepare("b c.toml", "undecided", 3)
    monkeypatch.setenv("SEEDLOG_ACTION_REPLAYS", "*.toml\n\n a.toml")
    monkeypatch.setenv("SEEDLOG_ACTION_REPLAY_ARGS", "-v")
    monkeypatch.setenv("SEEDLOG_ACTION_ARGS", "search \\\n -- '$(a b)'")
    assert run.main() == 3
    expected = ["--replay=a.toml", "-v", "--replay=b c.toml", "-v", "search", "--", "$(a b)"]
    assert Path("arguments").read_text().splitlines() == expected


def test_a_quick_search_gets_its_option(monkeypatch: pytest.MonkeyPatch) -> None:
    prepare("search", "held", 0)
    monkeypatch.setenv("SEEDLOG_ACTION_SEARCH", "quick")
    assert run.main() == 0
    assert Path("arguments").read_text().splitlines() == ["--quick", "search"]


@pytest.mark.parametrize(
    ("name", "value"),
    [("REPLAYS", "*.toml"), ("SEARCH", "false"), ("SEARCH", "no"), ("ARGS", "'"), ("SIM", "./x")],
)
def test_an_invalid_input_fails(name: str, value: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(f"SEEDLOG_ACTION_{name}", value)
    assert run.main() == 2
    assert name.lower() in Path("summary").read_text()
    assert not Path("arguments").exists()


def test_text_of_the_application_stays_text(capsys: pytest.CaptureFixture[str]) -> None:
    prepare("search", "violated", 1, "</pre><img>%0A\r\n::notice::x")
    assert run.main() == 1
    assert "<pre>&lt;/pre&gt;&lt;img&gt;" in Path("summary").read_text()
    commands = re.sub(r"(?s)::stop-commands::(\w+)\n.*?\n::\1::\n", "", capsys.readouterr().out)
    message = "search: violated: </pre><img>%250A%0D%0A::notice::x"
    assert commands == f"::error title=seedlog::{message}\n"
    assert run.inline("<a>\n\n# b") == "<code>&lt;a&gt; # b</code>"


def test_the_place_of_a_finding_is_annotated(capsys: pytest.CaptureFixture[str]) -> None:
    prepare("search", "violated", 1, place={"file": "a,b::c.py", "line": 7})
    assert run.main() == 1
    assert "::error title=seedlog,file=a%2Cb%3A%3Ac.py,line=7::search" in capsys.readouterr().out


@pytest.mark.parametrize(
    ("environment", "value", "is_lifted"),
    [("github-hosted", "1", True), ("github-hosted", "0", False), ("self-hosted", "1", False)],
)
def test_user_namespaces_are_allowed_on_a_hosted_runner(
    environment: str, value: str, is_lifted: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("RUNNER_ENVIRONMENT", environment)
    run.RESTRICTION.write_text(value)
    write_program("sudo", 'echo "$@" >called')
    assert run.main() == 0
    assert Path("called").exists() == is_lifted


def test_the_files_of_every_finding_are_kept() -> None:
    Path("a-1.toml").touch()
    Path("a-2.log").touch()
    prepare("search", "violated", 1, replay="a-1.toml", log="gone", further=[{"log": "a-2.log"}])
    assert run.main() == 1
    assert set(os.listdir(output("reports") + "/search")) == {"a-1.toml", "a-2.log", "report.json"}


def test_a_long_summary_stays_within_the_limit() -> None:
    result = run.Result(run.Test("search", "search", []), "violated", "", "<" * 300_000)
    summary = run.format_summary([result] * 20)
    assert "<pre>" in summary
    assert len(summary.encode()) < 2**20


def test_the_cache_key_follows_the_source(tmp_path: Path) -> None:
    Path("src").mkdir()
    Path("src/lib.rs").write_text("a")
    key = install.cache_key(tmp_path)
    Path("README.md").touch()
    assert install.cache_key(tmp_path) == key
    Path("src/lib.rs").write_text("b")
    assert install.cache_key(tmp_path) != key


def test_the_build_ends_up_in_the_cache_and_on_the_path(monkeypatch: pytest.MonkeyPatch) -> None:
    script = 'for last; do :; done; [ "$1" != run ] || cp -R "$RUNNER_TEMP/release" "$last"'
    write_program("rustup", script)
    Path("release").mkdir()
    write_program("release/sim", "")
    for step in ["locate", "build"]:
        monkeypatch.setattr("sys.argv", ["install.py", step])
        assert install.main() == 0
    assert Path("path").read_text().strip() == output("directory")
    assert os.access(output("directory") + "/sim", os.X_OK)
    write_program("rustup", "exit 1")
    assert install.main() == 1


def test_the_toolchain_is_that_of_the_workspace() -> None:
    assert f'rust-version = "{install.TOOLCHAIN}"' in (install.SOURCE / "Cargo.toml").read_text()
