"""Loaded into a Python application to record its lines, print its stacks or accept a debugger."""

import os
import sys


def print_tasks(_signal: int, _frame: object) -> None:
    """Print each asyncio task as faulthandler prints a thread."""
    asyncio = sys.modules.get("asyncio")
    if asyncio is None:
        return
    import gc

    for task in gc.get_objects():
        if not issubclass(type(task), asyncio.Task) or task.done():
            continue
        lines = []
        awaited = task.get_coro()
        while True:
            frame = getattr(awaited, "cr_frame", None) or getattr(awaited, "gi_frame", None)
            if frame is None:
                break
            code = frame.f_code
            lines.append(f'  File "{code.co_filename}", line {frame.f_lineno} in {code.co_name}\n')
            awaited = getattr(awaited, "cr_await", None) or getattr(awaited, "gi_yieldfrom", None)
        header = f"Task {id(task):#x} (most recent call first):\n"
        os.write(2, (header + "".join(reversed(lines))).encode(errors="replace"))


def listen(port: int) -> None:
    """Accept a debugger, unless a parent process already does."""
    import importlib
    import socket

    try:
        with socket.socket() as probe:
            probe.bind(("127.0.0.1", port))
        debugpy = importlib.import_module("debugpy")
    except (OSError, ImportError):
        return
    debugpy.listen(("127.0.0.1", port), in_process_debug_adapter=True)


def load_hidden_module() -> None:
    """Run the module with this name that Python would otherwise have found."""
    sys.path.remove(os.path.dirname(__file__))
    own = sys.modules.pop(__name__)
    try:
        __import__(__name__)
    except ModuleNotFoundError:
        pass
    finally:
        sys.modules.setdefault(__name__, own)


def print_stacks_at_signal() -> None:
    import faulthandler
    import signal

    signal.signal(signal.SIGVTALRM, print_tasks)
    faulthandler.register(signal.SIGVTALRM, all_threads=True, chain=True)


def record_lines(directory: str) -> None:
    try:
        __import__("seedlog_lines").start(directory)
    except (OSError, SyntaxError, ValueError):
        # Python is too old, or another tool has the ID. The report says that it has no lines.
        return


if "SEEDLOG_LINES" in os.environ:
    record_lines(os.environ["SEEDLOG_LINES"])
load_hidden_module()
if "SEEDLOG_PYTHON_PORT" in os.environ:
    listen(int(os.environ["SEEDLOG_PYTHON_PORT"]))
elif "SEEDLOG_PYTHON_STACKS" in os.environ:
    print_stacks_at_signal()
