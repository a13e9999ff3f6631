"""Writes an invoice for each order.

Fix: offsets are committed after the broker has acknowledged every invoice.
"""

from __future__ import annotations

import json
import os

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
        order = json.loads(message.value() or b"")
        invoice = json.dumps({"order": order["id"], "total": order["amount"]})
        producer.produce("invoices", invoice, message.key(), on_delivery=on_delivery)
    producer.flush()
    consumer.commit(asynchronous=False)
