"""Invoices orders with aiokafka, and starts its consumer only when its producer is ready."""

import asyncio
import contextlib
import os
import signal

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer
from aiokafka.errors import KafkaConnectionError


async def start_producer(producer: AIOKafkaProducer, stopping: asyncio.Event) -> bool:
    """Waits until the cluster is reachable. Returns False if the service stops first."""
    while not stopping.is_set():
        with contextlib.suppress(KafkaConnectionError):
            await producer.start()
            return True
        await asyncio.sleep(1)
    return False


async def main() -> None:
    stopping = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stopping.set)
    brokers = os.environ["KAFKA_BOOTSTRAP_SERVERS"].split(",")
    producer = AIOKafkaProducer(bootstrap_servers=brokers, acks="all")
    consumer = AIOKafkaConsumer(
        "orders",
        bootstrap_servers=brokers,
        group_id="billing",
        auto_offset_reset="earliest",
        enable_auto_commit=False,
    )
    if await start_producer(producer, stopping):
        await consumer.start()
    while not stopping.is_set():
        batches = await consumer.getmany(timeout_ms=500, max_records=500)
        sends = [
            await producer.send("invoices", key=order.key, value=order.value)
            for orders in batches.values()
            for order in orders
        ]
        if sends:
            await asyncio.wait_for(asyncio.gather(*sends), timeout=60)
            await consumer.commit()
    await consumer.stop()
    await producer.stop()


if __name__ == "__main__":
    asyncio.run(main())
