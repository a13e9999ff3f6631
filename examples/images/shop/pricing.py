"""Writes an invoice for each order."""

from __future__ import annotations

import json
import os
from pathlib import Path

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer

servers = os.environ["BROKERS"]
prices = json.loads(Path("/etc/shop/prices.json").read_text())
producer = Producer({"bootstrap.servers": servers, "enable.idempotence": True, "max.in.flight": 1})
consumer = Consumer(
    {
        "bootstrap.servers": servers,
        "group.id": "pricing",
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
    }
)


def on_delivery(error: KafkaError | None, _message: Message) -> None:
    if error:
        raise KafkaException(error)


consumer.subscribe(["orders"])
while True:
    message = consumer.poll(0.5)
    if message is None or message.error():
        continue
    order = json.loads(message.value() or b"")
    invoice = {"id": order["id"], "total": order["amount"] * prices["unit"]}
    producer.produce("invoices", json.dumps(invoice), message.key(), on_delivery=on_delivery)
    producer.flush()
    consumer.commit(asynchronous=False)
