"""Copies orders to invoices, with the default of acks before kafka-python 3.0."""

import os

from kafka import KafkaConsumer, KafkaProducer

brokers = os.environ["KAFKA_BOOTSTRAP_SERVERS"].split(",")
producer = KafkaProducer(bootstrap_servers=brokers)
consumer = KafkaConsumer(
    "orders",
    bootstrap_servers=brokers,
    group_id="shop",
    auto_offset_reset="earliest",
    enable_auto_commit=False,
)
while True:
    orders = [order for batch in consumer.poll(timeout_ms=500).values() for order in batch]
    for result in [producer.send("invoices", order.value, order.key) for order in orders]:
        result.get()
    if orders:
        consumer.commit()
