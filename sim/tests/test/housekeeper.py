"""Copies orders to invoices, and does what its arguments say besides."""

import contextlib
import os
import socket
import sys
from multiprocessing import resource_tracker, shared_memory

from confluent_kafka import Consumer, Producer

options = dict(argument.split("=", 1) for argument in sys.argv[1:])
if "removes" in options:
    with contextlib.suppress(FileNotFoundError):
        os.remove(options["removes"])
if "probes" in options:
    with contextlib.suppress(OSError):
        socket.socket(socket.AF_UNIX).connect(options["probes"])
if "shares" in options:
    resource_tracker.register = lambda *_: None
    shared_memory.SharedMemory(f"{options['shares']}{os.urandom(4).hex()}", create=True, size=1)

servers = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
producer = Producer({**servers, "enable.idempotence": True})
consumer = Consumer(
    {**servers, "group.id": "copy", "auto.offset.reset": "earliest", "enable.auto.commit": False}
)
consumer.subscribe(["orders"])
while True:
    messages = [message for message in consumer.consume(100, 0.1) if not message.error()]
    for message in messages:
        if "appends" in options:
            with open(options["appends"], "ab") as ledger:
                ledger.write(message.value() + b"\n")
        if "calls" in options:
            with socket.create_connection(("127.0.0.1", int(options["calls"]))) as server:
                server.sendall(b"ping")
        producer.produce("invoices", message.value(), message.key())
    if messages:
        producer.flush()
        consumer.commit(asynchronous=False)
