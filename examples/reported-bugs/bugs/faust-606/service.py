"""Invoices two orders at a time with Faust. Some orders take a hundred times as long as others."""

import asyncio
import os
from collections.abc import AsyncIterable
from typing import Any

import faust

app = faust.App(
    "billing",
    broker=[f"kafka://{broker}" for broker in os.environ["KAFKA_BOOTSTRAP_SERVERS"].split(",")],
    consumer_auto_offset_reset="earliest",
    producer_acks=-1,
    web_enabled=False,
)
invoices = app.topic("invoices")


@app.agent(app.topic("orders"), concurrency=2)
async def bill(orders: AsyncIterable[dict[str, Any]]) -> None:
    async for order in orders:
        await asyncio.sleep(10 if order["amount"] % 10 == 1 else 0.1)
        acknowledgment = await invoices.send(value=order)
        await acknowledgment


if __name__ == "__main__":
    app.main()
