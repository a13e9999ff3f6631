"""Keeps the status of each parcel. A scan that cannot be stored goes to a retry topic.

Bug: later scans of the parcel are stored in the meantime, and the retry overwrites them.
"""

from __future__ import annotations

import json
import os
import threading
import time
from typing import Any

import psycopg
from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer

SERVERS = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
STORE = """
    INSERT INTO parcels VALUES (%(parcel)s, %(number)s, %(status)s)
    ON CONFLICT (id) DO UPDATE SET scan = excluded.scan, status = excluded.status
"""
producer = Producer(SERVERS)


def parse(message: Message) -> dict[str, Any] | None:
    """Returns None for a bad record, which must not block those after it."""
    try:
        scan = json.loads(message.value() or b"")
        return {field: scan[field] for field in ("parcel", "number", "status")}
    except (ValueError, KeyError, TypeError) as error:
        print(f"skipped the record at offset {message.offset()}: {error!r}")
        return None


def exit_on_error(error: KafkaError | None, _: Message) -> None:
    if error:
        os._exit(1)


def consume(topic: str, delay: float) -> None:
    db = psycopg.connect(os.environ["DATABASE_URL"], autocommit=True)
    group = {"group.id": topic, "auto.offset.reset": "earliest"}
    consumer = Consumer({**SERVERS, **group, "enable.auto.commit": False})
    consumer.subscribe([topic])
    while True:
        message = consumer.poll(5)
        if message is None:
            continue
        if message.error():
            raise KafkaException(message.error())
        time.sleep(delay)
        if (scan := parse(message)) is None:
            continue
        value = message.value()
        try:
            db.execute(STORE, scan)
        except psycopg.errors.SerializationFailure, psycopg.errors.DeadlockDetected:
            producer.produce("scans-retry", value, message.key(), on_delivery=exit_on_error)
            producer.flush()
        consumer.commit(message=message, asynchronous=False)


# Any other exception ends the process, and the uncommitted scans are delivered again.
threading.excepthook = lambda _: os._exit(1)
threading.Thread(target=consume, args=("scans-retry", 2), daemon=True).start()
consume("scans", 0)
