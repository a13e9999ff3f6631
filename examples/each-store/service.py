"""Stores each order once, in each of the stores that the arguments name.

`scripts/measure-performance stores` compares how quickly `sim test` tests it with each store.
"""

from __future__ import annotations

import json
import os
import sys
from collections.abc import Callable
from typing import Any

from confluent_kafka import Consumer, KafkaException, Message

Write = Callable[[str, int], object]


def parse(message: Message) -> dict[str, Any] | None:
    """Returns None for a bad record, which must not block those after it."""
    try:
        record = json.loads(message.value() or b"")
        return {field: record[field] for field in ("id", "amount")}
    except (ValueError, KeyError, TypeError) as error:
        print(f"skipped the record at offset {message.offset()}: {error!r}")
        return None


def connect_postgres() -> Write:
    import psycopg

    connection = psycopg.connect(os.environ["DATABASE_URL"], autocommit=True)
    sql = "INSERT INTO orders VALUES (%s, %s) ON CONFLICT DO NOTHING"
    return lambda order, amount: connection.execute(sql, [order, amount])


def connect_mysql() -> Write:
    import pymysql

    cursor = pymysql.connect(
        host=os.environ["MYSQL_HOST"],
        port=int(os.environ["MYSQL_PORT"]),
        user=os.environ["MYSQL_USER"],
        password=os.environ["MYSQL_PASSWORD"],
        database=os.environ["MYSQL_DATABASE"],
        autocommit=True,
    ).cursor()
    sql = "INSERT IGNORE INTO orders VALUES (%s, %s)"
    return lambda order, amount: cursor.execute(sql, [order, amount])


def connect_mongodb() -> Write:
    import pymongo

    orders = pymongo.MongoClient[dict[str, int]](os.environ["MONGODB_URI"]).shop.orders
    return lambda order, amount: orders.replace_one({"_id": order}, {"amount": amount}, upsert=True)


def connect_redis() -> Write:
    import redis

    client = redis.Redis.from_url(os.environ["REDIS_URL"])
    return lambda order, amount: client.set(f"order:{order}", amount)


STORES = {
    "postgres": connect_postgres,
    "mysql": connect_mysql,
    "mongodb": connect_mongodb,
    "redis": connect_redis,
}
writes = [STORES[name]() for name in sys.argv[1:]]
consumer = Consumer(
    {
        "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
        "group.id": "shop",
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
    }
)
consumer.subscribe(["orders"])
while True:
    messages = consumer.consume(100, timeout=0.1)
    for message in messages:
        if message.error():
            raise KafkaException(message.error())
        if (record := parse(message)) is None:
            continue
        for write in writes:
            write(record["id"], record["amount"])
    if messages:
        consumer.commit(asynchronous=False)
