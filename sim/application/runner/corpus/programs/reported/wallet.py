"""truxify-5807: credits a wallet for each event, without or with a table of processed events."""

import json
import os
import threading

import psycopg
from service import IS_FIXED, Input, Record, fail

CREDIT = "insert into credits (event_id, amount) values (%s, %s)"
CREDIT_ONCE = """
with claimed as (
    insert into processed_events (event_id) values (%s) on conflict do nothing returning event_id
)
insert into credits (event_id, amount) select event_id, %s from claimed
"""

database = psycopg.connect(os.environ["DATABASE_URL"], autocommit=True, connect_timeout=30)


def credit(records: list[Record]) -> None:
    # The driver has no timeout for a connection that stays open without a response.
    timeout = threading.Timer(60, fail, ["the database does not respond"])
    timeout.daemon = True
    timeout.start()
    for record in records:
        event = json.loads(record.value)
        database.execute(CREDIT_ONCE if IS_FIXED else CREDIT, [event["id"], event["amount"]])
    timeout.cancel()


orders = Input()
while orders.is_running:
    if batch := orders.poll(limit=100):
        credit(batch)
    orders.commit(batch)
orders.close()
