"""A service with four independent bugs, each of which a comment marks."""

import json
import os
import time
import urllib.request

from confluent_kafka import Consumer, Producer

servers = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
group = {"group.id": "billing", "auto.offset.reset": "earliest", "enable.auto.commit": False}
consumer = Consumer(servers | group)
producer = Producer(servers | {"enable.idempotence": True})


def post(url, order, headers):
    request = urllib.request.Request(url, json.dumps(order).encode(), headers)
    urllib.request.urlopen(request, timeout=10).close()


def charge(order):
    while True:
        try:
            # Bug: a repeated charge has no idempotency key.
            return post(os.environ["PAYMENTS"] + "/charges", order, {})
        except OSError:
            time.sleep(1)


def ship(order):
    try:
        post(os.environ["SHIPPING"] + "/shipments", order, {"Idempotency-Key": str(order["id"])})
    except OSError as error:
        # Bug: the order is never shipped.
        print("cannot ship", error)


consumer.subscribe(["orders"])
while True:
    message = consumer.poll(1)
    if message is None:
        continue
    if message.error():
        raise SystemExit(message.error())
    # Bug: a malformed record stops the service for good.
    order = json.loads(message.value())
    charge(order)
    ship(order)
    # Bug: nothing looks at the result of the send.
    producer.produce("invoices", json.dumps({"order": order["id"]}))
    producer.flush()
    consumer.commit(message, asynchronous=False)
