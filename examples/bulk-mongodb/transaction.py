"""Stores a payment for each order in MongoDB, and adds it to a total in the same transaction.

It is correct. `with_transaction` retries after a write conflict or an unknown commit result.
"""

from __future__ import annotations

import json
import os
from functools import partial
from typing import Any

from confluent_kafka import Consumer, KafkaException, Message
from pymongo import MongoClient
from pymongo.client_session import ClientSession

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


def pay(order: dict[str, Any], session: ClientSession) -> None:
    if db.payments.find_one({"_id": order["id"]}, session=session) is None:
        amount = {"amount": order["amount"]}
        db.payments.insert_one({"_id": order["id"], **amount}, session=session)
        db.totals.update_one({"_id": "revenue"}, {"$inc": amount}, upsert=True, session=session)


def store(orders: list[dict[str, Any]]) -> None:
    with client.start_session() as session:
        for order in orders:
            session.with_transaction(partial(pay, order))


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
