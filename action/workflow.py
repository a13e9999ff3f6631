"""The files and commands through which a step communicates with the runner of GitHub Actions."""

import os
import secrets
from collections.abc import Iterator
from contextlib import contextmanager


def append(variable: str, text: str) -> None:
    """Adds a line to the file that the environment variable names."""
    with open(os.environ[variable], "a", encoding="utf-8", errors="replace") as file:
        print(text, file=file)


def set_output(name: str, value: str) -> None:
    append("GITHUB_OUTPUT", f"{name}={value}")


def annotate_error(message: str) -> None:
    escaped = message.replace("%", "%25").replace("\r", "%0D").replace("\n", "%0A")
    print(f"::error title=seedlog::{escaped}", flush=True)


@contextmanager
def plain_log() -> Iterator[None]:
    """Keeps the runner from interpreting lines on stdout as workflow commands."""
    token = secrets.token_hex(16)
    print(f"::stop-commands::{token}", flush=True)
    try:
        yield
    finally:
        print(f"\n::{token}::", flush=True)
