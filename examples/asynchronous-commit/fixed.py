"""Stores a payment for each order in PostgreSQL.

Fix: synchronous_commit stays on, so a payment is on disk before its offset is committed.
"""

from __future__ import annotations

import json
import os
from typing import Any

import psycopg
from confluent_kafka import Consumer, KafkaException, Message

db = psycopg.connect(os.environ["DATABASE_URL"])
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
        order = json.loads(message.value() or b"")
        return {field: order[field] for field in ("id", "amount")}
    except (ValueError, KeyError, TypeError) as error:
        print(f"skipped the record at offset {message.offset()}: {error!r}")
        return None


def pay(order_id: str, amount: int) -> None:
    with db.transaction():
        db.execute(
            "INSERT INTO payments VALUES (%s, %s) ON CONFLICT DO NOTHING", (order_id, amount)
        )


# Any exception ends the process, and the uncommitted orders are delivered again.
consumer.subscribe(["orders"])
while True:
    messages = consumer.consume(100, timeout=0.1)
    for message in messages:
        if message.error():
            raise KafkaException(message.error())
        if (order := parse(message)) is None:
            continue
        pay(order["id"], order["amount"])
    if messages:
        consumer.commit(asynchronous=False)
