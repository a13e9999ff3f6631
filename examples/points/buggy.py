"""Adds the amount of each purchase to the points of its customer.

Bug: the total is read without a lock and written back, which can overwrite another purchase.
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
        "group.id": "points",
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
    }
)


def parse(message: Message) -> dict[str, Any] | None:
    """Returns None for a bad record, which must not block those after it."""
    try:
        event = json.loads(message.value() or b"")
        return {field: event[field] for field in ("id", "customer", "amount")}
    except (ValueError, KeyError, TypeError) as error:
        print(f"skipped the record at offset {message.offset()}: {error!r}")
        return None


def add(purchase: str, customer: str, amount: int) -> None:
    with db.transaction():
        marker = db.execute("INSERT INTO seen VALUES (%s) ON CONFLICT DO NOTHING", (purchase,))
        if not marker.rowcount:
            return
        row = db.execute("SELECT total FROM points WHERE customer = %s", (customer,)).fetchone()
        total = amount + (row[0] if row else 0)
        db.execute("UPDATE points SET total = %s WHERE customer = %s", (total, customer))


# Any exception ends the process, and the uncommitted records are delivered again.
consumer.subscribe(["purchases"])
while True:
    message = consumer.poll(5)
    if message is None:
        continue
    if message.error():
        raise KafkaException(message.error())
    if (event := parse(message)) is None:
        continue
    add(event["id"], event["customer"], event["amount"])
    consumer.commit(message=message, asynchronous=False)
