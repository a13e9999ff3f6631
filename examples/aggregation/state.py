"""Restores the totals for both versions. Partition N of `totals` belongs to that of `payments`."""

from __future__ import annotations

import json
from collections import Counter

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, TopicPartition


def restore(servers: str, partition: int) -> Counter[bytes | None]:
    """Returns the last committed total of each key in one partition."""
    reader = Consumer(
        {
            "bootstrap.servers": servers,
            "group.id": "totals-restore",
            "enable.auto.commit": False,
            "enable.partition.eof": True,
            "isolation.level": "read_committed",
            "fetch.wait.max.ms": 10,
        }
    )
    start = TopicPartition("totals", partition, OFFSET_BEGINNING)
    # Just after a failover, a fetch can report an end that is too early. ListOffsets cannot.
    _, end = reader.get_watermark_offsets(start, timeout=30)
    reader.assign([start])
    totals: Counter[bytes | None] = Counter()
    while True:
        message = reader.poll(0.1)
        if message is None:
            continue
        error = message.error()
        if not error:
            totals[message.key()] = json.loads(message.value() or b"")["total"]
        elif error.code() != KafkaError._PARTITION_EOF:
            raise KafkaException(error)
        elif (message.offset() or 0) >= end:
            reader.close()
            return totals
