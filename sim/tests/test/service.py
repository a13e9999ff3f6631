"""Copies orders to invoices. The argument chooses a way in which it depends on time."""

import os
import sys
import time
from pathlib import Path

from confluent_kafka import Consumer, Producer

mode = sys.argv[1]
servers = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
producer = Producer({**servers, "delivery.timeout.ms": 200_000})
consumer = Consumer(
    {**servers, "group.id": "copy", "auto.offset.reset": "earliest", "enable.auto.commit": False}
)


def on_delivery(error, _message):
    if not error or mode == "drops":
        return
    if mode == "hangs":
        time.sleep(1_000_000)
    if mode == "reads-uptime":
        Path("/proc/uptime").read_text()
    os._exit(1)


is_traced = "TracerPid:\t0" not in Path("/proc/self/status").read_text()
consumer.subscribe(["orders"])
while True:
    orders = consumer.consume(100, timeout=0 if mode == "spins" else 0.2)
    for order in orders:
        for _ in range(2 if mode == "differs" and is_traced else 1):
            producer.produce("invoices", order.value(), order.key(), on_delivery=on_delivery)
    if orders:
        producer.flush()
        consumer.commit(asynchronous=False)
