"""A pytest plugin that gives each test its own simulated Kafka cluster.

pytest imports this module in every run of an environment that has the wheel. It must therefore
not affect tests that do not use its fixtures.
"""

import contextlib
import json
import os
import selectors
import shutil
import subprocess
import sysconfig
import time
from collections.abc import Iterator, Mapping, Sequence
from typing import IO, Any

import pytest

# A command takes effect within 20 seconds.
_RESPONSE_TIMEOUT = 30.0
_START_TIMEOUT = 30.0


class SeedlogError(Exception):
    """The server did not start or respond, or it rejected a command."""


def _read_line(stream: IO[bytes], timeout: float) -> str | None:
    """Return the first line of a pipe, or `None` if the timeout expires first."""
    deadline = time.monotonic() + timeout
    data = b""
    with selectors.DefaultSelector() as selector:
        selector.register(stream, selectors.EVENT_READ)
        while b"\n" not in data:
            remaining = deadline - time.monotonic()
            if remaining <= 0 or not selector.select(remaining):
                return None
            chunk = os.read(stream.fileno(), 4096)
            if not chunk:
                break
            data += chunk
    return data.partition(b"\n")[0].decode(errors="replace")


class Server:
    """A `sim serve` process. It also ends if this process is killed."""

    def __init__(self) -> None:
        # The wheel installs `sim` next to the interpreter, which need not be on the PATH.
        path = os.pathsep.join([sysconfig.get_path("scripts"), *os.get_exec_path()])
        program = os.environ.get("SEEDLOG_SIM") or shutil.which("sim", path=path) or "sim"
        hint = "put seedlog's `sim` on the PATH, or set SEEDLOG_SIM to its location"
        command = [program, "serve", "--no-cluster", "--stop-on-eof"]
        try:
            self._process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        except OSError as error:
            raise SeedlogError(f"cannot run {program}: {error.strerror}; {hint}") from None
        line = _read_line(self._process.stdout, _START_TIMEOUT) if self._process.stdout else ""
        _, found, self._address = (line or "").strip().partition("control: http://")
        if not found:
            self.close()
            within = f" within {_START_TIMEOUT:g} seconds" if line is None else ""
            raise SeedlogError(f"`{program} serve` did not start{within}; {hint}")

    def close(self) -> None:
        """Stop the server and all of its clusters."""
        self._process.kill()
        # Do not read to the end: a child of a wrapper script could keep the pipe open.
        for pipe in (self._process.stdin, self._process.stdout):
            if pipe:
                pipe.close()
        self._process.wait()

    def cluster(
        self,
        *,
        topics: Mapping[str, int] | None = None,
        set: Mapping[str, str | int | bool] | None = None,
        scenario: str | None = None,
        seed: int | None = None,
        inject: Sequence[str] = (),
    ) -> Cluster:
        """Create a cluster. `scenario` is the text of a scenario file, and `set` overrides it."""
        body = {
            "topics": dict(topics or {}),
            "set": dict(set or {}),
            "scenario": scenario,
            "seed": seed,
            "inject": [inject] if isinstance(inject, str) else list(inject),
        }
        created = self.request("POST", "/clusters", body)
        return Cluster(self, created["id"], created["bootstrap"])

    def request(
        self, method: str, path: str, body: object = None, timeout: float = 0
    ) -> dict[str, Any]:
        """Call the control API, and return the response."""
        # An import at the top would conflict with a module named `http` in an unrelated project.
        # So would a lazy one, because pytest reads every attribute of a plugin.
        import http.client

        __tracebackhide__ = True
        connection = http.client.HTTPConnection(self._address, timeout=timeout + _RESPONSE_TIMEOUT)
        try:
            connection.request(method, path, None if body is None else json.dumps(body))
            response = connection.getresponse()
            result: dict[str, Any] = json.load(response)
        except (OSError, http.client.HTTPException) as error:
            raise SeedlogError(
                f"`sim serve` did not respond ({error}); check its standard error"
            ) from None
        finally:
            connection.close()
        if response.status == http.client.REQUEST_TIMEOUT:
            raise TimeoutError(result["error"])
        if response.status >= http.client.BAD_REQUEST:
            raise SeedlogError(result["error"])
        return result


class Cluster:
    """A simulated cluster. `bootstrap` is the value for `bootstrap.servers`."""

    def __init__(self, server: Server, number: str, bootstrap: str) -> None:
        self._server = server
        self._path = f"/clusters/{number}"
        self.bootstrap = bootstrap

    def inject(self, command: str) -> str:
        """Run an action, or add a named fault or a rule. `sim do --list` describes them."""
        __tracebackhide__ = True
        response = self._server.request("POST", f"{self._path}/inject", {"command": command})
        return str(response["result"])

    def wait(self, condition: str, timeout: float = 30) -> None:
        """Wait until a condition is true. Raise `TimeoutError` after `timeout` seconds."""
        __tracebackhide__ = True
        body = {"condition": condition, "timeout": f"{round(timeout * 1000)}ms"}
        self._server.request("POST", f"{self._path}/wait", body, timeout)

    def state(self) -> dict[str, Any]:
        """Return the brokers, topics, groups, transactions, clients and rules."""
        return self._server.request("GET", self._path)

    def report(self) -> dict[str, Any]:
        """Return the report so far, with the keys `verdict`, `totals`, `rules` and `text`."""
        return self._server.request("GET", f"{self._path}/report")

    def close(self) -> None:
        """Delete the cluster."""
        self._server.request("DELETE", self._path)


# The cluster of a test item, and whether its verdict must be "held".
_CLUSTER = pytest.StashKey[tuple[Cluster | None, bool]]()


@pytest.fixture(scope="session")
def seedlog_server() -> Iterator[Server]:
    """The server that runs the clusters of this test process."""
    server = Server()
    yield server
    server.close()


@pytest.fixture
def kafka_cluster(seedlog_server: Server, request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """A simulated Kafka cluster for this test, configured by the `kafka_cluster` marker."""
    options: dict[str, Any] = {}
    for marker in reversed(list(request.node.iter_markers("kafka_cluster"))):
        options.update(marker.kwargs)
    check = options.pop("check", True)
    cluster = seedlog_server.cluster(**options)
    request.node.stash[_CLUSTER] = (cluster, check)
    yield cluster
    request.node.stash[_CLUSTER] = (None, False)
    cluster.close()


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line(
        "markers",
        "kafka_cluster(topics, set, scenario, seed, inject, check): configure the test's cluster",
    )


@pytest.hookimpl(trylast=True)
def pytest_sessionstart(session: pytest.Session) -> None:
    """Give precedence to another plugin's fixture that is also named `kafka_cluster`."""
    # Plugins load in no fixed order, and the last one wins. pytest has no public API for the
    # order of definitions, so do nothing if its internals differ.
    manager: Any = getattr(session, "_fixturemanager", None)
    with contextlib.suppress(AttributeError, LookupError, TypeError):
        # pytest 9.2 keeps a list for each node, and uses its first entry instead of its last.
        by_node = hasattr(manager, "_arg2node2fixturedefs")
        if by_node:
            definitions = manager._arg2node2fixturedefs["kafka_cluster"][session]
        else:
            definitions = manager._arg2fixturedefs["kafka_cluster"]
        own = [at for at, it in enumerate(definitions) if it.func.__module__ == __name__]
        if by_node:
            definitions.append(definitions.pop(own[-1]))
        else:
            definitions.insert(0, definitions.pop(own[0]))


@pytest.hookimpl(trylast=True)
def pytest_runtest_call(item: pytest.Item) -> None:
    """Fail a test that has passed so far unless its cluster's verdict is "held"."""
    cluster, check = item.stash.get(_CLUSTER, (None, False))
    if cluster and check:
        report = cluster.report()
        if report["verdict"] != "held":
            item.stash[_CLUSTER] = (None, False)
            pytest.fail(report["text"], pytrace=False)


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_makereport(item: pytest.Item, call: pytest.CallInfo[None]) -> None:
    """Add the cluster's report to the output of a failed test."""
    cluster, _ = item.stash.get(_CLUSTER, (None, False))
    if cluster and call.when == "call" and call.excinfo:
        # An exception in this hook would end the whole run.
        try:
            text = cluster.report()["text"]
        except (SeedlogError, TimeoutError, ValueError) as error:
            text = f"no report: {error}"
        item.add_report_section("call", "seedlog", text)
