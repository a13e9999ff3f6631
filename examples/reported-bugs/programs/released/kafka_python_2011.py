"""Invoices orders, and pauses each partition until the invoices of its batch are acknowledged."""

import os
import signal
import threading
from typing import Any

from kafka import KafkaConsumer, KafkaProducer, OffsetAndMetadata, TopicPartition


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
        max_poll_records=10,
    )
    # For each paused partition: the offset after its batch, and the sends of that batch.
    pending: dict[TopicPartition, tuple[int, list[Any]]] = {}

    def finish(partition: TopicPartition) -> None:
        offset, sends = pending.pop(partition)
        for send in sends:
            send.get(timeout=60)
        if partition in consumer.assignment():
            consumer.commit({partition: OffsetAndMetadata(offset, "", -1)})
            consumer.resume(partition)

    while not stopping.is_set():
        for partition, orders in consumer.poll(timeout_ms=20 if pending else 500).items():
            if partition in pending:  # A rebalance has lifted the pause.
                finish(partition)
            consumer.pause(partition)
            sends = [producer.send("invoices", key=o.key, value=o.value) for o in orders]
            pending[partition] = (orders[-1].offset + 1, sends)
        for partition, (_, sends) in list(pending.items()):
            if all(send.is_done for send in sends):
                finish(partition)
    for partition in list(pending):
        finish(partition)
    consumer.close()
    producer.close()


if __name__ == "__main__":
    main()
