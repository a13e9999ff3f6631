"""Adds the amount of each purchase to the points of its customer.

Fix: the database computes the new total.
"""

import json
import os

import psycopg
from confluent_kafka import Consumer, KafkaException

db = psycopg.connect(os.environ["DATABASE_URL"], autocommit=True)
consumer = Consumer(
    {
        "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
        "group.id": "points",
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
    }
)


def add(purchase: str, customer: str, amount: int) -> None:
    with db.transaction():
        marker = db.execute("INSERT INTO seen VALUES (%s) ON CONFLICT DO NOTHING", (purchase,))
        if not marker.rowcount:
            return
        db.execute("UPDATE points SET total = total + %s WHERE customer = %s", (amount, customer))


# Any exception ends the process, and the uncommitted records are delivered again.
consumer.subscribe(["purchases"])
while True:
    message = consumer.poll(5)
    if message is None:
        continue
    if message.error():
        raise KafkaException(message.error())
    event = json.loads(message.value() or b"")
    add(event["id"], event["customer"], event["amount"])
    consumer.commit(message=message, asynchronous=False)
