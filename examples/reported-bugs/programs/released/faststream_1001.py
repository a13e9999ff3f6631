"""Invoices orders with FastStream and aiokafka, and asks for an order again if its send fails."""

import asyncio
import os

from aiokafka import AIOKafkaProducer
from aiokafka.errors import KafkaError
from faststream import FastStream
from faststream.kafka import KafkaBroker, KafkaMessage


async def main() -> None:
    brokers = os.environ["KAFKA_BOOTSTRAP_SERVERS"].split(",")
    broker = KafkaBroker(brokers)
    orders = broker.subscriber(
        "orders", group_id="billing", auto_commit=False, auto_offset_reset="earliest"
    )
    # FastStream's own producer does not report the result of a send.
    async with AIOKafkaProducer(bootstrap_servers=brokers, acks="all") as producer:

        async def invoice(order: KafkaMessage) -> None:
            try:
                await producer.send_and_wait("invoices", order.body, key=order.raw_message.key)
            except KafkaError:
                await order.nack()
            else:
                await order.ack()

        orders(invoice)
        await FastStream(broker).run()


if __name__ == "__main__":
    asyncio.run(main())
