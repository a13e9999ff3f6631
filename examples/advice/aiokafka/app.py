"""Copies orders to invoices, with the default of acks."""

import asyncio
import os

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer


async def main() -> None:
    brokers = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
    producer = AIOKafkaProducer(bootstrap_servers=brokers)
    consumer = AIOKafkaConsumer(
        "orders",
        bootstrap_servers=brokers,
        group_id="shop",
        auto_offset_reset="earliest",
        enable_auto_commit=False,
    )
    await producer.start()
    await consumer.start()
    while True:
        batches = await consumer.getmany(timeout_ms=500)
        orders = [order for batch in batches.values() for order in batch]
        results = [await producer.send("invoices", order.value, order.key) for order in orders]
        await asyncio.gather(*results)
        if orders:
            await consumer.commit()


asyncio.run(main())
