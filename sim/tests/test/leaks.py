"""A service whose mistake LEAK names.

It keeps files or permits after a malformed record, or threads after a rebalance. With "age", it
drops the records that follow one from the future.
"""

import contextlib
import json
import os
import threading
import time

from confluent_kafka import Consumer, KafkaException, Producer

servers = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
group = {"group.id": "billing", "auto.offset.reset": "earliest", "enable.auto.commit": False}
consumer = Consumer(servers | group)
producer = Producer(servers | {"enable.idempotence": True})
permits = threading.Semaphore(1000)
skipped = 0
newest = 0


def on_assign(*_):
    if os.environ["LEAK"] == "threads":
        threading.Thread(target=threading.Event().wait, daemon=True).start()


consumer.subscribe(["orders"], on_assign=on_assign)
while True:
    messages = consumer.consume(100, 0.1)
    for message in messages:
        if message.error():
            raise KafkaException(message.error())
        newest = max(newest, message.timestamp()[1] / 1000)
        if os.environ["LEAK"] == "age" and newest > time.time() + 60:
            continue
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
        with contextlib.suppress(KafkaException):
            consumer.commit(asynchronous=False)
