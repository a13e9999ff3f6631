"""Publishes what each withdrawal leaves of 100, for the tests of rules that test nothing.

Usage: balances.py DIRECTORY FORM. The field `restarts` appears only after a restart.
"""

import json
from pathlib import Path

from confluent_kafka import Consumer, Producer
from service import CASE, SERVERS

with Path(CASE, "starts").open("a") as starts:
    restarts = starts.tell()
    starts.write(".")

producer = Producer({**SERVERS, "enable.idempotence": True})
group = {"group.id": "balances", "auto.offset.reset": "earliest", "enable.auto.commit": False}
consumer = Consumer({**SERVERS, **group})
consumer.subscribe(["withdrawals"])
while True:
    message = consumer.poll(5)
    if message is None or message.error():
        continue
    withdrawal = json.loads(message.value() or "")
    left = 100 - withdrawal["amount"]
    balance = {"id": withdrawal["id"], "balance": f"{left:.2f}", "cents": left * 100}
    if restarts:
        balance["restarts"] = restarts
    producer.produce("balances", json.dumps(balance))
    producer.flush()
    consumer.commit(message=message, asynchronous=False)
