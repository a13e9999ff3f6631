"""The consumer loop that the programs share. It commits after each batch."""

import json
import os
import sys
from collections.abc import Callable
from typing import Any

from confluent_kafka import Consumer, KafkaError, Producer

Order = dict[str, Any]

SERVERS = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
CASE = sys.argv[1]
FORM = sys.argv[2]
producer = Producer({**SERVERS, "linger.ms": 0})


def subscribe(auto_commit: bool = False) -> Consumer:
    group = {"group.id": "shop", "auto.offset.reset": "earliest", "allow.auto.create.topics": "1"}
    consumer = Consumer({**SERVERS, **group, "enable.auto.commit": auto_commit})
    consumer.subscribe(["orders", "checked"] if CASE == "own_topic" else ["orders"])
    return consumer


def poll(consumer: Consumer, count: int = 50) -> list[Order]:
    messages = consumer.consume(count, timeout=0.2)
    return [json.loads(message.value() or "") for message in messages if not message.error()]


def try_send(topic: str, value: Order) -> bool:
    results: list[KafkaError | None] = []
    text = json.dumps(value, separators=(",", ":"))
    producer.produce(topic, text, on_delivery=lambda error, _: results.append(error))
    producer.flush()
    return results[0] is None


def send(topic: str, value: Order) -> None:
    if not try_send(topic, value):
        os._exit(1)


def invoice(order: Order) -> Order:
    return {"order": order["id"], "total": order["amount"]}


def run(handle: Callable[[Order], None]) -> None:
    consumer = subscribe()
    while True:
        orders = poll(consumer)
        if orders and FORM == "early":
            consumer.commit(asynchronous=False)
        for order in orders:
            handle(order)
        if orders and FORM != "early":
            consumer.commit(asynchronous=False)
