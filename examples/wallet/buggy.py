"""Pays out withdrawals, and declines those that the balance does not cover.

Bug: the balance is read without a lock. Two instances can both see enough money, and both pay.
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
        "group.id": "wallet",
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
    }
)


def parse(message: Message) -> dict[str, Any] | None:
    """Returns None for a bad record, which must not block those after it."""
    try:
        request = json.loads(message.value() or b"")
        return {field: request[field] for field in ("id", "account", "amount")}
    except (ValueError, KeyError, TypeError) as error:
        print(f"skipped the record at offset {message.offset()}: {error!r}")
        return None


def withdraw(request_id: str, account: str, amount: int) -> None:
    with db.transaction():
        query = "SELECT balance FROM accounts WHERE id = %s"
        row = db.execute(query, (account,)).fetchone()
        is_covered = row is not None and row[0] >= amount
        inserted = db.execute(
            "INSERT INTO withdrawals VALUES (%s, %s, %s) ON CONFLICT DO NOTHING",
            (request_id, account, "paid" if is_covered else "declined"),
        )
        if is_covered and inserted.rowcount:
            debit = "UPDATE accounts SET balance = balance - %s WHERE id = %s"
            db.execute(debit, (amount, account))


# Any exception ends the process, and the uncommitted records are delivered again.
consumer.subscribe(["withdrawals"])
while True:
    message = consumer.poll(5)
    if message is None:
        continue
    if message.error():
        raise KafkaException(message.error())
    if (request := parse(message)) is None:
        continue
    withdraw(request["id"], request["account"], request["amount"])
    consumer.commit(message=message, asynchronous=False)
