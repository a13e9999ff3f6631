"""Writes invoices in batches, every 45 seconds and when it gets SIGTERM.

It commits at once, so a deploy is safe only if that signal arrives.
"""

from __future__ import annotations

import os
import signal
import threading

from confluent_kafka import Consumer, Producer

servers = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
producer = Producer({"bootstrap.servers": servers, "linger.ms": 45_000})
consumer = Consumer(
    {
        "bootstrap.servers": servers,
        "group.id": "billing",
        "auto.offset.reset": "earliest",
        "auto.commit.interval.ms": 500,
        # Otherwise, close() can commit a record that poll() has not returned.
        "enable.auto.offset.store": False,
    }
)
stopping = threading.Event()
signal.signal(signal.SIGTERM, lambda _signal, _frame: stopping.set())

consumer.subscribe(["orders"])
while not stopping.is_set():
    order = consumer.poll(0.5)
    if order is not None and not order.error():
        producer.produce("invoices", order.value(), order.key())
        consumer.store_offsets(order)
producer.flush()
consumer.close()
