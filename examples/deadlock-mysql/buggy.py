"""Stores a payment and a shipment for each order in one MySQL transaction.

Bug: after a deadlock, only the failed statement is repeated. MySQL has rolled back the whole
transaction, so the order is shipped without a payment.
"""

from __future__ import annotations

import json
import os
from typing import Any

import pymysql
from confluent_kafka import Consumer, KafkaException, Message
from pymysql.constants.ER import LOCK_DEADLOCK

db = pymysql.connect(
    host=os.environ["MYSQL_HOST"],
    port=int(os.environ["MYSQL_PORT"]),
    user=os.environ["MYSQL_USER"],
    password=os.environ["MYSQL_PASSWORD"],
    database=os.environ["MYSQL_DATABASE"],
)
cursor = db.cursor()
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


def execute(sql: str, values: list[object]) -> None:
    while True:
        try:
            cursor.execute(sql, values)
            return
        except pymysql.OperationalError as error:
            if error.args[0] != LOCK_DEADLOCK:
                raise


def store(order_id: str, amount: int) -> None:
    execute("INSERT IGNORE INTO payments VALUES (%s, %s)", [order_id, amount])
    execute("INSERT IGNORE INTO shipments VALUES (%s)", [order_id])
    db.commit()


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
