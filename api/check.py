"""Checks that the working tree keeps the released Rust API, which api/snapshot/ describes.

Exit codes: 0 compatible, 1 broken, 2 invalid usage or a failed build.
"""

import argparse
import os
import subprocess
import sys
import tempfile
from pathlib import Path

import snapshot
from rustdoc import Build

ROOT = Path(__file__).resolve().parent.parent
SNAPSHOT = ROOT / "api/snapshot"
# The gate has already built this.
TEST_BUILD = ["test", "--workspace", "--release", "--no-run"]


def parse_arguments():
    parser = argparse.ArgumentParser(prog="scripts/check-api", description=__doc__)
    parser.add_argument(
        "commits", nargs="*", metavar="COMMIT", help="also build a commit, and compare with it"
    )
    parser.add_argument(
        "--update", action="store_true", help="if nothing is broken, add new items to the snapshot"
    )
    return parser.parse_args()


def describe_commit(commit):
    target = ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "api"
    archive = subprocess.check_output(["git", "archive", commit], cwd=ROOT)
    with tempfile.TemporaryDirectory() as source:
        # With the old modification times, Cargo would reuse the build of another commit.
        subprocess.run(["tar", "-xm", "-C", source], input=archive, check=True)
        build = Build(source, ["check", "--workspace", "--lib", f"--target-dir={target}"])
        return snapshot.describe(build.document())


def compare(name, released, current):
    """Prints the result, and returns whether the current API is compatible."""
    messages = snapshot.breaks(released, current)
    for message in messages:
        print(f"error: {message}")
    print(f"{name}: {len(messages)} of {len(released)} items are broken")
    return not messages


def main():
    arguments = parse_arguments()
    released = snapshot.from_texts(file.read_text() for file in SNAPSHOT.glob("*.txt"))
    if not released and not arguments.update:
        print("error: api/snapshot is empty; restore it with git", file=sys.stderr)
        return 2
    documents = Build(ROOT, TEST_BUILD).document()
    current = snapshot.describe(documents, released)
    is_compatible = compare("api/snapshot", released, current)
    for commit in arguments.commits:
        earlier = describe_commit(commit)
        is_compatible &= compare(commit, earlier, snapshot.describe(documents, earlier))
    if not is_compatible:
        print('keep these items as they were; see "Compatibility" in CONTRIBUTING.md')
        return 1
    if arguments.update:
        SNAPSHOT.mkdir(exist_ok=True)
        for crate, text in snapshot.to_texts(current).items():
            (SNAPSHOT / f"{crate}.txt").write_text(text)
    elif current != released:
        print("note: the API has additions; record them with `scripts/check-api --update`")
    return 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except subprocess.CalledProcessError as error:
        print(f"error: {error.cmd[0]} failed; see its output above", file=sys.stderr)
        sys.exit(2)
