"""The files and commands through which a step communicates with the runner of GitHub Actions."""

from __future__ import annotations

import os
import secrets
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass


@dataclass
class Place:
    """A line of a file, whose path starts at the root of the repository."""

    file: str
    line: int


def append(variable: str, text: str) -> None:
    """Adds a line to the file that the environment variable names."""
    with open(os.environ[variable], "a", encoding="utf-8", errors="replace") as file:
        print(text, file=file)


def set_output(name: str, value: str) -> None:
    append("GITHUB_OUTPUT", f"{name}={value}")


def escape(text: str) -> str:
    return text.replace("%", "%25").replace("\r", "%0D").replace("\n", "%0A")


def annotate_error(message: str, place: Place | None = None) -> None:
    properties = "title=seedlog"
    if place is not None:
        file = escape(place.file).replace(":", "%3A").replace(",", "%2C")
        properties += f",file={file},line={place.line:d}"
    print(f"::error {properties}::{escape(message)}", flush=True)


@contextmanager
def plain_log() -> Iterator[None]:
    """Keeps the runner from interpreting lines on stdout as workflow commands."""
    token = secrets.token_hex(16)
    print(f"::stop-commands::{token}", flush=True)
    try:
        yield
    finally:
        print(f"\n::{token}::", flush=True)
