"""Services that run as several instances. Usage: instances.py FUNCTION INSTANCE"""

import uuid

from confluent_kafka import Consumer, TopicPartition
from service import CASE, FORM, SERVERS, invoice, poll, send, try_send


def join(group: str) -> Consumer:
    settings = {"group.id": group, "auto.offset.reset": "earliest", "enable.auto.commit": "false"}
    return Consumer({**SERVERS, **settings})


def own_group() -> Consumer:
    """Each instance invoices every order."""
    consumer = join(f"anonymous.{uuid.uuid4()}")
    consumer.subscribe(["orders"])
    return consumer


def own_group_drops() -> Consumer:
    """The same, but it ignores a failed send."""
    return own_group()


def own_partition() -> Consumer:
    """It is correct, but cannot work alone."""
    consumer = join("shop")
    consumer.assign([TopicPartition("orders", int(FORM) - 1)])
    return consumer


def shared_group() -> Consumer:
    consumer = join("shop")
    consumer.subscribe(["orders"])
    return consumer


consumer = globals()[CASE]()
write = try_send if CASE == "own_group_drops" else send
while True:
    orders = poll(consumer)
    for order in orders:
        write("invoices", {**invoice(order), "sender": f"billing-{FORM}"})
    if orders:
        consumer.commit(asynchronous=False)
