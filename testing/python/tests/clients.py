"""Stock clients for the tests, and what they see."""

import logging
import time
from collections.abc import Callable

from confluent_kafka import Consumer, KafkaError, Message, Producer, TopicPartition
from seedlog_pytest import Cluster

TIMEOUT = 30


class Log(logging.Logger):
    """Collects the debug log of a client, which has the errors that it handles by itself."""

    def __init__(self) -> None:
        super().__init__("client")
        self.text = ""

    def handle(self, record: logging.LogRecord) -> None:
        self.text += record.getMessage() + "\n"


def settings(cluster: Cluster, client: str, more: dict[str, object]) -> dict[str, object]:
    common = {"bootstrap.servers": cluster.bootstrap, "client.id": client, "logger": Log()}
    return common | {key.replace("_", "."): value for key, value in more.items()}


def producer(cluster: Cluster, **more: object) -> Producer:
    return Producer(settings(cluster, "writer", {"linger.ms": 0, **more}))


def consumer(cluster: Cluster, is_member: bool = True, **more: object) -> Consumer:
    """Return a member of the group `billing` that reads `orders`."""
    own = {"group.id": "billing", "auto.offset.reset": "earliest", "enable.auto.commit": False}
    member = Consumer(settings(cluster, "reader", {**own, "fetch.wait.max.ms": 50, **more}))
    if is_member:
        member.subscribe(["orders"])
    return member


def send(writer: Producer, *values: str) -> list[int | str]:
    """Send each value in its own request. Return the offsets, or the names of the errors."""
    results: list[int | str] = []

    def delivered(error: KafkaError | None, message: Message) -> None:
        results.append(error.name() if error else message.offset())

    for value in values:
        writer.produce("orders", value, partition=0, on_delivery=delivered)
        assert writer.flush(TIMEOUT) == 0
    return results


def until(is_done: Callable[[], object], step: Callable[[], object]) -> None:
    deadline = time.monotonic() + TIMEOUT
    while not is_done():
        assert time.monotonic() < deadline, "timed out"
        step()


def receive(member: Consumer, count: int) -> list[str]:
    found: list[Message] = []
    until(lambda: len(found) == count, lambda: found.extend(member.consume(1, 0.1)))
    return [message.value().decode() for message in found]


def read_all(cluster: Cluster) -> list[str]:
    """Return the committed values of orders-0."""
    own = {"group.id": "audit", "enable.auto.commit": False, "enable.partition.eof": True}
    reader = Consumer(settings(cluster, "audit", {**own, "fetch.wait.max.ms": 10}))
    reader.assign([TopicPartition("orders", 0, 0)])
    found: list[Message] = []
    until(lambda: found and found[-1].error(), lambda: found.extend(reader.consume(1, 0.1)))
    reader.close()
    assert found.pop().error().code() == KafkaError._PARTITION_EOF
    return [message.value().decode() for message in found]
