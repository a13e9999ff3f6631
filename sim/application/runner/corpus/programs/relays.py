"""Relays with one mistake each, and the tables of relays.sql. Usage: relays.py FUNCTION FORM"""

import json
import os
import re
import select
import threading
import time
from collections.abc import Callable
from pathlib import Path

import psycopg
import psycopg2
from psycopg2.extras import LogicalReplicationConnection, ReplicationCursor
from service import CASE, FORM, Order, invoice, run, send


def relay_file(is_marked_first: bool) -> None:
    """Sends the lines of the file FORM, and keeps their number in another file."""
    spool = Path(FORM)
    position = spool.with_suffix(".position")
    done = int(position.read_text()) if position.exists() else 0
    spool.touch()
    while True:
        for line in spool.read_text().split("\n")[done:-1]:
            done += 1
            if is_marked_first:
                position.write_text(str(done))
            send("invoices", invoice(json.loads(line)))
            position.write_text(str(done))
        time.sleep(0.2)


def done_before_ack() -> None:
    relay_file(is_marked_first=True)


def resend_after_restart() -> None:
    relay_file(is_marked_first=False)


def connect() -> psycopg.Connection:
    return psycopg.connect(os.environ["DATABASE_URL"], autocommit=True)


def fill_outbox(relay: Callable[[], None]) -> None:
    database = connect()

    def store(order: Order) -> None:
        with database.transaction():
            statement = "INSERT INTO orders VALUES (%s) ON CONFLICT DO NOTHING"
            if database.execute(statement, [order["id"]]).rowcount:
                database.execute("INSERT INTO outbox VALUES (%s)", [order["id"]])

    threading.excepthook = lambda _: os._exit(1)
    threading.Thread(target=relay, daemon=True).start()
    run(store)


def poll_outbox(is_removed_first: bool) -> None:
    database = connect()
    remove = "DELETE FROM outbox WHERE id = %s"
    while True:
        for row in database.execute("SELECT id FROM outbox LIMIT 50").fetchall():
            if is_removed_first:
                database.execute(remove, row)
            send("invoices", {"order": row[0]})
            if not is_removed_first:
                database.execute(remove, row)
        time.sleep(1)


def outbox_removed_before_ack() -> None:
    fill_outbox(lambda: poll_outbox(is_removed_first=True))


def outbox_resend() -> None:
    fill_outbox(lambda: poll_outbox(is_removed_first=False))


def store_orders() -> None:
    """The service for `replication_gap`, which is another process."""
    fill_outbox(lambda: None)


def replication_gap() -> None:
    """A temporary slot ends with its connection, and the next one begins at the newest change."""
    url = os.environ["DATABASE_URL"]
    connection = psycopg2.connect(url, connection_factory=LogicalReplicationConnection)
    cursor = connection.cursor(cursor_factory=ReplicationCursor)
    cursor.execute("CREATE_REPLICATION_SLOT relay TEMPORARY LOGICAL pgoutput")
    cursor.start_replication("relay", options={"proto_version": "1", "publication_names": "outbox"})
    while True:
        if not (message := cursor.read_message()):
            select.select([cursor], [], [], 10)
        elif message.payload.startswith(b"I") and (id_ := re.search(rb"\d{9}", message.payload)):
            send("invoices", {"order": id_[0].decode()})


globals()[CASE]()
