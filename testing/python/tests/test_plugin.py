"""The fixtures and the marker."""

import pytest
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
