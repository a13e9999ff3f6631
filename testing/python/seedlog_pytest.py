"""A pytest plugin that gives each test its own simulated Kafka cluster."""

from __future__ import annotations

import http.client
import json
import os
import shutil
import subprocess
import sysconfig
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

import pytest

# A command takes effect within 20 seconds.
_RESPONSE_TIMEOUT = 30.0


class SeedlogError(Exception):
    """The server could not start, or it rejected a command."""


class Server:
    """A `sim serve` process. It also ends if this process is killed."""

    def __init__(self) -> None:
        # The wheel installs `sim` next to the interpreter, which need not be on the PATH.
        path = os.pathsep.join([sysconfig.get_path("scripts"), *os.get_exec_path()])
        program = os.environ.get("SEEDLOG_SIM") or shutil.which("sim", path=path) or "sim"
        hint = "put seedlog's `sim` on the PATH, or set SEEDLOG_SIM to its location"
        command = [program, "serve", "--no-cluster", "--stop-on-eof"]
        try:
            self._process = subprocess.Popen(
                command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
            )
        except OSError as error:
            raise SeedlogError(f"cannot run {program}: {error.strerror}; {hint}") from None
        line = self._process.stdout.readline() if self._process.stdout else ""
        _, found, self._address = line.strip().partition("control: http://")
        if not found:
            self.close()
            raise SeedlogError(f"`{program} serve` did not start; {hint}")

    def close(self) -> None:
        """Stop the server and all of its clusters."""
        self._process.kill()
        self._process.communicate()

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
        __tracebackhide__ = True
        connection = http.client.HTTPConnection(self._address, timeout=timeout + _RESPONSE_TIMEOUT)
        try:
            connection.request(method, path, None if body is None else json.dumps(body))
            response = connection.getresponse()
            result: dict[str, Any] = json.load(response)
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


# The cluster of a test, and whether its verdict must be "held".
_CLUSTER = pytest.StashKey[tuple[Cluster, bool]]()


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
    cluster.close()


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line(
        "markers",
        "kafka_cluster(topics, set, scenario, seed, inject, check): configure the test's cluster",
    )


@pytest.hookimpl(trylast=True)
def pytest_runtest_call(item: pytest.Item) -> None:
    """Fail a test that has passed so far unless its cluster's verdict is "held"."""
    cluster, check = item.stash.get(_CLUSTER, (None, False))
    if cluster and check and (report := cluster.report())["verdict"] != "held":
        del item.stash[_CLUSTER]
        pytest.fail(report["text"], pytrace=False)


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_makereport(item: pytest.Item, call: pytest.CallInfo[None]) -> None:
    """Add the cluster's report to the output of a failed test."""
    if call.when == "call" and call.excinfo and _CLUSTER in item.stash:
        item.add_report_section("call", "seedlog", item.stash[_CLUSTER][0].report()["text"])
