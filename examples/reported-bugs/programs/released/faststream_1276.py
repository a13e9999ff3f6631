"""Invoices orders in batches with FastStream and confluent-kafka, and commits after each batch."""

import asyncio
import os

from faststream import FastStream
from faststream.confluent import KafkaBroker, KafkaMessage

MAX_ORDERS = 1000


async def main() -> None:
    broker = KafkaBroker(os.environ["KAFKA_BOOTSTRAP_SERVERS"].split(","), acks="all")
    invoices = broker.publisher("invoices")
    batches = broker.subscriber(
        "orders",
        batch=True,
        max_records=MAX_ORDERS,
        group_id="billing",
        auto_commit=False,
        auto_offset_reset="earliest",
    )

    async def invoice(batch: KafkaMessage) -> None:
        for record in batch.raw_message:
            await invoices.publish(record.value(), key=record.key())

    batches(invoice)
    await FastStream(broker).run()


if __name__ == "__main__":
    asyncio.run(main())
