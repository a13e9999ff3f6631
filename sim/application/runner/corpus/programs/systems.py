"""Services whose inputs compete or depend on each other. Usage: systems.py FUNCTION FORM

The tests are in systems/.
"""

import json
import os
import random
import time
from collections.abc import Callable, Iterator
from contextlib import nullcontext
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import psycopg
from confluent_kafka import Consumer, Producer
from service import CASE, FORM, SERVERS, Order, send

IS_FIXED = FORM == "fixed"
database = psycopg.connect(os.environ["DATABASE_URL"], autocommit=True)


def events(*topics: str, isolation: str = "read_committed") -> Iterator[Order]:
    group = {"group.id": CASE, "auto.offset.reset": "earliest", "isolation.level": isolation}
    consumer = Consumer({**SERVERS, **group, "enable.auto.commit": False})
    consumer.subscribe(list(topics))
    while True:
        message = consumer.poll(5)
        if message is not None and not message.error():
            yield json.loads(message.value() or "")
            consumer.commit(message=message, asynchronous=False)


def add(table: str, *values: object) -> bool:
    """Returns whether the row is new."""
    places = ", ".join("%s" for _ in values)
    statement = f"INSERT INTO {table} VALUES ({places}) ON CONFLICT DO NOTHING"
    return database.execute(statement.encode(), values).rowcount == 1


def has(table: str, key: str) -> bool:
    return database.execute(f"SELECT id FROM {table} WHERE id = %s".encode(), [key]).rowcount > 0


def sell_seat() -> None:
    """The buggy form reads the holder without a lock."""
    query = "SELECT holder FROM seats WHERE id = %(seat)s" + (" FOR UPDATE" if IS_FIXED else "")
    for booking in events("bookings"):
        with database.transaction():
            [[holder]] = database.execute(query, booking)
            if holder is None:
                database.execute("UPDATE seats SET holder = %(id)s WHERE id = %(seat)s", booking)
                add("tickets", booking["id"], booking["seat"])
            elif holder != booking["id"]:
                add("apologies", booking["id"])


def count_votes() -> None:
    """The buggy form writes a total that may be stale."""
    query = "SELECT total FROM polls WHERE id = %(poll)s" + (" FOR UPDATE" if IS_FIXED else "")
    for vote in events("votes"):
        with database.transaction():
            [[total]] = database.execute(query, vote)
            if add("votes", vote["id"], vote["poll"]):
                update = "UPDATE polls SET total = %s WHERE id = %s"
                database.execute(update, [total + 1, vote["poll"]])


def withdraw() -> None:
    """Only the form `undecided` commits a debit later than its withdrawal."""
    query = "SELECT balance FROM accounts WHERE id = %(account)s FOR UPDATE"
    debit = "UPDATE accounts SET balance = balance - 60 WHERE id = %(account)s"
    for request in events("withdrawals"):
        with database.transaction() if IS_FIXED else nullcontext():
            [[balance]] = database.execute(query, request)
            if add("withdrawals", request["id"], "paid" if balance >= 60 else "declined"):
                database.execute(debit + " AND balance >= 60", request)
        [[status]] = database.execute("SELECT status FROM withdrawals WHERE id = %(id)s", request)
        if IS_FIXED and status == "paid":
            send("payouts", request)


def approve() -> None:
    producer = Producer({**SERVERS, "transactional.id": "approve"})
    producer.init_transactions()
    for booking in events("bookings"):
        producer.begin_transaction()
        producer.produce("approved", json.dumps(booking))
        producer.commit_transaction()


def store_approved() -> None:
    """The buggy form also reads aborted records."""
    isolation = "read_committed" if IS_FIXED else "read_uncommitted"
    for booking in events("approved", isolation=isolation):
        add("bookings", booking["id"])


def keep_revision() -> None:
    """The buggy form lets an old revision replace a newer one."""
    statement = """
        INSERT INTO pages VALUES (%(page)s, %(revision)s, %(id)s) ON CONFLICT (id)
        DO UPDATE SET revision = excluded.revision, edit = excluded.edit
    """
    condition = "WHERE excluded.revision > pages.revision" if IS_FIXED else ""
    for edit in events("edits"):
        if not has("locked_pages", edit["page"]):
            database.execute(statement + condition, edit)


def match_deposit() -> None:
    """The buggy form drops a deposit that arrives before its booking."""
    for event in events("bookings", "deposits"):
        if "booking" not in event:
            add("bookings", event["id"])
        elif IS_FIXED or has("bookings", event["booking"]):
            add("deposits", event["id"])


def announce() -> None:
    """The buggy form publishes within the transaction."""
    for booking in events("bookings"):
        with database.transaction():
            add("bookings", booking["id"])
            if not IS_FIXED:
                send("approved", booking)
        if IS_FIXED:
            send("approved", booking)


def announce_slowly() -> None:
    """Some commits come long after their events, without any fault."""
    for booking in events("bookings"):
        with database.transaction():
            add("bookings", booking["id"])
            send("approved", booking)
            if random.random() < 0.3:
                time.sleep(0.5)


def confirm() -> None:
    for booking in events("approved"):
        if has("bookings", booking["id"]):
            send("confirmations", booking)


def call(path: str, trip: Order) -> None:
    headers = {"Content-Type": "application/json", "Idempotency-Key": path + trip["id"]}
    request = Request(os.environ["API_URL"] + path, json.dumps(trip).encode(), headers)
    urlopen(request, timeout=20).close()


def book_trip() -> None:
    """The buggy form marks a trip as done before it has cancelled the room."""
    for trip in events("bookings"):
        if has("bookings", trip["id"]):
            continue
        call("/rooms", trip)
        try:
            call("/flights", trip)
        except HTTPError as error:
            if error.code != 409:
                raise
            if not IS_FIXED:
                add("bookings", trip["id"])
            call("/cancellations", trip)
        add("bookings", trip["id"])


def redeem() -> None:
    """An offer lasts 20 s. The buggy form decides again when a claim is redelivered."""
    for claim in events("claims"):
        if IS_FIXED and (has("bookings", claim["id"]) or has("apologies", claim["id"])):
            continue
        is_late = time.time() > claim["at"] + 20
        add("apologies" if is_late else "bookings", claim["id"])


def enqueue() -> None:
    for booking in events("bookings"):
        with database.transaction():
            add("outbox", booking["id"])


def relay() -> None:
    """The buggy form does not look below the highest number that it has sent."""
    highest = 0
    while True:
        query = "SELECT id, number FROM outbox WHERE number > %s AND NOT is_sent ORDER BY number"
        for key, number in database.execute(query, [highest]).fetchall():
            send("confirmations", {"id": key})
            database.execute("UPDATE outbox SET is_sent = true WHERE number = %s", [number])
            highest = 0 if IS_FIXED else number
        time.sleep(1)


def upgrade() -> None:
    """After its first start, the buggy form no longer recognizes the old markers."""
    started = Path(os.environ["STATE"])
    suffix = "/2" if started.exists() and not IS_FIXED else ""
    started.touch()
    for booking in events("bookings"):
        with database.transaction():
            if add("bookings", booking["id"] + suffix):
                add("fees", booking["id"])


def serve(path: str, handle: Callable[[Order], object]) -> None:
    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            if self.path != path:
                self.send_error(404)
                return
            try:
                body = json.dumps({"id": handle(request)}).encode()
            except psycopg.Error:
                os._exit(1)
            self.send_response(200)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    HTTPServer(("127.0.0.1", int(os.environ["PORT"])), Handler).serve_forever(5)


def open_cart() -> None:
    """The buggy form stores the ID of a request in a later transaction than its cart."""

    def handle(request: Order) -> object:
        with database.transaction() if IS_FIXED else nullcontext():
            known = database.execute("SELECT cart FROM requests WHERE id = %(id)s", request)
            for [cart] in known:
                return cart
            insert = "INSERT INTO carts (owner) VALUES (%(id)s) RETURNING id"
            [[cart]] = database.execute(insert, request)
            add("requests", request["id"], cart)
            return cart

    serve("/carts", handle)


def pay_cart() -> None:
    update = "UPDATE carts SET payment = %(id)s WHERE id = %(cart)s"
    serve("/payments", lambda request: database.execute(update, request).rowcount)


globals()[CASE]()
