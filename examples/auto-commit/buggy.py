"""Books a shipment for each order on a background thread, so that polling never blocks.

Bug: auto-commit commits every offset that poll() returned, including the orders still in the queue.
"""

from __future__ import annotations

import json
import os
import queue
import sys
import threading
import time
from typing import Any

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer

servers = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
producer = Producer({"bootstrap.servers": servers, "enable.idempotence": True})
consumer = Consumer(
    {
        "bootstrap.servers": servers,
        "group.id": "shipping",
        "auto.offset.reset": "earliest",
        "auto.commit.interval.ms": 1000,
    }
)
pending: queue.Queue[Message] = queue.Queue()


def parse(message: Message) -> dict[str, Any] | None:
    """Returns None for a bad record, which must not block those after it."""
    try:
        order = json.loads(message.value() or b"")
        return {"id": order["id"]}
    except (ValueError, KeyError, TypeError) as error:
        print(f"skipped the record at offset {message.offset()}: {error!r}")
        return None


def on_delivery(error: KafkaError | None, _message: Message) -> None:
    if error:
        raise KafkaException(error)


def work() -> None:
    while True:
        message = pending.get()
        if order := parse(message):
            time.sleep(0.01)  # Stands in for a call to the carrier.
            shipment = json.dumps({"order": order["id"], "status": "booked"})
            producer.produce("shipments", shipment, message.key(), on_delivery=on_delivery)
            producer.flush()


worker = threading.Thread(target=work, daemon=True)
worker.start()
consumer.subscribe(["orders"])
while worker.is_alive():
    if (polled := consumer.poll(0.1)) is None:
        continue
    if polled.error():
        raise KafkaException(polled.error())
    pending.put(polled)
sys.exit("the worker failed")
