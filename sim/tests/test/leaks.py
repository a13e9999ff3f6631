"""A service that keeps what LEAK names after a malformed record: nothing, files or permits."""

import json
import os
import threading

from confluent_kafka import Consumer, Producer

servers = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
group = {"group.id": "billing", "auto.offset.reset": "earliest", "enable.auto.commit": False}
consumer = Consumer(servers | group)
producer = Producer(servers | {"enable.idempotence": True})
permits = threading.Semaphore(1000)
skipped = 0

consumer.subscribe(["orders"])
while True:
    messages = consumer.consume(100, 0.1)
    for message in messages:
        permits.acquire()
        try:
            producer.produce("invoices", json.dumps({"order": json.loads(message.value())["id"]}))
        except (ValueError, KeyError, TypeError):
            skipped += 1
            if os.environ["LEAK"] == "permits":
                continue
            if os.environ["LEAK"] == "files" and skipped % 5 == 0:
                os.open(os.devnull, os.O_RDONLY)
        permits.release()
    if messages:
        producer.flush()
        consumer.commit(asynchronous=False)
