"""Services that write topics and files. Usage: topics.py FUNCTION FORM"""

import itertools
import logging
import os
import sqlite3
import time
from contextlib import closing
from pathlib import Path

from service import CASE, FORM, Order, invoice, run, send, try_send

DIRECTORY = Path(os.environ["SEEDLOG_DIR"])
log = logging.getLogger("shop")
handled = itertools.count()


def note_failure(order: Order) -> None:
    """After a failed send, writes only the ID to the topic FORM."""
    if not try_send("invoices", invoice(order)):
        send(FORM, {"reference": order["id"]})


def keep_failure(order: Order) -> None:
    """After a failed send, writes the whole order to the topic FORM."""
    if not try_send("invoices", invoice(order)):
        send(FORM, order)


def throw(order: Order) -> None:
    """Fails for every order, after its first output."""
    send("invoices", invoice(order))
    logging.basicConfig()
    log.error("order %s has no address", order["id"])


def drop_some(order: Order) -> None:
    """Loses one order in eight, at random."""
    if os.urandom(1)[0] % 8:
        send("invoices", invoice(order))


def throw_in_file(order: Order) -> None:
    side_log(order)
    log.error("the handler failed")


def stop_writing(order: Order) -> None:
    if next(handled) < 15:
        send("invoices", invoice(order))


def side_topic(order: Order) -> None:
    """Also writes a record without a token to the topic FORM."""
    send("invoices", invoice(order))
    send(FORM, {"time": time.time()})


def second_topic(order: Order) -> None:
    send("invoices", invoice(order))
    send(FORM, {**invoice(order), "noise": os.urandom(2).hex()})


def own_topic(order: Order) -> None:
    """Passes each order through a topic that it also reads."""
    if "checked" in order:
        send("invoices", invoice(order))
    else:
        send("checked", {**order, "checked": True})


def side_database(order: Order) -> None:
    """Also writes a file, which it keeps open only briefly."""
    send("invoices", invoice(order))
    with closing(sqlite3.connect(DIRECTORY / "shop.db")) as database, database:
        database.execute("CREATE TABLE IF NOT EXISTS billed (id)")
        database.execute("INSERT INTO billed VALUES (?)", [order["id"]])


def side_log(order: Order) -> None:
    logging.basicConfig(filename=DIRECTORY / "shop.txt", level=logging.INFO)
    send("invoices", invoice(order))
    log.info("billed %s", order["id"])


def one_line(order: Order) -> None:
    """Lists all orders on one line. The buggy form repeats one that is delivered again."""
    path = DIRECTORY / "billed"
    with path.open("a") as file:
        if FORM == "buggy" or order["id"] not in path.read_text():
            file.write(f"{order['id']},")


run(globals()[CASE])
