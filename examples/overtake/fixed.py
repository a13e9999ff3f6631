"""Stores orders, and marks them as paid.

Fix: whichever event comes first creates the row.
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
        "group.id": "shop",
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
    }
)


def parse(message: Message) -> dict[str, Any] | None:
    """Returns None for a bad record, which must not block those after it."""
    try:
        event = json.loads(message.value() or b"")
        return {field: event[field] for field in ("id", "order")}
    except (ValueError, KeyError, TypeError) as error:
        print(f"skipped the record at offset {message.offset()}: {error!r}")
        return None


def store_order(order: str, event: str) -> None:
    db.execute(
        "INSERT INTO orders (id, placed_by) VALUES (%s, %s) "
        "ON CONFLICT (id) DO UPDATE SET placed_by = excluded.placed_by",
        (order, event),
    )


def store_payment(order: str, event: str) -> None:
    db.execute(
        "INSERT INTO orders (id, paid_by) VALUES (%s, %s) "
        "ON CONFLICT (id) DO UPDATE SET paid_by = excluded.paid_by",
        (order, event),
    )


# Any exception ends the process, and the uncommitted records are delivered again.
consumer.subscribe(["orders", "payments"])
while True:
    message = consumer.poll(5)
    if message is None:
        continue
    if message.error():
        raise KafkaException(message.error())
    if (event := parse(message)) is None:
        continue
    if message.topic() == "orders":
        store_order(event["order"], event["id"])
    else:
        store_payment(event["order"], event["id"])
    consumer.commit(message=message, asynchronous=False)
