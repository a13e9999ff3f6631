"""Pays each order once.

This is the version in production. Its marker is the ID of the order.
"""

from __future__ import annotations

import json
import os
from typing import Any

import psycopg
from confluent_kafka import Consumer, KafkaException, Message

db = psycopg.connect(os.environ["DATABASE_URL"], autocommit=True)
consumer = Consumer(
    {
        "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
        "group.id": "pay",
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


def pay(order: str, amount: int) -> None:
    with db.transaction():
        marker = db.execute("INSERT INTO seen VALUES (%s) ON CONFLICT DO NOTHING", (order,))
        if marker.rowcount:
            db.execute("INSERT INTO payments VALUES (%s, %s)", (order, amount))


# Any exception ends the process, and the uncommitted records are delivered again.
consumer.subscribe(["orders"])
while True:
    message = consumer.poll(5)
    if message is None:
        continue
    if message.error():
        raise KafkaException(message.error())
    if (order := parse(message)) is None:
        continue
    pay(order["id"], order["amount"])
    consumer.commit(message=message, asynchronous=False)
