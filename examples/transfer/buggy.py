"""Books each transfer as a debit and a credit.

Bug: the two entries are committed separately. In between, a reader sees that money is missing.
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
        "group.id": "bookkeeping",
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
    }
)


def parse(message: Message) -> dict[str, Any] | None:
    """Returns None for a bad record, which must not block those after it."""
    try:
        request = json.loads(message.value() or b"")
        return {field: request[field] for field in ("id", "amount")}
    except (ValueError, KeyError, TypeError) as error:
        print(f"skipped the record at offset {message.offset()}: {error!r}")
        return None


def book(transfer: str, amount: int) -> None:
    insert = "INSERT INTO entries VALUES (%s, %s, %s) ON CONFLICT DO NOTHING"
    db.execute(insert, (transfer, "checking", -amount))
    db.execute(insert, (transfer, "savings", amount))


# Any exception ends the process, and the uncommitted records are delivered again.
consumer.subscribe(["transfers"])
while True:
    message = consumer.poll(5)
    if message is None:
        continue
    if message.error():
        raise KafkaException(message.error())
    if (request := parse(message)) is None:
        continue
    book(request["id"], request["amount"])
    consumer.commit(message=message, asynchronous=False)
