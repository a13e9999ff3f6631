"""Archives each batch of orders as one object in S3.

Each object has its own key.
"""

from __future__ import annotations

import os
import uuid
from urllib.request import Request, urlopen

from confluent_kafka import Consumer, KafkaException

consumer = Consumer(
    {
        "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
        "group.id": "archive",
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
    }
)


def archive(orders: list[bytes]) -> None:
    url = f"{os.environ['AWS_ENDPOINT_URL_S3']}/archive/part-{uuid.uuid4()}.jsonl"
    urlopen(Request(url, b"\n".join(orders), method="PUT"), timeout=10).close()


consumer.subscribe(["orders"])
while True:
    messages = consumer.consume(100, 0.5)
    for message in messages:
        if message.error():
            raise KafkaException(message.error())
    if messages:
        archive([message.value() or b"" for message in messages])
        consumer.commit(asynchronous=False)
