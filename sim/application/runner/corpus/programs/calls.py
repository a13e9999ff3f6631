"""Services that call the API at API_URL. Usage: calls.py FUNCTION FORM"""

import json
import logging
import os
from urllib.error import HTTPError
from urllib.request import Request, urlopen

from service import CASE, FORM, Order, run


def call(method: str, path: str, order: Order) -> None:
    request = Request(os.environ["API_URL"] + path, json.dumps(order).encode(), method=method)
    with urlopen(request, timeout=20) as response:
        response.read()


def upsert(order: Order) -> None:
    """A repeated PUT is harmless, and a repeated POST is not."""
    call("POST" if FORM == "buggy" else "PUT", f"/orders/{order['id']}", order)


def confirm(order: Order) -> None:
    """The buggy form ignores the failure of a second call, which has no token."""
    call("PUT", f"/orders/{order['id']}", order)
    try:
        call("POST", "/confirmations", {})
    except HTTPError:
        if FORM == "fixed":
            raise


def notify(order: Order) -> None:
    """Two bugs drop an order, and both have their innermost frame in `call`."""
    try:
        call("GET", f"/customers/{order['id']}", {})
    except OSError:
        logging.getLogger().exception("no customer for %s", order["id"])
        return
    try:
        call("POST", "/mails", order)
    except OSError:
        logging.getLogger().exception("no mail for %s", order["id"])


# Only a line with a level is known to belong to the traceback after it.
logging.basicConfig()
run(globals()[CASE])
