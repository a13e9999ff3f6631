"""Runs each replay file in the directory replays, which is beside this file."""

import subprocess
from pathlib import Path

import pytest

REPLAYS = sorted((Path(__file__).parent / "replays").glob("*.toml"))
assert REPLAYS, "there is no replay file"


@pytest.mark.parametrize("replay", REPLAYS, ids=lambda replay: replay.name)
def test_replay(replay: Path) -> None:
    command = ["sim", "test", "--replay", str(replay)]
    result = subprocess.run(command, check=False, stdout=subprocess.PIPE, text=True)
    if result.returncode != 0:
        pytest.fail(result.stdout or "sim test could not run", pytrace=False)
