"""Writes an invoice for each order.

Bug: offsets are committed while the invoices may still be in the producer's buffer.
"""

from __future__ import annotations

import json
import os
from typing import Any

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer

servers = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
# With several requests in flight, librdkafka can lose the first batch for a partition.
producer = Producer({"bootstrap.servers": servers, "enable.idempotence": True, "max.in.flight": 1})
consumer = Consumer(
    {
        "bootstrap.servers": servers,
        "group.id": "billing",
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
    }
)


def parse(message: Message) -> dict[str, Any] | None:
    """Returns None for a bad record, which must not block those after it."""
    try:
        order = json.loads(message.value() or b"")
        return {field: order[field] for field in ("id", "amount")}
    except (ValueError, KeyError, TypeError) as error:
        print(f"skipped the record at offset {message.offset()}: {error!r}")
        return None


def on_delivery(error: KafkaError | None, _message: Message) -> None:
    if error:
        raise KafkaException(error)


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
        invoice = json.dumps({"order": order["id"], "total": order["amount"]})
        producer.produce("invoices", invoice, message.key(), on_delivery=on_delivery)
    consumer.commit(asynchronous=False)
    producer.flush()
