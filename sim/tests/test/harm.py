"""Writes an invoice for each order. The argument chooses what it does wrong, or on purpose."""

import itertools
import json
import os
import random
import sys
import time
import urllib.request

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

mode = sys.argv[1]
servers = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
producer = Producer({**servers, "enable.idempotence": True, "max.in.flight": 1})
reset = "latest" if mode == "latest" else "earliest"
consumer = Consumer(
    {**servers, "group.id": "billing", "auto.offset.reset": reset, "enable.auto.commit": False}
)
state = {"is_broken": False, "skips": mode == "flaky" and random.random() < 1 / 3, "broken_at": 0}
started = os.path.join(os.environ["TMPDIR"], "harm-started")
is_restarted = os.path.exists(started)
open(started, "w").close()
if "DATABASE_URL" in os.environ:
    import psycopg

    db = psycopg.connect(os.environ["DATABASE_URL"], autocommit=True)


def on_delivery(error, _message):
    if error:
        if mode == "sleeps":
            time.sleep(4.5 * 60)
            os._exit(1)
        raise KafkaException(error)


def call(path, body=None, key=None):
    headers = {"Idempotency-Key": key} if key else {}
    data = body and json.dumps(body).encode()
    request = urllib.request.Request(os.environ["BANK"] + path, data, headers)
    urllib.request.urlopen(request, timeout=5).close()


def charge(order):
    """Returns whether the bank has accepted the charge. A failure may open a circuit breaker."""
    if mode == "breaker" and time.time() > state["broken_at"] + 60:
        state["is_broken"] = False
    try:
        if not state["is_broken"]:
            call("/charges", order, order["id"])
            return True
    except OSError:
        state.update(is_broken=mode in ("breaker", "stays-broken"), broken_at=time.time())
    return False


def store(order):
    with db.transaction():
        if mode == "adds":
            db.execute("INSERT INTO seen VALUES (%s) ON CONFLICT DO NOTHING", [order["id"]])
            db.execute("UPDATE accounts SET balance = balance - %s", [order["amount"]])
            return
        if "kind" not in state:
            state["kind"] = db.execute("SELECT id FROM kinds").fetchone()
        new = "INSERT INTO kinds (name) VALUES ('order') RETURNING id"
        [kind] = state["kind"] or db.execute(new).fetchone()
        db.execute("INSERT INTO orders VALUES (%s, %s) ON CONFLICT DO NOTHING", [order["id"], kind])


def invoices(order):
    invoice = {"order": order["id"], "total": order["amount"] * 2}
    if mode in ("charges", "charges-once"):
        call("/charges", order, order["id"] if mode == "charges-once" else None)
    elif mode in ("reports", "lies", "breaker", "stays-broken"):
        invoice["paid"] = charge(order) or mode == "lies"
    elif mode in ("gives-up", "insists"):
        attempts = range(5_000) if mode == "gives-up" else itertools.count()
        if not any(charge(order) for _ in attempts):
            return []
    elif mode == "guesses":
        try:
            call(f"/rates/{order['id']}")
        except OSError:
            invoice["total"] = 0
    elif mode in ("asks", "uses-cents"):
        call(f"/rates/{order['id']}")
        invoice["total"] *= 100 if mode == "uses-cents" else 1
    elif mode == "loses-server":
        invoice["server"] = "localhost" if is_restarted else "billing.example.com"
    elif mode == "names-itself":
        invoice["pod"] = os.environ["SEEDLOG_INSTANCE"]
    elif mode == "loses-setting":
        invoice["currency"] = "USD" if is_restarted else "EUR"
    elif mode in ("adds", "misses-lookup"):
        store(order)
    has_filter = mode == "filters" or (mode == "loses-filter" and not is_restarted)
    is_dropped = state.pop("skips", False) or (has_filter and order["amount"] % 4 == 0)
    return [invoice] * (0 if is_dropped else 2 if mode == "doubles" else 1)


consumer.subscribe(["orders"])
while True:
    messages = consumer.consume(100, timeout=0.1)
    for message in messages:
        if message.error():
            if mode == "logs-errors":
                continue
            raise KafkaException(message.error())
        if mode == "retries-forever" and message.offset() >= 3:
            time.sleep(1)
            consumer.seek(TopicPartition("orders", message.partition(), 3))
            continue
        if mode == "results-in-input":
            if b"result" not in message.value():
                result = json.dumps({"result": json.loads(message.value())})
                producer.produce("orders", result, on_delivery=on_delivery)
            continue
        for invoice in invoices(json.loads(message.value())):
            value = json.dumps(invoice)
            producer.produce("invoices", value, message.key(), on_delivery=on_delivery)
    if mode == "retries-forever":
        producer.flush()
    elif any(not message.error() for message in messages):
        producer.flush()
        consumer.commit(asynchronous=False)
        if mode == "rewinds" and messages[-1].offset() > 20 and not state["is_broken"]:
            state["is_broken"] = True
            consumer.seek(TopicPartition("orders", messages[-1].partition(), 0))
