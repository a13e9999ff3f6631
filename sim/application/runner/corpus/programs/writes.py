"""Services with one mistake in their writes to a store or an API. Usage: writes.py FUNCTION -"""

import itertools
import json
import os
import time
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, HTTPServer
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import psycopg
import pymongo
import redis
from service import CASE, Order, invoice, run, send


def split_transaction() -> None:
    database = psycopg.connect(os.environ["DATABASE_URL"], autocommit=True)

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            order = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            try:
                database.execute("INSERT INTO orders (id) VALUES (%s)", [order["id"]])
                database.execute("INSERT INTO payments VALUES (%s)", [order["id"]])
                self.send_response(HTTPStatus.CREATED)
            except psycopg.errors.SerializationFailure:
                self.send_response(HTTPStatus.INTERNAL_SERVER_ERROR)
            self.send_header("Content-Length", "0")
            self.end_headers()

    HTTPServer.request_queue_size = 128
    HTTPServer(("127.0.0.1", int(os.environ["PORT"])), Handler).serve_forever()


def unlogged_table() -> None:
    database = psycopg.connect(os.environ["DATABASE_URL"], autocommit=True)
    statement = "INSERT INTO orders VALUES (%s) ON CONFLICT DO NOTHING"

    def store(order: Order) -> None:
        database.execute(statement, [order["id"]])

    run(store)


def unacknowledged_write() -> None:
    client: pymongo.MongoClient[Order] = pymongo.MongoClient(os.environ["MONGODB_URI"], w=0)

    def store(order: Order) -> None:
        client.get_default_database().orders.insert_one({"_id": order["id"]})

    run(store)


def marker_expired() -> None:
    """The marker lasts five seconds, and a redelivery comes after the session timeout."""
    store = redis.Redis.from_url(os.environ["REDIS_URL"])

    def bill(order: Order) -> None:
        if not store.exists(key := f"done:{order['id']}"):
            send("invoices", invoice(order))
            store.set(key, 1, ex=5)

    run(bill)


def skipped_while_locked() -> None:
    store = redis.Redis.from_url(os.environ["REDIS_URL"])

    def bill(order: Order) -> None:
        if store.set(key := f"lock:{order['id']}", 1, nx=True, ex=600):
            send("invoices", invoice(order))
            store.delete(key)

    run(bill)


def charge(order: Order, key: str) -> None:
    """Writes the invoice unless the API has rejected the charge."""
    headers = {"Idempotency-Key": key, "Content-Type": "application/json"}
    request = Request(os.environ["API_URL"] + "/charges", json.dumps(order).encode(), headers)
    try:
        with urlopen(request, timeout=20) as response:
            response.read()
    except HTTPError as error:
        if error.code >= HTTPStatus.INTERNAL_SERVER_ERROR:
            raise
    else:
        send("invoices", invoice(order))


def idempotency_key_reused() -> None:
    """The counter begins again after a restart."""
    keys = itertools.count()
    run(lambda order: charge(order, f"charge-{next(keys)}"))


def idempotency_body_changed() -> None:
    run(lambda order: charge({**order, "time": time.time()}, order["id"]))


globals()[CASE]()
