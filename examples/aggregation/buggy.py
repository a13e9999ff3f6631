"""Keeps the total of the payments of each key, and restores it from the output topic.

Bug: totals are written before the offsets are committed. After a crash between the two, the
restored totals already include payments that are delivered again.
"""

from __future__ import annotations

import json
import os

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition
from state import restore

servers = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
consumer = Consumer(
    {
        "bootstrap.servers": servers,
        "group.id": "totals",
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
    }
)


def on_delivery(error: KafkaError | None, _message: Message) -> None:
    if error:
        raise KafkaException(error)


class Task:
    """The state of one assigned partition."""

    def __init__(self, partition: int) -> None:
        self.partition = partition
        self.batch: list[Message] = []
        self.producer = Producer(
            {
                "bootstrap.servers": servers,
                "enable.idempotence": True,
                # With several requests in flight, librdkafka can lose the first batch.
                "max.in.flight": 1,
            }
        )
        self.totals = restore(servers, partition)

    def process(self) -> None:
        for message in self.batch:
            key = message.key()
            self.totals[key] += json.loads(message.value() or b"")["amount"]
            total = json.dumps({"total": self.totals[key]})
            self.producer.produce("totals", total, key, self.partition, on_delivery=on_delivery)
        offsets = [TopicPartition("payments", self.partition, (self.batch[-1].offset() or 0) + 1)]
        self.producer.flush()
        consumer.commit(offsets=offsets, asynchronous=False)
        self.batch.clear()


tasks: dict[int | None, Task] = {}


def on_assign(_consumer: Consumer, partitions: list[TopicPartition]) -> None:
    tasks.update({each.partition: Task(each.partition) for each in partitions})


# A rebalance revokes every partition. Records that were polled before it are fetched again.
consumer.subscribe(["payments"], on_assign=on_assign, on_revoke=lambda *_: tasks.clear())
while True:
    for _ in range(100):
        message = consumer.poll(0.02)
        if message is None:
            break
        if message.error():
            raise KafkaException(message.error())
        tasks[message.partition()].batch.append(message)
    for task in tasks.values():
        if task.batch:
            task.process()
