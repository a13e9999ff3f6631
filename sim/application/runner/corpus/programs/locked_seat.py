"""Sells a seat under a lock that expires. Usage: locked_seat.py sell buggy"""

import os

import redis
from service import Order, run, send

store = redis.Redis.from_url(os.environ["REDIS_URL"], decode_responses=True)


def sell(order: Order) -> None:
    seat = order["seat"]
    with store.lock(f"lock:{seat}", timeout=30, sleep=1):
        is_sold = store.get(f"seat:{seat}") in (None, order["id"])
        if is_sold:
            store.set(f"seat:{seat}", order["id"])
        send("tickets", {**order, "status": "sold" if is_sold else "declined"})


run(sell)
