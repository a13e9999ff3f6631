"""Invoices the orders of a topic that may be compacted, and commits after each batch."""

import os
import signal
import threading

from kafka import KafkaConsumer, KafkaProducer


def main() -> None:
    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    brokers = os.environ["KAFKA_BOOTSTRAP_SERVERS"].split(",")
    producer = KafkaProducer(
        bootstrap_servers=brokers, acks="all", retries=5, max_in_flight_requests_per_connection=1
    )
    consumer = KafkaConsumer(
        "orders",
        bootstrap_servers=brokers,
        group_id="billing",
        auto_offset_reset="earliest",
        enable_auto_commit=False,
    )
    while not stopping.is_set():
        sends = [
            producer.send("invoices", key=order.key, value=order.value)
            for orders in consumer.poll(timeout_ms=500).values()
            for order in orders
        ]
        for send in sends:
            send.get(timeout=60)
        if sends:
            consumer.commit()
    consumer.close()
    producer.close()


if __name__ == "__main__":
    main()
