"""Debits each transfer from a balance in Redis, and appends its ID to a journal.

Bug: the transfer is marked as processed in a separate request. After a failure between the debit
and the marker, the transfer is debited again.
"""

from __future__ import annotations

import json
import os
from typing import Any

from confluent_kafka import Consumer, KafkaException, Message
from redis import Redis
from redis.backoff import NoBackoff
from redis.retry import Retry

# A debit is not idempotent, so the client must not repeat it after a lost response.
redis = Redis.from_url(os.environ["REDIS_URL"], retry=Retry(NoBackoff(), retries=0))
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
    if redis.exists(marker):
        return
    with redis.pipeline(transaction=True) as transaction:
        transaction.decrby(f"balance:{account}", amount)
        transaction.rpush("journal", transfer_id)
        transaction.execute()
    redis.set(marker, 1)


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
