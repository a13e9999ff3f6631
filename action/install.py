"""Builds `sim` from the source code that comes with the action."""

import argparse
import hashlib
import os
import platform
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import workflow

SOURCE = Path(__file__).resolve().parent.parent
TOOLCHAIN = "1.100"
# The files that `sim` is built from.
BUILD_INPUTS = ["Cargo.*", "action/install.py"] + [
    f"{directory}/**/*"
    for directory in [".cargo", "crates", "runtime", "scenarios", "sim", "src", "tools"]
]


def cache_key(source: Path) -> str:
    """Identifies a build by content, because a reference such as `main` can move."""
    digest = hashlib.sha256()
    for pattern in BUILD_INPUTS:
        for path in sorted(filter(Path.is_file, source.glob(pattern))):
            digest.update(bytes(path.relative_to(source)))
            digest.update(hashlib.sha256(path.read_bytes()).digest())
    system = [platform.system(), platform.machine(), *platform.libc_ver()]
    return "-".join(["seedlog", *system, digest.hexdigest()])


def locate(directory: Path) -> None:
    workflow.set_output("key", cache_key(SOURCE))
    workflow.set_output("directory", str(directory))
    workflow.append("GITHUB_PATH", str(directory))


def build(directory: Path) -> None:
    cargo = ["cargo"]
    if shutil.which("rustup"):
        options = ["--profile", "minimal", "--no-self-update"]
        subprocess.run(["rustup", "toolchain", "install", TOOLCHAIN, *options], check=True)
        cargo = ["rustup", "run", TOOLCHAIN, "cargo"]
    with tempfile.TemporaryDirectory(dir=directory.parent) as target:
        options = ["--locked", "--release", "--bin", "sim", "--target-dir", target]
        subprocess.run([*cargo, "build", *options], cwd=SOURCE, check=True)
        directory.mkdir(exist_ok=True)
        shutil.copy(Path(target, "release", "sim"), directory)


def main() -> int:
    steps = {"locate": locate, "build": build}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("step", choices=steps)
    step = steps[parser.parse_args().step]
    try:
        step(Path(os.environ["RUNNER_TEMP"], "seedlog-bin"))
    except (OSError, subprocess.CalledProcessError) as error:
        workflow.annotate_error(
            f"cannot build sim: {error}\nInstall Rust {TOOLCHAIN} or newer and a C compiler, "
            "or install a package of seedlog and set the input `sim`."
        )
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
