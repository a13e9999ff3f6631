"""Copies products to a search index with Elasticsearch's bulk API.

Fix: it reads the result of each item, and sends the rejected ones again.
"""

from __future__ import annotations

import json
import os
import sys
import time
from typing import Any
from urllib.request import Request, urlopen

from confluent_kafka import Consumer, KafkaException, Message

consumer = Consumer(
    {
        "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
        "group.id": "indexer",
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
    }
)


def parse(message: Message) -> dict[str, Any] | None:
    """Returns None for a bad record, which must not block those after it."""
    try:
        product = json.loads(message.value() or b"")
        return {field: product[field] for field in ("id", "amount")}
    except (ValueError, KeyError, TypeError) as error:
        print(f"skipped the record at offset {message.offset()}: {error!r}")
        return None


def bulk_request(products: list[dict[str, object]]) -> Request:
    body = ""
    for product in products:
        action = {"index": {"_index": "products", "_id": product["id"]}}
        body += f"{json.dumps(action)}\n{json.dumps(product)}\n"
    return Request(f"{sys.argv[1]}/_bulk", body.encode(), {"Content-Type": "application/x-ndjson"})


def index(products: list[dict[str, object]]) -> None:
    while True:
        with urlopen(bulk_request(products), timeout=10) as response:
            result = json.load(response)
        if not result["errors"]:
            return
        items = enumerate(result["items"])
        products = [products[position] for position, item in items if "error" in item["index"]]
        time.sleep(1)


consumer.subscribe(["products"])
while True:
    messages = consumer.consume(100, 0.5)
    for message in messages:
        if message.error():
            raise KafkaException(message.error())
    if messages:
        if products := [product for message in messages if (product := parse(message))]:
            index(products)
        consumer.commit(asynchronous=False)
