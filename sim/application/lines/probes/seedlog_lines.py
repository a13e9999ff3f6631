"""Records the first run of each line of a Python application. `log.rs` describes the format."""

from __future__ import annotations

import mmap
import os
import sys
from time import time

TYPE_CHECKING = False
if TYPE_CHECKING:
    from types import CodeType, FrameType

    from _typeshed import TraceFunction

LOG_BYTES = 1 << 24
# No standard tool has this ID.
MONITORING_TOOL = 4
LIBRARY_DIRECTORIES = ("/site-packages/", "/dist-packages/")


class Log:
    """A file that is mapped into memory, so a write needs no system call and outlasts SIGKILL."""

    def __init__(self, directory: str) -> None:
        self.directory = directory
        self.open()
        os.register_at_fork(after_in_child=self.open)

    def open(self) -> None:
        path = f"{self.directory}/python-{os.getpid()}-{time()}"
        try:
            with open(path, "x+b") as file:
                file.truncate(LOG_BYTES)
                self.memory = mmap.mmap(file.fileno(), LOG_BYTES)
        except OSError:
            self.memory = mmap.mmap(-1, 1)

    def write(self, entry: str) -> None:
        try:
            self.memory.write(os.fsencode(entry + "\n"))
        except ValueError:
            # The log is full.
            pass


def lines_of(code: CodeType) -> set[int]:
    """Return the lines that have instructions, including those of nested functions."""
    if sys.version_info >= (3, 10):
        lines = {line for _, _, line in code.co_lines() if line}
    else:
        import dis

        lines = {line for _, line in dis.findlinestarts(code)}
    for constant in code.co_consts:
        # Annotations are evaluated only on demand.
        if isinstance(constant, type(code)) and constant.co_name != "__annotate__":
            lines |= lines_of(constant)
    return lines


class Recorder:
    def __init__(self, directory: str, packages: list[str]) -> None:
        self.log = Log(directory)
        self.packages = set(packages)
        self.excluded = ("<", os.path.dirname(os.__file__) + "/", os.path.dirname(__file__) + "/")
        # The absolute path of each file of the application, and "" for other files.
        self.paths: dict[str, str] = {}
        self.seen: set[tuple[str, int]] = set()

    def is_own(self, path: str) -> bool:
        for directory in LIBRARY_DIRECTORIES:
            if directory in path:
                return path.rpartition(directory)[2].partition("/")[0] in self.packages
        return not path.startswith(self.excluded)

    def add_file(self, code: CodeType) -> str:
        """Is called for the first code that runs in a file, which is that of the module."""
        name = code.co_filename
        path = os.path.abspath(name) if self.is_own(name) else ""
        self.paths[name] = path
        if path:
            self.log.write(f"lines\t{','.join(map(str, lines_of(code)))}\t{path}")
        return path

    def add_line(self, code: CodeType, line: int) -> None:
        key = (code.co_filename, line)
        if key not in self.seen:
            self.seen.add(key)
            self.log.write(f"line\t{line}\t{int(time() * 1000)}\t{self.paths[code.co_filename]}")

    def monitor(self) -> None:
        """Use events that are disabled once they have occurred, so later runs cost nothing."""
        monitoring = sys.monitoring

        def on_start(code: CodeType, _offset: int) -> object:
            path = self.paths.get(code.co_filename)
            if path or (path is None and self.add_file(code)):
                monitoring.set_local_events(MONITORING_TOOL, code, monitoring.events.LINE)
            return monitoring.DISABLE

        def on_line(code: CodeType, line: int) -> object:
            self.add_line(code, line)
            return monitoring.DISABLE

        monitoring.use_tool_id(MONITORING_TOOL, "seedlog")
        monitoring.register_callback(MONITORING_TOOL, monitoring.events.PY_START, on_start)
        monitoring.register_callback(MONITORING_TOOL, monitoring.events.LINE, on_line)
        monitoring.set_events(MONITORING_TOOL, monitoring.events.PY_START)

    def trace(self) -> None:
        """Use a trace function, which Python before 3.12 calls for every function."""
        import threading

        find_path = self.paths.get

        def on_line(frame: FrameType, event: str, _argument: object) -> TraceFunction:
            if event == "line":
                self.add_line(frame.f_code, frame.f_lineno)
            return on_line

        def on_call(frame: FrameType, _event: str, _argument: object) -> TraceFunction | None:
            path = find_path(frame.f_code.co_filename)
            return on_line if path or (path is None and self.add_file(frame.f_code)) else None

        threading.settrace(on_call)
        sys.settrace(on_call)


def start(directory: str) -> None:
    with open(os.path.join(os.path.dirname(__file__), "python-packages"), "rb") as file:
        recorder = Recorder(directory, os.fsdecode(file.read()).split())
    if hasattr(sys, "monitoring"):
        recorder.monitor()
    else:
        recorder.trace()
