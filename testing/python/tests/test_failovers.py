"""kcat and confluent-kafka keep working while leaders and coordinators fail."""

import subprocess
from collections.abc import Iterator

import pytest
from clients import TIMEOUT, consumer, producer, read_all, receive, send
from confluent_kafka import ConsumerGroupTopicPartitions, TopicPartition
from confluent_kafka.admin import AdminClient
from seedlog_pytest import Cluster

CLAIMS = {"claims.lost": 0, "claims.duplicated": 0, "claims.skipped": 0}


def failures(cluster: Cluster) -> Iterator[None]:
    """Yield before the first failure, and during each one."""
    yield
    cluster.inject("leader-election topic=orders")
    yield
    cluster.inject("coordinator-move group=billing")
    yield
    for broker in ["leader(orders-0)", "group_coordinator(billing)"]:
        cluster.inject(f"crash {broker}")
        yield
        cluster.inject("start [b1, b2, b3]")
        cluster.wait("isr(orders-0) == [b1, b2, b3]")


@pytest.mark.kafka_cluster(set=CLAIMS)
@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_confluent_kafka(kafka_cluster: Cluster, protocol: str) -> None:
    writer = producer(kafka_cluster, enable_idempotence=True, compression_type="zstd")
    member = consumer(kafka_cluster, group_protocol=protocol, enable_auto_commit=True)
    for number, _ in enumerate(failures(kafka_cluster)):
        # The simulator's own records also begin with "#".
        value = f"#{number}" * 100
        assert send(writer, value) == [number]
        assert receive(member, 1) == [value]
    member.close()


@pytest.mark.kafka_cluster(set=CLAIMS)
def test_kcat(kafka_cluster: Cluster) -> None:
    kcat = ["timeout", "60", "kcat", "-b", kafka_cluster.bootstrap, "-q", "-E"]
    group = ["-u", "-X", "auto.offset.reset=earliest", "-c", "5", "-G", "billing", "orders"]
    with subprocess.Popen([*kcat, *group], stdout=subprocess.PIPE, text=True) as member:
        for number, _ in enumerate(failures(kafka_cluster)):
            codec, value = ["none", "gzip", "snappy", "lz4", "zstd"][number], f"{number}" * 500
            write = [*kcat, "-P", "-t", "orders", "-z", codec, "-X", "enable.idempotence=true"]
            subprocess.run(write, input=value, text=True, check=True)
            assert member.stdout.readline() == value + "\n"
    assert member.returncode == 0


@pytest.mark.kafka_cluster(set=CLAIMS)
def test_a_transaction_survives_its_coordinator(kafka_cluster: Cluster) -> None:
    writer = producer(kafka_cluster, transactional_id="payments")
    writer.init_transactions(TIMEOUT)
    writer.begin_transaction()
    send(writer, "a", "b")
    kafka_cluster.inject("on EndTxn do crash transaction_coordinator(payments)")
    writer.commit_transaction(TIMEOUT)
    assert read_all(kafka_cluster) == ["a", "b"]


def test_a_commit_past_the_fetched_records_is_reported(kafka_cluster: Cluster) -> None:
    writer, member = producer(kafka_cluster), consumer(kafka_cluster)
    send(writer, "a")
    assert receive(member, 1) == ["a"]
    kafka_cluster.inject("on Fetch response times=all hold")
    send(writer, "b", "c")
    member.commit(offsets=[TopicPartition("orders", 0, 3)], asynchronous=False)
    totals = kafka_cluster.report()["totals"]
    assert (totals["commits_past_fetch"], totals["skipped"]) == (1, 2)
    member.close()


@pytest.mark.kafka_cluster(set=CLAIMS)
def test_another_client_may_commit_what_one_has_fetched(kafka_cluster: Cluster) -> None:
    send(producer(kafka_cluster), "a", "b")
    reader = consumer(kafka_cluster, is_member=False, group_id="unused")
    reader.assign([TopicPartition("orders", 0)])
    assert receive(reader, 2) == ["a", "b"]
    admin = AdminClient({"bootstrap.servers": kafka_cluster.bootstrap})
    for offset in [1, 2]:
        offsets = ConsumerGroupTopicPartitions("billing", [TopicPartition("orders", 0, offset)])
        admin.alter_consumer_group_offsets([offsets])["billing"].result(TIMEOUT)
    reader.close()
