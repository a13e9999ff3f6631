"""A service with a new group at each start. Usage: own_group.py earliest|latest buggy"""

import uuid

from confluent_kafka import Consumer
from service import CASE, SERVERS, invoice, poll, send

group = {"group.id": f"anonymous.{uuid.uuid4()}", "auto.offset.reset": CASE}
consumer = Consumer({**SERVERS, **group, "enable.auto.commit": False})
consumer.subscribe(["orders"])
while True:
    orders = poll(consumer)
    for order in orders:
        send("invoices", invoice(order))
    if orders:
        consumer.commit(asynchronous=False)
