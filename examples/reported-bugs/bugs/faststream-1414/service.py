"""Invoices orders with FastStream, which commits each order after its handler has returned."""

import asyncio
import os

from faststream import FastStream
from faststream.kafka import KafkaBroker

broker = KafkaBroker(os.environ["KAFKA_BOOTSTRAP_SERVERS"].split(","), acks="all")
invoices = broker.publisher("invoices")


@broker.subscriber("orders", group_id="billing", auto_commit=False, auto_offset_reset="earliest")
async def bill(order: dict[str, object]) -> None:
    await invoices.publish(order)


if __name__ == "__main__":
    asyncio.run(FastStream(broker).run())
