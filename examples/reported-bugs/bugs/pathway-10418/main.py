"""Joins each order with its price, which comes from a static read of another topic."""

import os
import uuid
from pathlib import Path

import pathway as pw


def main() -> None:
    # Each instance needs all prices, so it must not share their partitions with another.
    os.environ["PRICES_GROUP"] = f"prices-{uuid.uuid4()}"
    pipeline = pw.load_yaml(Path("service.yaml").read_text())
    priced = pipeline["orders"].join(pipeline["prices"], pw.left.product == pw.right.product)
    pw.io.kafka.write(priced.select(pw.left.order, pw.right.price), **pipeline["invoices"])
    pw.run(monitoring_level=pw.MonitoringLevel.NONE)


if __name__ == "__main__":
    main()
