"""Services that use Redis. Usage: keys.py FUNCTION FORM"""

import json
import os
import threading
from typing import Any

import redis
from service import CASE, FORM, Order, invoice, run, send

store = redis.Redis.from_url(os.environ["REDIS_URL"], decode_responses=True)


def relay() -> None:
    """The buggy form never reads the entries that an earlier instance has left pending."""
    position = ">" if FORM == "buggy" else "0"
    while True:
        streams: Any = store.xreadgroup("billing", "relay", {"queue": position}, block=1000)
        position = ">"
        for _, entries in streams:
            for entry_id, order in entries:
                send("invoices", invoice(order))
                store.xack("queue", "billing", entry_id)


def stream(order: Order) -> None:
    store.xadd("queue", {"id": order["id"], "amount": order["amount"]})


def marker(order: Order) -> None:
    """The buggy form marks an order as done before it is."""
    key = f"done:{order['id']}"
    if store.exists(key):
        return
    if FORM == "buggy":
        store.set(key, 1, ex=86_400)
    send("invoices", invoice(order))
    if FORM == "fixed":
        store.set(key, 1, ex=86_400)


def cache(order: Order) -> None:
    send("invoices", invoice(order))
    store.set(f"recent:{order['id']}", json.dumps(order), ex=60)


def lock(order: Order) -> None:
    with store.lock(f"busy:{order['id']}", timeout=None if FORM == "forever" else 10):
        send("invoices", invoice(order))


if CASE == "stream":
    if not store.exists("queue"):
        store.xgroup_create("queue", "billing", "0", mkstream=True)
    threading.excepthook = lambda _: os._exit(1)
    threading.Thread(target=relay, daemon=True).start()
run(globals()[CASE])
