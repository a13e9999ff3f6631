"""The fixtures and the marker."""

import subprocess
import sys
from pathlib import Path

import pytest
import seedlog_pytest
from clients import producer, read_all, send
from seedlog_pytest import Cluster, SeedlogError, Server


@pytest.mark.kafka_cluster(topics={"audit": 4}, set={"cluster.brokers": 5})
def test_the_marker_configures_the_cluster(kafka_cluster: Cluster) -> None:
    assert len(kafka_cluster.bootstrap.split(",")) == 5
    assert len(kafka_cluster.state()["topics"]["audit"]) == 4


def test_clusters_are_independent(kafka_cluster: Cluster, seedlog_server: Server) -> None:
    other = seedlog_server.cluster()
    assert send(producer(other), "a") == [0]
    other.inject("crash brokers")
    assert send(producer(kafka_cluster), "b") == [0]
    assert read_all(kafka_cluster) == ["b"]
    other.close()


def test_errors_have_the_message_of_the_server(kafka_cluster: Cluster) -> None:
    with pytest.raises(SeedlogError, match="leader-election"):
        kafka_cluster.inject("leader-elction topic=orders")
    with pytest.raises(TimeoutError, match="did not become true within 50ms"):
        kafka_cluster.wait("down(b1)", timeout=0.05)


def test_a_missing_program_is_explained(monkeypatch: pytest.MonkeyPatch) -> None:
    for program in ["/no/such/sim", "true"]:
        monkeypatch.setenv("SEEDLOG_SIM", program)
        with pytest.raises(SeedlogError, match="set SEEDLOG_SIM"):
            Server()


def test_the_verdict_decides_a_test(pytester: pytest.Pytester) -> None:
    pytester.makepyfile("""
        import pytest

        def test_rule_never_fires(kafka_cluster):
            kafka_cluster.inject("lost-end-txn")

        @pytest.mark.kafka_cluster(check=False)
        def test_unchecked(kafka_cluster):
            kafka_cluster.inject("lost-end-txn")

        def test_fails_by_itself(kafka_cluster):
            assert not kafka_cluster.bootstrap
    """)
    result = pytester.runpytest("-p", "seedlog_pytest")
    result.assert_outcomes(passed=1, failed=2)
    result.stdout.fnmatch_lines(["*lost-end-txn*never fired*", "*Captured seedlog*", "held *"])


@pytest.mark.parametrize("script", ["cat >/dev/null", "printf control; cat >/dev/null"])
def test_a_silent_program_times_out(
    script: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    program = tmp_path / "sim"
    program.write_text(f"#!/bin/sh\n{script}\n")
    program.chmod(0o755)
    monkeypatch.setenv("SEEDLOG_SIM", str(program))
    monkeypatch.setattr(seedlog_pytest, "_START_TIMEOUT", 0.2)
    with pytest.raises(SeedlogError, match="did not start within 0.2 seconds"):
        Server()


def test_the_plugin_loads_beside_a_module_named_http(tmp_path: Path) -> None:
    (tmp_path / "http.py").write_text("raise ImportError")
    register = """if True:
        import pytest, runpy, sys, types
        plugin = types.ModuleType("plugin")
        vars(plugin).update(runpy.run_path(sys.argv[1]))
        pytest.PytestPluginManager().register(plugin)
    """
    command = [sys.executable, "-c", register, seedlog_pytest.__file__]
    subprocess.run(command, cwd=tmp_path, check=True)


@pytest.mark.parametrize("plugins", [("other", "seedlog_pytest"), ("seedlog_pytest", "other")])
def test_an_unrelated_run_is_not_affected(
    plugins: tuple[str, str], pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SEEDLOG_SIM", "/no/such/sim")
    pytester.syspathinsert()
    pytester.makepyfile(
        other="""
            import pytest

            @pytest.fixture(scope="session")
            def kafka_cluster():
                return "theirs"
        """,
        test_unrelated="""
            import pytest

            @pytest.mark.kafka_cluster("theirs", size=3)
            def test_other_fixture(kafka_cluster):
                assert kafka_cluster == "theirs"

            def test_fails():
                assert False
        """,
    )
    result = pytester.runpytest("-p", plugins[0], "-p", plugins[1])
    result.assert_outcomes(passed=1, failed=1)


def test_a_dead_server_does_not_end_the_run(pytester: pytest.Pytester) -> None:
    pytester.makepyfile("""
        def test_loses_the_server(kafka_cluster, seedlog_server):
            seedlog_server.close()
            assert False

        def test_unrelated():
            pass
    """)
    result = pytester.runpytest("-p", "seedlog_pytest")
    result.assert_outcomes(passed=1, failed=1, errors=1)
    result.stdout.fnmatch_lines(["no report: `sim serve` did not respond*"])
