"""What confluent-kafka sees of each named fault, and the request at which the fault fires."""

import time
from collections.abc import Callable

import pytest
from clients import TIMEOUT, Log, consumer, producer, read_all, receive, send, until
from confluent_kafka import Consumer, KafkaException, Producer
from seedlog_pytest import Cluster

RUNS = [0, *(pytest.param(run, marks=pytest.mark.slow) for run in range(1, 20))]
PROTOCOLS = ["classic", "consumer"]
SECOND_WRITE = 'Produce request 2 from client "writer" for orders-0'
COMMIT = 'OffsetCommit request 1 from client "reader" for orders-0, group "billing"'


@pytest.fixture(params=RUNS)
def cluster(kafka_cluster: Cluster) -> Cluster:
    """Repeat each test 20 times."""
    return kafka_cluster


def fired_at(cluster: Cluster) -> str:
    """Return the message at which the only rule has fired."""
    [rule] = cluster.report()["rules"]
    cluster.wait(f"fired({rule['name']}) == 1")
    return rule["event"]


def total(cluster: Cluster, key: str) -> int:
    return cluster.report()["totals"][key]


def leader(cluster: Cluster) -> str:
    return cluster.state()["topics"]["orders"][0]["leader"]


def error_of(call: Callable[[], object]) -> str:
    with pytest.raises(KafkaException) as raised:
        call()
    return raised.value.args[0].name()


def commit(member: Consumer) -> int:
    [partition] = member.commit(asynchronous=False)
    return partition.offset


def open_transaction(cluster: Cluster, **more: object) -> Producer:
    writer = producer(cluster, transactional_id="payments", **more)
    writer.init_transactions(TIMEOUT)
    writer.begin_transaction()
    assert send(writer, "a") == [0]
    return writer


def test_leader_election(cluster: Cluster) -> None:
    before, log = leader(cluster), Log()
    cluster.inject("leader-election nth=2")
    assert send(producer(cluster, logger=log, debug="msg"), "a", "b") == [0, 1]
    assert "Not leader" in log.text
    assert leader(cluster) != before
    assert fired_at(cluster) == SECOND_WRITE


def test_broker_outage(cluster: Cluster) -> None:
    before, log = leader(cluster), Log()
    cluster.inject("broker-outage nth=2")
    assert send(producer(cluster, logger=log, debug="broker"), "a", "b") == [0, 1]
    assert "Disconnected" in log.text and "Connection refused" in log.text
    assert leader(cluster) != before
    assert fired_at(cluster) == SECOND_WRITE
    cluster.inject("remove broker-outage")
    cluster.wait(f"isr(orders-0) has {before}")


def test_not_enough_replicas(cluster: Cluster) -> None:
    cluster.inject("not-enough-replicas nth=2 for=1s")
    assert send(producer(cluster, retries=0), "a", "b") == [0, "NOT_ENOUGH_REPLICAS"]
    assert send(producer(cluster), "c") == [1]
    assert fired_at(cluster) == SECOND_WRITE


@pytest.mark.kafka_cluster(set={"claims.lost": 0}, check=False)
def test_unclean_election(cluster: Cluster) -> None:
    cluster.inject("unclean-election nth=2")
    writer = producer(cluster, acks=1)
    assert send(writer, "a", "b") == [0, 1]
    assert fired_at(cluster) == SECOND_WRITE
    assert send(writer, "c") == [1]
    cluster.wait("isr(orders-0) == [b1, b2, b3]")
    assert read_all(cluster) == ["a", "c"]
    assert (cluster.report()["verdict"], total(cluster, "lost")) == ("violated", 1)


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_coordinator_move(cluster: Cluster, protocol: str) -> None:
    send(producer(cluster), "a")
    log = Log()
    member = consumer(cluster, group_protocol=protocol, logger=log, debug="cgrp")
    assert receive(member, 1) == ["a"]
    before = cluster.state()["groups"]["billing"]
    cluster.inject("coordinator-move")
    assert commit(member) == 1
    member.poll(0)
    assert "Not coordinator: OffsetCommitRequest failed" in log.text
    after = cluster.state()["groups"]["billing"]
    assert after["coordinator"] != before["coordinator"] and after["members"] == before["members"]
    assert fired_at(cluster) == COMMIT
    member.close()


def test_rebalance_during_commit(cluster: Cluster) -> None:
    send(producer(cluster), "a")
    member = consumer(cluster, heartbeat_interval_ms=100)
    assert receive(member, 1) == ["a"]
    cluster.inject("rebalance-during-commit")
    assert error_of(lambda: commit(member)) == "REBALANCE_IN_PROGRESS"
    assert receive(member, 1) == ["a"]
    assert cluster.state()["groups"]["billing"]["generation"] > 1
    assert fired_at(cluster) == COMMIT
    member.close()


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_member_expired(cluster: Cluster, protocol: str) -> None:
    send(producer(cluster), "a")
    member = consumer(cluster, group_protocol=protocol)
    assert receive(member, 1) == ["a"]
    cluster.inject("member-expired")
    assert error_of(lambda: commit(member)) == "UNKNOWN_MEMBER_ID"
    assert receive(member, 1) == ["a"]
    assert fired_at(cluster) == COMMIT
    member.close()


def test_producer_fenced(cluster: Cluster) -> None:
    cluster.inject("producer-fenced")
    writer = open_transaction(cluster)
    assert error_of(lambda: writer.commit_transaction(TIMEOUT)) == "_FENCED"
    assert read_all(cluster) == []
    assert (
        fired_at(cluster) == 'EndTxn request 1 from client "writer" for transactional ID "payments"'
    )


@pytest.mark.parametrize(("idempotent", "values"), [(False, "abb"), (True, "ab")])
def test_lost_produce_response(cluster: Cluster, idempotent: bool, values: str) -> None:
    cluster.inject("lost-produce-response nth=2")
    assert send(producer(cluster, enable_idempotence=idempotent), "a", "b") == [0, len(values) - 1]
    assert read_all(cluster) == list(values)
    assert total(cluster, "duplicated") == len(values) - 2
    assert fired_at(cluster) == 'Produce response 2 to client "writer" for orders-0'


def test_lost_end_txn(cluster: Cluster) -> None:
    cluster.inject("lost-end-txn")
    log = Log()
    writer = open_transaction(cluster, logger=log, debug="protocol")
    assert total(cluster, "open_transactions") == 1
    writer.commit_transaction(TIMEOUT)
    writer.poll(0)
    assert log.text.count("Sent EndTxnRequest") == 2
    assert (read_all(cluster), total(cluster, "open_transactions")) == (["a"], 0)
    assert (
        fired_at(cluster) == 'EndTxn response 1 to client "writer" for transactional ID "payments"'
    )


def test_slow_broker(cluster: Cluster) -> None:
    cluster.inject("slow-broker nth=2 by=700ms")
    writer = producer(cluster)
    assert send(writer, "a") == [0]
    started = time.monotonic()
    assert send(writer, "b") == [1]
    assert time.monotonic() - started >= 0.7
    assert fired_at(cluster) == SECOND_WRITE


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_offsets_expired_under_a_member(kafka_cluster: Cluster, protocol: str) -> None:
    send(producer(kafka_cluster), "a")
    member = consumer(kafka_cluster, group_protocol=protocol)
    assert receive(member, 1) == ["a"] and commit(member) == 1
    kafka_cluster.inject("offsets-expired group=billing")
    assert receive(member, 1) == ["a"]
    member.close()


def test_offsets_expired(cluster: Cluster) -> None:
    writer = producer(cluster)
    send(writer, "a")
    member = consumer(cluster)
    assert receive(member, 1) == ["a"] and commit(member) == 1
    member.close()
    send(writer, "b", "c")
    cluster.inject("offsets-expired")
    member = consumer(cluster, auto_offset_reset="latest")
    until(lambda: total(cluster, "skipped") == 2, lambda: member.poll(0.1))
    send(writer, "d")
    assert receive(member, 1) == ["d"]
    assert fired_at(cluster) == 'JoinGroup request 1 from client "reader" for group "billing"'
    member.close()
