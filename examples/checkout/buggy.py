"""An HTTP API that creates orders, and charges them at a payment provider.

Bug: each attempt to pay has a new idempotency key, so a client that retries is charged twice.
"""

import json
import os
import uuid
from http.server import BaseHTTPRequestHandler, HTTPServer
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import psycopg

db = psycopg.connect(os.environ["DATABASE_URL"], autocommit=True)


def create(cart: str) -> dict[str, str]:
    insert = "INSERT INTO orders VALUES (%s, %s, 'open') ON CONFLICT DO NOTHING"
    db.execute(insert, (str(uuid.uuid4()), cart))
    [row] = db.execute("SELECT id FROM orders WHERE cart = %s", (cart,))
    return {"id": row[0]}


def pay(order: str, card: str) -> dict[str, str]:
    headers = {"Content-Type": "application/json", "Idempotency-Key": str(uuid.uuid4())}
    body = json.dumps({"order": order, "card": card}).encode()
    try:
        with urlopen(Request(os.environ["BANK_URL"] + "/charges", body, headers), timeout=20):
            status = "paid"
    except HTTPError as error:
        if error.code != 402:
            raise
        status = "declined"
    db.execute("UPDATE orders SET status = %s WHERE id = %s", (status, order))
    return {"status": status}


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        try:
            if self.path == "/orders":
                response = create(request["cart"])
            else:
                response = pay(request["order"], request["card"])
        except OSError:
            self.send_error(503)
            return
        except psycopg.Error:
            # The next process opens a new connection.
            os._exit(1)
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps(response).encode())


HTTPServer(("127.0.0.1", int(os.environ["PORT"])), Handler).serve_forever(poll_interval=5)
