"""Stores a payment for each order in MongoDB, with one bulk write for each batch.

Bug: it takes every BulkWriteError for a duplicate, but an item can also fail for another reason.
"""

from __future__ import annotations

import json
import os
from typing import Any

from confluent_kafka import Consumer, KafkaException, Message
from pymongo import MongoClient
from pymongo.errors import BulkWriteError

client: MongoClient[dict[str, Any]] = MongoClient(os.environ["MONGODB_URI"])
db = client.get_default_database()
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


def store(orders: list[dict[str, Any]]) -> None:
    payments = [{"_id": order["id"], "amount": order["amount"]} for order in orders]
    try:
        db.payments.insert_many(payments, ordered=False)
    except BulkWriteError:
        print("skipping payments that exist already")


# Any exception ends the process, and the uncommitted orders are delivered again.
consumer.subscribe(["orders"])
while True:
    messages = consumer.consume(100, timeout=0.1)
    for message in messages:
        if message.error():
            raise KafkaException(message.error())
    if messages:
        if orders := [order for message in messages if (order := parse(message))]:
            store(orders)
        consumer.commit(asynchronous=False)
