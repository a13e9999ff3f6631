"""highlight-2837: workers that take single records, or whole partitions."""

import random
import time
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor

from service import IS_FIXED, Input, Output, Record

orders = Input()
invoices = Output()


def process(records: list[Record]) -> None:
    for record in records:
        time.sleep(random.uniform(0.001, 0.01))
        invoices.write([record])


def tasks(records: list[Record]) -> list[list[Record]]:
    if not IS_FIXED:
        return [[record] for record in records]
    partitions = defaultdict(list)
    for record in records:
        partitions[record.partition].append(record)
    return list(partitions.values())


with ThreadPoolExecutor(16) as pool:
    while orders.is_running:
        batch = orders.poll(limit=100)
        list(pool.map(process, tasks(batch)))
        orders.commit(batch)
orders.close()
