"""Copies orders to invoices, and relies on automatic commits."""

from __future__ import annotations

import os
import sys
import time

from confluent_kafka import Consumer, KafkaError, Message, Producer


def exit_on_error(error: KafkaError | None, _: Message) -> None:
    if error:
        sys.exit(f"delivery failed: {error}")


brokers = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
producer = Producer({"bootstrap.servers": brokers, "acks": 1})
consumer = Consumer(
    {"bootstrap.servers": brokers, "group.id": "shop", "auto.offset.reset": "earliest"}
)
consumer.subscribe(["orders"])
while True:
    orders = [order for order in consumer.consume(100, 0.1) if not order.error()]
    for order in orders:
        # This spreads the invoices of one poll over several requests.
        time.sleep(0.01)
        producer.produce("invoices", order.value(), order.key(), on_delivery=exit_on_error)
    producer.flush()
