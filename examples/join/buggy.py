"""Adds the customer to each order, from a table in memory. Both topics are keyed by customer.

Bug: the offsets of the customers are committed, so the table is empty after a restart.
"""

from __future__ import annotations

import json
import os
from typing import Any

from confluent_kafka import (
    OFFSET_STORED,
    Consumer,
    KafkaError,
    KafkaException,
    Message,
    Producer,
    TopicPartition,
)

servers = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
# With several requests in flight, librdkafka can lose the first batch for a partition.
producer = Producer({"bootstrap.servers": servers, "enable.idempotence": True, "max.in.flight": 1})
settings = {
    "bootstrap.servers": servers,
    "auto.offset.reset": "earliest",
    "enable.auto.commit": False,
}


def parse(message: Message) -> dict[str, Any] | None:
    """Returns None for a bad record, which must not block those after it."""
    try:
        order = json.loads(message.value() or b"")
        return {field: order[field] for field in ("id", "amount")}
    except (ValueError, KeyError, TypeError) as error:
        print(f"skipped the record at offset {message.offset()}: {error!r}")
        return None


def load_customers() -> dict[bytes | None, object]:
    reader = Consumer({**settings, "group.id": "customer-table", "enable.partition.eof": True})
    topic = reader.list_topics("customers").topics["customers"]
    if topic.error:
        raise KafkaException(topic.error)
    unread = set(topic.partitions)
    reader.assign([TopicPartition("customers", number, OFFSET_STORED) for number in unread])
    table: dict[bytes | None, object] = {}
    while unread:
        for message in reader.consume(100, timeout=0.1):
            error = message.error()
            if not error:
                table[message.key()] = json.loads(message.value() or b"null")
            elif error.code() == KafkaError._PARTITION_EOF:
                unread -= {message.partition()}
            else:
                raise KafkaException(error)
    if table:
        reader.commit(asynchronous=False)
    reader.close()
    return table


def on_delivery(error: KafkaError | None, _message: Message) -> None:
    if error:
        raise KafkaException(error)


customers = load_customers()
consumer = Consumer({**settings, "group.id": "enrichment"})
consumer.subscribe(["orders"])
while True:
    messages = consumer.consume(100, timeout=0.1)
    if not messages:
        continue
    for message in messages:
        if message.error():
            raise KafkaException(message.error())
        if (order := parse(message)) is None:
            continue
        enriched = json.dumps({**order, "customer": customers.get(message.key())})
        producer.produce("enriched-orders", enriched, message.key(), on_delivery=on_delivery)
    producer.flush()
    consumer.commit(asynchronous=False)
