"""Stores each order in the SQLite database that the argument names, then commits its offset.

Fix: the order ID is the primary key, and an order that is delivered again is ignored.
"""

import json
import os
import sqlite3
import sys

from confluent_kafka import Consumer, KafkaException

db = sqlite3.connect(sys.argv[1])
db.execute("PRAGMA journal_mode = WAL")
db.execute("CREATE TABLE IF NOT EXISTS orders (id TEXT PRIMARY KEY, amount INTEGER)")
consumer = Consumer(
    {
        "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
        "group.id": "order-store",
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
    }
)

consumer.subscribe(["orders"])
while True:
    orders = []
    for message in consumer.consume(100, timeout=0.1):
        if message.error():
            raise KafkaException(message.error())
        orders.append(json.loads(message.value() or b""))
    if orders:
        with db:
            db.executemany("INSERT OR IGNORE INTO orders VALUES (:id, :amount)", orders)
        consumer.commit(asynchronous=False)
