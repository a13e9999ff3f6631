"""Services whose bug is in the consumer loop. Usage: loops.py FUNCTION FORM"""

import json
import threading
from pathlib import Path

from service import CASE, FORM, invoice, poll, producer, send, subscribe


def second_output() -> None:
    """The buggy form commits when only the first of two outputs is acknowledged."""
    consumer = subscribe()
    while True:
        for order in poll(consumer, 1):
            send("invoices", {"order": order["id"], "part": "header"})
            total = {"order": order["id"], "part": "total"}
            if FORM == "buggy":
                producer.produce("invoices", json.dumps(total))
            else:
                send("invoices", total)
            consumer.commit(asynchronous=False)
            producer.flush()


def both_commits() -> None:
    """Commits after each acknowledgment. The buggy form also leaves automatic commits on."""
    consumer = subscribe(auto_commit=FORM == "buggy")
    while True:
        for order in poll(consumer, 1):
            send("invoices", invoice(order))
            consumer.commit()


def discard() -> None:
    consumer = subscribe()
    while True:
        poll(consumer)


def idle_member() -> None:
    """The buggy form has a second member in its group, which processes nothing."""
    if FORM == "buggy":
        threading.Thread(target=discard, daemon=True).start()
    consumer = subscribe()
    while True:
        for order in poll(consumer, 1):
            send("invoices", invoice(order))
            consumer.commit(asynchronous=False)


def shared_file() -> None:
    """Drops one partition, and writes the file FORM outside its trial."""
    Path(FORM).write_text("1")
    consumer = subscribe()
    while True:
        if (message := consumer.poll(1)) and not message.error():
            if message.partition() == 0:
                send("invoices", invoice(json.loads(message.value() or "")))
            consumer.commit(asynchronous=False)


globals()[CASE]()
