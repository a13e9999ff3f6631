"""Asks an API for the price of each order, and writes both to a JSON Lines file."""

import os
import time
import uuid
from http.client import HTTPException
from pathlib import Path
from urllib.parse import urlencode
from urllib.request import urlopen

import pathway as pw


def price_of(order: str) -> str:
    """Takes as long as the API needs to respond."""
    url = f"{os.environ['PRICES_URL']}?{urlencode({'order': order})}"
    while True:
        try:
            with urlopen(url, timeout=30) as response:
                return str(response.read(), "utf-8")
        except (OSError, HTTPException):
            time.sleep(1)


def main() -> None:
    orders = pw.load_yaml(Path("service.yaml").read_text())["orders"]
    invoices = orders.select(order=pw.this.data, price=pw.apply(price_of, pw.this.data))
    # The connector empties its file, so each start needs a new one.
    path = Path(os.environ["OUTPUT_DIRECTORY"], f"invoices-{uuid.uuid4()}.jsonl")
    pw.io.jsonlines.write(invoices, path)
    pw.run(monitoring_level=pw.MonitoringLevel.NONE)


if __name__ == "__main__":
    main()
