"""Saves each order in /var/spool/orders before it commits, and writes its invoice from there.

That is safe only if a restart finds those files.
"""

from __future__ import annotations

import os
from pathlib import Path

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer

servers = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
producer = Producer(
    {
        "bootstrap.servers": servers,
        "enable.idempotence": True,
        "max.in.flight": 1,
        # An invoice is as large as its order, and the default is below the limit of the brokers.
        "message.max.bytes": 2_000_000,
    }
)
consumer = Consumer(
    {
        "bootstrap.servers": servers,
        "group.id": "billing",
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
    }
)
spool = Path("/var/spool/orders")
spool.mkdir(parents=True, exist_ok=True)


def on_delivery(error: KafkaError | None, _message: Message) -> None:
    if error:
        raise KafkaException(error)


def send_spooled() -> None:
    paths = list(spool.glob("*.json"))
    for path in paths:
        try:
            producer.produce("invoices", path.read_bytes(), on_delivery=on_delivery)
        except FileNotFoundError:
            continue  # Another instance has sent it.
    producer.flush()
    for path in paths:
        path.unlink(missing_ok=True)


consumer.subscribe(["orders"])
while True:
    send_spooled()
    orders = consumer.consume(100, timeout=0.5)
    for order in orders:
        if order.error():
            raise KafkaException(order.error())
        draft = spool / f"{os.urandom(8).hex()}.draft"
        draft.write_bytes(order.value() or b"")
        draft.rename(draft.with_suffix(".json"))
    if orders:
        consumer.commit(asynchronous=False)
