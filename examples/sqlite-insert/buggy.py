"""Stores each order in the SQLite database that the argument names, then commits its offset.

Bug: the insert is not idempotent, so an order that is delivered again gets a second row.
"""

from __future__ import annotations

import json
import os
import sqlite3
import sys
from typing import Any

from confluent_kafka import Consumer, KafkaException, Message

db = sqlite3.connect(sys.argv[1])
db.execute("PRAGMA journal_mode = WAL")
db.execute("CREATE TABLE IF NOT EXISTS orders (id TEXT, amount INTEGER)")
consumer = Consumer(
    {
        "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
        "group.id": "order-store",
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


consumer.subscribe(["orders"])
while True:
    orders = []
    for message in consumer.consume(100, timeout=0.1):
        if message.error():
            raise KafkaException(message.error())
        if order := parse(message):
            orders.append(order)
    if orders:
        with db:
            db.executemany("INSERT INTO orders VALUES (:id, :amount)", orders)
        consumer.commit(asynchronous=False)
