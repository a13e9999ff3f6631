"""Stores an invoice for each order with django-kafka, and retries while the database fails."""

import json
import signal
from typing import ClassVar

import django
from confluent_kafka import Message
from django.db import InterfaceError, InternalError, OperationalError, connection
from django_kafka import kafka
from django_kafka.consumer import Consumer, Topics
from django_kafka.topic import TopicConsumer

TEMPORARY_ERRORS = (InterfaceError, InternalError, OperationalError)


@kafka.retry(max_retries=-1, delay=5, include=list(TEMPORARY_ERRORS), blocking=True)
class Orders(TopicConsumer):
    name = "orders"

    def consume(self, msg: Message) -> None:
        order = json.loads(msg.value() or b"")
        try:
            with connection.cursor() as cursor:
                cursor.execute(
                    "INSERT INTO invoices VALUES (%s, %s) ON CONFLICT DO NOTHING",
                    [order["id"], order["amount"]],
                )
        except TEMPORARY_ERRORS:
            # Django opens a new connection for the retry.
            connection.close()
            raise


class Billing(Consumer):
    topics = Topics(Orders())
    config: ClassVar[dict[str, object]] = {
        "group.id": "billing",
        "auto.offset.reset": "latest",
        "enable.auto.offset.store": False,
    }


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    django.setup()
    Billing().run()
