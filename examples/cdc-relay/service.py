"""Stores each order, and writes its event to an outbox in the same transaction.

The relay reads the event from the write-ahead log, so its row can be deleted at once.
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


def store(order_id: str, amount: int) -> None:
    with db.transaction():
        sql = "INSERT INTO orders VALUES (%s, %s) ON CONFLICT DO NOTHING"
        if db.execute(sql, (order_id, amount)).rowcount:
            event = json.dumps({"order": order_id, "amount": amount})
            db.execute("INSERT INTO outbox VALUES (%s, %s)", (order_id, event))
            db.execute("DELETE FROM outbox WHERE id = %s", (order_id,))


# Any exception ends the process, and the uncommitted orders are delivered again.
consumer.subscribe(["orders"])
while True:
    messages = consumer.consume(100, timeout=0.1)
    for message in messages:
        if message.error():
            raise KafkaException(message.error())
        if (order := parse(message)) is None:
            continue
        store(order["id"], order["amount"])
    if messages:
        consumer.commit(asynchronous=False)
