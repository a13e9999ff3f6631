"""Debugs the replay of an example with a real debugger. Run it through scripts/test-debuggers.

Each check stops in the handler at the harmed input, waits there, and expects that the
application's clock has not moved, and that the same violation follows.
"""

import argparse
import json
import re
import socket
import subprocess
import sys
import time
from dataclasses import dataclass
from pathlib import Path
from typing import IO, Any, Protocol

MAX_HITS = 300
# The clock advances a little whenever the application reads it.
MAX_DRIFT_MS = 50


@dataclass
class Breakpoint:
    file: Path
    line: int


class Client(Protocol):
    def await_stop(self) -> None: ...
    def evaluate(self, expression: str) -> str: ...
    def read_clock(self) -> int: ...
    def resume(self) -> None: ...
    def finish(self) -> None: ...


def read_until(stream: IO[str] | None, pattern: str) -> re.Match[str]:
    assert stream is not None
    text = ""
    while not (match := re.search(pattern, text)):
        character = stream.read(1)
        if not character:
            raise EOFError(f"expected {pattern}, and got: {text}")
        text += character
    return match


class Terminal:
    """A debugger with a command line."""

    def __init__(self, command: list[str]) -> None:
        self.process = subprocess.Popen(
            command,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )

    def run(self, command: str, pattern: str) -> re.Match[str]:
        print(command, file=self.process.stdin, flush=True)
        return read_until(self.process.stdout, pattern)

    def resume(self) -> None:
        self.run("cont", "")

    def finish(self) -> None:
        self.process.kill()
        self.process.wait()


class Jdb(Terminal):
    def __init__(self, port: int, at: Breakpoint) -> None:
        super().__init__(["jdb", "-attach", f"127.0.0.1:{port}"])
        self.location = f"{at.file.stem}:{at.line}"
        read_until(self.process.stdout, r"Initializing jdb \.\.\.\n> ")
        self.run(f"stop at {self.location}", "Set breakpoint")

    def await_stop(self) -> None:
        read_until(self.process.stdout, r"(?s)Breakpoint hit.*main\[1\] ")

    def evaluate(self, expression: str) -> str:
        return self.run(f"print {expression}", r" = (.*)\n")[1]

    def read_clock(self) -> int:
        return int(self.evaluate("java.lang.System.currentTimeMillis()"))

    def finish(self) -> None:
        self.run(f"clear {self.location}", "Removed")
        self.resume()
        self.process.wait()


class NodeInspect(Terminal):
    def __init__(self, port: int, at: Breakpoint) -> None:
        super().__init__(["node", "inspect", f"127.0.0.1:{port}"])
        self.location = f"{json.dumps(at.file.name)}, {at.line}"
        read_until(self.process.stdout, r"(?s) ok\n.*debug> ")
        self.run(f"setBreakpoint({self.location})", rf"(?s)[>*] ?{at.line} .*debug> ")

    def await_stop(self) -> None:
        read_until(self.process.stdout, r"(?s)break in .*\n> ?\d+ .*debug> ")

    def evaluate(self, expression: str) -> str:
        return self.run(f"exec '<<' + {expression} + '>>'", r"<<(.*)>>")[1]

    def read_clock(self) -> int:
        return int(self.evaluate("Date.now()"))


class Debugpy:
    """Speaks the Debug Adapter Protocol as an editor does."""

    def __init__(self, port: int, at: Breakpoint) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port))
        self.stream = self.socket.makefile("rb")
        self.sequence = 0
        self.thread = 0
        self.request("initialize", adapterID="debugpy", pathFormat="path", linesStartAt1=True)
        self.send("attach", justMyCode=True)
        self.receive("event", "initialized")
        source = {"path": str(at.file)}
        self.request("setBreakpoints", source=source, breakpoints=[{"line": at.line}])
        self.request("configurationDone")

    def send(self, command: str, **arguments: object) -> None:
        self.sequence += 1
        message = {"seq": self.sequence, "type": "request", "command": command}
        body = json.dumps({**message, "arguments": arguments}).encode()
        self.socket.sendall(b"Content-Length: %d\r\n\r\n%b" % (len(body), body))

    def receive(self, key: str, value: object) -> dict[str, Any]:
        while True:
            length = int(self.stream.readline().split(b":")[1])
            self.stream.readline()
            message = json.loads(self.stream.read(length))
            if message.get(key) == value:
                assert message.get("success", True), message
                return dict(message.get("body", {}))

    def request(self, command: str, **arguments: object) -> dict[str, Any]:
        self.send(command, **arguments)
        return self.receive("request_seq", self.sequence)

    def await_stop(self) -> None:
        self.thread = self.receive("event", "stopped")["threadId"]

    def evaluate(self, expression: str) -> str:
        frame = self.request("stackTrace", threadId=self.thread)["stackFrames"][0]["id"]
        return str(self.request("evaluate", expression=expression, frameId=frame)["result"])

    def read_clock(self) -> int:
        return int(self.evaluate("__import__('time').time_ns() // 1000000"))

    def resume(self) -> None:
        self.send("continue", threadId=self.thread)

    def finish(self) -> None:
        self.request("disconnect")
        self.stream.close()
        self.socket.close()


def attach(port: int, at: Breakpoint) -> Client:
    if at.file.suffix == ".java":
        return Jdb(port, at)
    return Debugpy(port, at) if at.file.suffix == ".py" else NodeInspect(port, at)


def assert_only_on_loopback(port: int) -> None:
    tables = Path("/proc/net/tcp").read_text() + Path("/proc/net/tcp6").read_text()
    hosts = re.findall(rf"(\w+):{port:04X} \w+:0000 0A", tables)
    assert hosts == ["0100007F"], hosts


def stop_at_input(client: Client, expression: str, token: str) -> int:
    """Return the number of stops."""
    for hits in range(1, MAX_HITS):
        client.await_stop()
        if token in client.evaluate(expression):
            return hits
        client.resume()
    raise AssertionError(f"no handler got the input {token}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--wait", type=int, required=True, help="seconds at the breakpoint")
    parser.add_argument("--cause", required=True)
    parser.add_argument("--source", type=Path, required=True)
    parser.add_argument("--line", required=True, help="text of the line to stop at")
    parser.add_argument("--input", required=True, help="an expression for the input at that line")
    parser.add_argument("command", nargs="+", help="the replay")
    options = parser.parse_args()
    lines = enumerate(options.source.read_text().splitlines(), 1)
    number = next(number for number, line in lines if options.line in line)

    pipe = subprocess.PIPE
    command = [*options.command, "--debug", "--json"]
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=pipe, text=True) as sim:
        try:
            token = read_until(sim.stderr, r"before input (\d{9})")[1]
            port = int(read_until(sim.stderr, r"attach: .*127\.0\.0\.1:(\d+)\D")[1])
            assert_only_on_loopback(port)
            client = attach(port, Breakpoint(options.source.resolve(), number))
            print(file=sim.stdin, flush=True)
            hits = stop_at_input(client, options.input, token)
            before = client.read_clock()
            time.sleep(options.wait)
            drift = client.read_clock() - before
            client.finish()
            output, errors = sim.communicate()
        finally:
            sim.terminate()
    report = json.loads(output)
    print(
        f"input {token} at stop {hits}; {drift} ms passed in {options.wait} s; {report['summary']}"
    )
    is_same = report["cause"] == options.cause and "the same violation followed" in errors
    if drift > MAX_DRIFT_MS or not is_same or sim.returncode != 1:
        sys.exit(f"expected {options.cause} in every trial, and a clock that stands\n{errors}")


if __name__ == "__main__":
    main()
