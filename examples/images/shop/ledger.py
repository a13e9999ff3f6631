"""Stores each invoice.

Bug: after a database error, it goes on with the next one.
"""

import json
import logging
import os

import psycopg
from confluent_kafka import Consumer

consumer = Consumer(
    {
        "bootstrap.servers": os.environ["BROKERS"],
        "group.id": "ledger",
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
    }
)
consumer.subscribe(["invoices"])
while True:
    message = consumer.poll(0.5)
    if message is None or message.error():
        continue
    invoice = json.loads(message.value() or b"")
    try:
        with psycopg.connect(os.environ["DATABASE_URL"]) as database:
            database.execute(
                "INSERT INTO invoices VALUES (%s, %s) ON CONFLICT DO NOTHING",
                [invoice["id"], invoice["total"]],
            )
    except psycopg.Error:
        logging.getLogger("ledger").exception("cannot store the invoice %s", invoice["id"])
    consumer.commit(asynchronous=False)
