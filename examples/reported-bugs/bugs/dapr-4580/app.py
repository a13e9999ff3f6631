"""Stores an invoice for each order that Dapr delivers, and asks for a retry if that fails."""

import base64
import json
import os
from http import HTTPStatus
from http.client import HTTPException
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.request import Request, urlopen

LEDGER = os.environ["LEDGER_URL"]
# The order with this amount fails every time.
FAILING_AMOUNT = 7


def call(request: Request) -> bool:
    """Returns whether a call to the ledger has succeeded."""
    try:
        urlopen(request, timeout=10).close()
    except (HTTPException, OSError):
        return False
    return True


def bill(event: bytes) -> str:
    """Returns the status that tells Dapr what to do with the message."""
    try:
        order = json.loads(base64.b64decode(json.loads(event)["data_base64"]))
        url = f"{LEDGER}/invoices/{int(order['id'])}"
        invoice = json.dumps({"amount": order["amount"]}).encode()
    except (KeyError, TypeError, ValueError):
        return "DROP"
    if order["amount"] == FAILING_AMOUNT:
        return "RETRY"
    request = Request(url, invoice, {"Content-Type": "application/json"}, method="PUT")
    return "SUCCESS" if call(request) else "RETRY"


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        if self.path != "/healthz":
            self.send_error(HTTPStatus.NOT_FOUND)
        elif call(Request(f"{LEDGER}/health")):
            self.send_response(HTTPStatus.OK)
            self.end_headers()
        else:
            self.send_error(HTTPStatus.SERVICE_UNAVAILABLE)

    def do_POST(self) -> None:
        status = bill(self.rfile.read(int(self.headers["Content-Length"])))
        body = json.dumps({"status": status}).encode()
        self.send_response(HTTPStatus.OK)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


ThreadingHTTPServer(("127.0.0.1", 8080), Handler).serve_forever()
