"""Turns orders into invoices, with built-in addresses. It also tries the port in its argument."""

import contextlib
import socket
import sys

from confluent_kafka import Consumer, Producer

metrics = socket.create_server(("127.0.0.1", 9464))
with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", sys.argv[1])) as traces:
    traces.sendall(b"POST /api/v2/spans HTTP/1.1\r\n\r\n")
servers = {"bootstrap.servers": "kafka:9092"}
producer = Producer({**servers, "enable.idempotence": True})
consumer = Consumer(
    {**servers, "group.id": "copy", "auto.offset.reset": "earliest", "enable.auto.commit": False}
)


def on_delivery(error, _message):
    if error:
        sys.exit(1)


consumer.subscribe(["orders"])
while True:
    orders = [order for order in consumer.consume(100, timeout=0.2) if not order.error()]
    for order in orders:
        invoice = b"invoice for " + order.value()
        producer.produce("invoices", invoice, order.key(), on_delivery=on_delivery)
    if orders:
        producer.flush()
        consumer.commit(asynchronous=False)
