"""Debits each transfer from a balance in Redis, and appends its ID to a journal.

Fix: one Lua script sets the marker and debits the transfer, and Redis runs it atomically.
"""

from __future__ import annotations

import json
import os
from typing import Any

from confluent_kafka import Consumer, KafkaException, Message
from redis import Redis

DEBIT = """
local marker, balance, journal = unpack(KEYS)
local id, amount = unpack(ARGV)
if redis.call("SET", marker, 1, "NX") then
    redis.call("DECRBY", balance, amount)
    redis.call("RPUSH", journal, id)
end
"""

redis = Redis.from_url(os.environ["REDIS_URL"])
consumer = Consumer(
    {
        "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
        "group.id": "ledger",
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
    }
)


def parse(message: Message) -> dict[str, Any] | None:
    """Returns None for a bad record, which must not block those after it."""
    try:
        transfer = json.loads(message.value() or b"")
        return {field: transfer[field] for field in ("id", "account", "amount")}
    except (ValueError, KeyError, TypeError) as error:
        print(f"skipped the record at offset {message.offset()}: {error!r}")
        return None


def debit(transfer_id: str, account: str, amount: int) -> None:
    marker = f"processed:{transfer_id}"
    keys = [marker, f"balance:{account}", "journal"]
    redis.eval(DEBIT, len(keys), *keys, transfer_id, amount)


# Any exception ends the process, and the uncommitted transfers are delivered again.
consumer.subscribe(["transfers"])
while True:
    messages = consumer.consume(100, timeout=0.1)
    for message in messages:
        if message.error():
            raise KafkaException(message.error())
        if (transfer := parse(message)) is None:
            continue
        debit(transfer["id"], transfer["account"], transfer["amount"])
    if messages:
        consumer.commit(asynchronous=False)
