"""Debits each payment from an account in the SQLite database that the argument names.

Each debit is stored with its offset in one transaction. An instance loads these offsets when it is
assigned partitions and skips what was already debited, so crashes and rebalances are safe.

Bug: an instance that was paused still trusts the offsets that it loaded, and debits payments that
its replacement has already debited.
"""

import json
import os
import sqlite3
import sys
import time

from confluent_kafka import Consumer, KafkaException, TopicPartition

ADVANCE = "INSERT INTO offsets VALUES (?, ?) ON CONFLICT DO UPDATE SET last = excluded.last"
DEBIT = """INSERT INTO accounts VALUES (:account, -:amount)
    ON CONFLICT DO UPDATE SET balance = balance - :amount"""

db = sqlite3.connect(sys.argv[1])
db.executescript("""
    PRAGMA journal_mode = WAL;
    PRAGMA synchronous = NORMAL;
    CREATE TABLE IF NOT EXISTS accounts (name TEXT PRIMARY KEY, balance INTEGER);
    CREATE TABLE IF NOT EXISTS offsets (part INTEGER PRIMARY KEY, last INTEGER);
""")
consumer = Consumer(
    {
        "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
        "group.id": "ledger",
        "auto.offset.reset": "earliest",
        "auto.commit.interval.ms": 200,
        "enable.auto.offset.store": False,
    }
)
debited: dict[int, int] = {}


def on_assign(_consumer: Consumer, _partitions: list[TopicPartition]) -> None:
    debited.update(db.execute("SELECT part, last FROM offsets"))


consumer.subscribe(["payments"], on_assign=on_assign)
while True:
    if (message := consumer.poll(0.1)) is None:
        continue
    partition, offset = message.partition(), message.offset()
    if message.error() or partition is None or offset is None:
        raise KafkaException(message.error())
    if offset > debited.get(partition, -1):
        payment = json.loads(message.value() or b"")
        time.sleep(0.005)  # Stands in for a fraud check.
        with db:
            db.execute(ADVANCE, (partition, offset))
            db.execute(DEBIT, payment)
        debited[partition] = offset
    consumer.store_offsets(message)
