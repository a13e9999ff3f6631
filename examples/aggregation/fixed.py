"""Keeps the total of the payments of each key, and restores it from the output topic.

Fix: totals and offsets are written in one transaction. Any error ends the process, so a total
from an aborted transaction never stays in memory.
"""

from __future__ import annotations

import json
import os
import signal

from confluent_kafka import Consumer, KafkaException, Message, Producer, TopicPartition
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


class Task:
    """The state of one assigned partition."""

    def __init__(self, partition: int) -> None:
        self.partition = partition
        self.batch: list[Message] = []
        self.producer = Producer(
            {
                "bootstrap.servers": servers,
                "transactional.id": f"totals-{partition}",
                # With several requests in flight, librdkafka can lose the first batch.
                "max.in.flight": 1,
            }
        )
        # Fence the previous owner and end its transaction before reading what it wrote.
        self.producer.init_transactions()
        self.totals = restore(servers, partition)

    def process(self) -> None:
        self.producer.begin_transaction()
        for message in self.batch:
            key = message.key()
            self.totals[key] += json.loads(message.value() or b"")["amount"]
            total = json.dumps({"total": self.totals[key]})
            self.producer.produce("totals", total, key, self.partition)
        offsets = [TopicPartition("payments", self.partition, (self.batch[-1].offset() or 0) + 1)]
        # After a broker crash, this call can block for ten minutes, whatever its timeout is
        # (librdkafka issues 5511 and 5456). The alarm then ends the process.
        signal.alarm(30)
        self.producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata())
        signal.alarm(0)
        self.producer.commit_transaction()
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
