"""Invoices orders with Arroyo, in threads that are slow enough to cause backpressure."""

import os
import signal
import time
from collections.abc import Mapping
from contextlib import closing
from dataclasses import dataclass

from arroyo.backends.kafka import KafkaConsumer, KafkaPayload, KafkaProducer
from arroyo.commit import ONCE_PER_SECOND
from arroyo.processing import StreamProcessor
from arroyo.processing.strategies import CommitOffsets, ProcessingStrategy, RunTaskInThreads
from arroyo.types import Commit, Message, Partition, Topic

# Arroyo pauses its consumer after one second of backpressure.
SECONDS_PER_ORDER = 1.5
THREADS = 16


@dataclass
class Pipeline:
    producer: KafkaProducer

    def invoice(self, order: Message[KafkaPayload]) -> None:
        time.sleep(SECONDS_PER_ORDER)
        delivery = self.producer.produce(Topic("invoices"), order.payload)
        delivery.result()

    def create_with_partitions(
        self, commit: Commit, _offsets: Mapping[Partition, int]
    ) -> ProcessingStrategy[KafkaPayload]:
        return RunTaskInThreads(
            processing_function=self.invoice,
            concurrency=THREADS,
            max_pending_futures=THREADS,
            next_step=CommitOffsets(commit),
        )


def main() -> None:
    client = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
    group = {
        "group.id": "billing",
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
        "enable.auto.offset.store": False,
    }
    with closing(KafkaProducer(client | {"acks": "all", "max.in.flight": 1})) as producer:
        processor = StreamProcessor(
            consumer=KafkaConsumer(client | group),
            topic=Topic("orders"),
            processor_factory=Pipeline(producer),
            commit_policy=ONCE_PER_SECOND,
        )
        signal.signal(signal.SIGTERM, lambda *_: processor.signal_shutdown())
        processor.run()


if __name__ == "__main__":
    main()
