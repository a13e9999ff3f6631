"""Gets a quote for each order on two threads, and sends the quotes of each poll together.

Bug: while one worker logs, the other can add a quote, which the first then overwrites.
"""

from __future__ import annotations

import json
import os
import random
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer

servers = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
# With several requests in flight, librdkafka can lose the first batch for a partition.
producer = Producer({"bootstrap.servers": servers, "enable.idempotence": True, "max.in.flight": 1})
consumer = Consumer(
    {
        "bootstrap.servers": servers,
        "group.id": "quotes",
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
    }
)
pending: list[str] = []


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


def handle(message: Message) -> None:
    global pending
    if message.error():
        raise KafkaException(message.error())
    if (order := parse(message)) is None:
        return
    time.sleep(random.uniform(0.01, 0.2))  # Stands in for a call to the carrier.
    quotes = [*pending, json.dumps({"order": order["id"]})]
    print(f"{len(quotes)} quotes are pending", flush=True)
    pending = quotes


workers = ThreadPoolExecutor(2)
consumer.subscribe(["orders"])
while True:
    if not (messages := consumer.consume(20, timeout=0.1)):
        continue
    list(workers.map(handle, messages))
    for quote in pending:
        producer.produce("quotes", quote, on_delivery=on_delivery)
    producer.flush()
    pending = []
    consumer.commit(asynchronous=False)
