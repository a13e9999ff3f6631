"""Reads and then writes shared data, at an isolation level that the arguments choose.

    service.py postgres|mysql lost-update|write-skew LEVEL
    service.py redis|mongodb lost-update plain|checked

`scripts/test-isolation` compares the verdicts with what each store guarantees.
"""

import json
import os
import sys
from collections.abc import Callable
from typing import Any

from confluent_kafka import Consumer, KafkaException

# The drivers have no common types.
type DriverObject = Any
# It gets an entity, and which of the two copies of the request it is.
Handler = Callable[[str, int], None]
MYSQL_DEADLOCK = 1213
store, anomaly, level = sys.argv[1:]


def run_statements(cursor: DriverObject, entity: str, copy: int) -> None:
    if anomaly == "lost-update":
        cursor.execute("SELECT total FROM counters WHERE id = %s", (entity,))
        total = cursor.fetchone()[0] + 1
        cursor.execute("UPDATE counters SET total = %s WHERE id = %s", (total, entity))
        return
    cursor.execute("SELECT count(*) FROM doctors WHERE shift = %s AND on_call", (entity,))
    if cursor.fetchone()[0] > 1:
        leave = "UPDATE doctors SET on_call = false WHERE shift = %s AND number = %s"
        cursor.execute(leave, (entity, copy))


def with_retries(connection: DriverObject, is_conflict: Callable[[Exception], bool]) -> Handler:
    def handle(entity: str, copy: int) -> None:
        while True:
            try:
                run_statements(connection.cursor(), entity, copy)
                connection.commit()
                return
            except Exception as error:
                if not is_conflict(error):
                    raise
                connection.rollback()

    return handle


def connect_postgres() -> Handler:
    import psycopg
    from psycopg.errors import DeadlockDetected, SerializationFailure

    connection = psycopg.connect(os.environ["DATABASE_URL"])
    connection.isolation_level = psycopg.IsolationLevel[level.upper().replace("-", "_")]
    conflicts = (DeadlockDetected, SerializationFailure)
    return with_retries(connection, lambda error: isinstance(error, conflicts))


def connect_mysql() -> Handler:
    import pymysql

    connection = pymysql.connect(
        host=os.environ["MYSQL_HOST"],
        port=int(os.environ["MYSQL_PORT"]),
        user=os.environ["MYSQL_USER"],
        password=os.environ["MYSQL_PASSWORD"],
        database=os.environ["MYSQL_DATABASE"],
        init_command=f"SET SESSION TRANSACTION ISOLATION LEVEL {level.replace('-', ' ')}",
    )
    return with_retries(connection, lambda error: error.args[:1] == (MYSQL_DEADLOCK,))


def connect_redis() -> Handler:
    import redis

    client: DriverObject = redis.Redis.from_url(os.environ["REDIS_URL"])

    def add_watched(pipeline: DriverObject, key: str) -> None:
        total = int(pipeline.get(key) or 0) + 1
        pipeline.multi()
        pipeline.set(key, total)

    def handle(entity: str, _: int) -> None:
        key = f"counter:{entity}"
        if level == "checked":
            client.transaction(lambda pipeline: add_watched(pipeline, key), key)
        else:
            client.set(key, int(client.get(key) or 0) + 1)

    return handle


def connect_mongodb() -> Handler:
    import pymongo

    counters = pymongo.MongoClient[dict[str, Any]](os.environ["MONGODB_URI"]).shop.counters

    def handle(entity: str, _: int) -> None:
        counters.update_one({"_id": entity}, {"$setOnInsert": {"total": 0}}, upsert=True)
        while counter := counters.find_one({"_id": entity}):
            condition = counter if level == "checked" else {"_id": entity}
            change = {"$set": {"total": counter["total"] + 1}}
            if counters.update_one(condition, change).matched_count:
                return

    return handle


STORES = {
    "postgres": connect_postgres,
    "mysql": connect_mysql,
    "redis": connect_redis,
    "mongodb": connect_mongodb,
}
handle = STORES[store]()
consumer = Consumer(
    {
        "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
        "group.id": "isolation",
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
    }
)
consumer.subscribe(["requests"])
while True:
    message = consumer.poll(5)
    if message is None:
        continue
    if message.error():
        raise KafkaException(message.error())
    request = json.loads(message.value() or b"")
    handle(request["entity"], request["copy"])
    consumer.commit(message=message, asynchronous=False)
