"""Wallets whose withdrawals compete. Usage: copies.py DEBIT RESULT

DEBIT is the function that decides, and RESULT says where the decision goes. The tests are in
copies/.
"""

import json
import os
import threading
import time
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import psycopg
from psycopg.rows import TupleRow
from service import CASE, FORM, Order, poll, send, subscribe

Database = psycopg.Connection[TupleRow]
READ = "SELECT balance FROM accounts WHERE id = %(account)s"
WRITE = "UPDATE accounts SET balance = %(left)s WHERE id = %(account)s"
SUBTRACT = "UPDATE accounts SET balance = balance - %(amount)s WHERE id = %(account)s"
STATUSES = {"paid": 201, "declined": 402, "conflict": 409}
balances: dict[str, int] = {}


def debit(database: Database, order: Order, read: str, write: str) -> str:
    [[balance]] = database.execute(read.encode(), order)
    if balance < order["amount"]:
        return "declined"
    if FORM == "worker":
        time.sleep(2)
    values = {**order, "old": balance, "left": balance - order["amount"]}
    return "paid" if database.execute(write.encode(), values).rowcount else "conflict"


def save(database: Database, order: Order) -> str:
    """Bug: it writes a balance that may be stale, as an ORM does."""
    return debit(database, order, READ, WRITE)


def subtract(database: Database, order: Order) -> str:
    """Bug: the balance may have changed since the check."""
    return debit(database, order, READ, SUBTRACT)


def remember(_: Database, order: Order) -> str:
    """Bug: each instance has its own balances."""
    balances[order["account"]] = balances.get(order["account"], 100) - order["amount"]
    return "paid" if balances[order["account"]] >= 0 else "declined"


def lock(database: Database, order: Order) -> str:
    return debit(database, order, READ + " FOR UPDATE", WRITE)


def refuse(database: Database, order: Order) -> str:
    return debit(database, order, READ, WRITE + " AND balance = %(old)s")


def retry(database: Database, order: Order) -> str:
    result = refuse(database, order)
    return retry(database, order) if result == "conflict" else result


def ignore_conflict(database: Database, order: Order) -> str:
    """Bug: it pays although its update has changed no row."""
    return refuse(database, order).replace("conflict", "paid")


def forget_rollback(database: Database, order: Order) -> str:
    """Bug: it refuses a withdrawal, but keeps its debit."""
    if subtract(database, order) == "declined":
        return "declined"
    claim = "INSERT INTO claims VALUES (%(account)s) ON CONFLICT DO NOTHING"
    return "paid" if database.execute(claim, order).rowcount else "conflict"


def decide(database: Database, order: Order) -> str:
    with database.transaction():
        for [known] in database.execute("SELECT verdict FROM decisions WHERE id = %(id)s", order):
            return str(known)
        result: str = globals()[CASE](database, order)
        # Bug of the form `silent`: a withdrawal disappears after a conflict.
        is_dropped = FORM == "silent" and result == "conflict"
        if FORM in ("table", "topics", "silent") and not is_dropped:
            insert = "INSERT INTO decisions VALUES (%s, %s, %s)"
            database.execute(insert, [order["id"], order["account"], result])
        elif FORM in ("number", "body", "step"):
            # Only the first of these forms stores its decision.
            code = STATUSES[result] if FORM == "number" else 0
            insert = "INSERT INTO decisions VALUES (%s, %s, %s)"
            database.execute(insert, [order["id"], order["account"], code])
        elif FORM == "http" and result == "paid":
            database.execute("INSERT INTO decisions VALUES (%(id)s, %(account)s, 'paid')", order)
        elif FORM == "anonymous" and result == "paid":
            database.execute("INSERT INTO payouts VALUES (%(account)s)", order)
        return result


def connect() -> Database:
    return psycopg.connect(os.environ["DATABASE_URL"], autocommit=True)


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        order = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        with closing(connect()) as database:
            result = decide(database, order)
        body = json.dumps({"result": result}).encode()
        self.send_response_only(200 if FORM == "body" else STATUSES[result])
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


def work(order: Order) -> None:
    """It has an output at once, and uses no transaction."""
    send("received", order)
    with closing(connect()) as database:
        send(save(database, order), order)


def consume() -> None:
    database = connect()
    consumer = subscribe()
    if FORM == "step":
        consumer.subscribe(["orders", "checked"])
    while True:
        for order in poll(consumer, 1):
            if "status" in order:
                send("mails", {"id": order["id"]})
            elif FORM == "step":
                send("checked", {"id": order["id"], "status": decide(database, order)})
            elif FORM == "worker":
                threading.Thread(target=work, args=[order]).start()
            elif FORM == "rejections":
                if decide(database, order) == "declined":
                    send("declined", order)
            elif FORM == "topics":
                send(decide(database, order), order)
            elif decide(database, order) == "paid" and FORM == "event":
                send("payouts", {"account": order["account"]})
            consumer.commit(asynchronous=False)


if FORM in ("http", "body"):
    ThreadingHTTPServer(("127.0.0.1", int(os.environ["PORT"])), Handler).serve_forever(5)
else:
    consume()
