"""What the programs share: the form, an at-least-once input, and the outputs.

Any error ends the process without a commit, and the test restarts it.
"""

import os
import signal
import sys
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import NoReturn

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition

FORM = sys.argv[1]
IS_FIXED = FORM == "fixed"
BOOTSTRAP = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
TABLE = Path(os.environ["SEEDLOG_DIR"]) / "out"
ANY_PARTITION = -1

Settings = dict[str, str | int | bool]


@dataclass(frozen=True)
class Record:
    partition: int
    offset: int
    key: bytes | None
    value: bytes

    def line(self) -> bytes:
        return self.value.decode(errors="replace").replace("\n", " ").encode() + b"\n"


def fail(reason: object) -> NoReturn:
    """Ends the process from any thread or callback."""
    print(f"exiting: {reason}", file=sys.stderr, flush=True)
    os._exit(1)


def append(records: Iterable[Record]) -> None:
    with TABLE.open("ab") as table:
        table.write(b"".join(record.line() for record in records))


class Input:
    """A group member that commits only what is marked as done."""

    def __init__(self, topic: str = "orders", settings: Settings | None = None) -> None:
        self.topic = topic
        self.is_running = True
        self.polled: list[Record] = []
        self.done: dict[int, int] = {}
        defaults: Settings = {
            "bootstrap.servers": BOOTSTRAP,
            "group.id": f"{topic}-reader",
            "enable.auto.commit": False,
            "auto.offset.reset": "earliest",
        }
        self.consumer = Consumer(defaults | (settings or {}))
        self.consumer.subscribe(
            [topic],
            on_assign=lambda _, partitions: self.assigned(partitions),
            on_revoke=lambda *_: self.revoked(),
        )
        signal.signal(signal.SIGTERM, lambda *_: self.stop())

    def stop(self) -> None:
        self.is_running = False

    def assigned(self, partitions: list[TopicPartition]) -> None:
        """Called before the first record of an assignment."""

    def reached_end(self, partition: int) -> None:
        """Called only with enable.partition.eof."""

    def revoked(self) -> None:
        self.polled.clear()
        self.done.clear()

    def committed(self, partitions: list[TopicPartition]) -> dict[int, int]:
        found = self.consumer.committed(partitions, 30) if partitions else []
        for entry in found:
            if entry.error:
                fail(entry.error)
        return {entry.partition: max(entry.offset, 0) for entry in found}

    def poll(self, seconds: float = 1, limit: int = 500) -> list[Record]:
        """Waits for one record, and adds those that are ready."""
        while len(self.polled) < limit and (message := self.consumer.poll(seconds)) is not None:
            seconds = 0
            partition = message.partition() or 0
            error = message.error()
            if error is None:
                offset = message.offset() or 0
                self.polled.append(Record(partition, offset, message.key(), message.value() or b""))
            elif error.code() == KafkaError._PARTITION_EOF:
                self.reached_end(partition)
            else:
                fail(error)
        records = self.polled
        self.polled = []
        return records

    def mark(self, records: Iterable[Record]) -> None:
        self.done.update({record.partition: record.offset + 1 for record in records})

    def commit(self, records: Iterable[Record] = ()) -> None:
        """Commits these records and the marked ones. After an error, the next call tries again."""
        self.mark(records)
        offsets = [TopicPartition(self.topic, *position) for position in self.done.items()]
        if not offsets:
            return
        try:
            for result in self.consumer.commit(offsets=offsets, asynchronous=False):
                if not result.error:
                    del self.done[result.partition]
        except KafkaException as error:
            print(error, file=sys.stderr)

    def close(self) -> None:
        self.consumer.close()


def new_producer(settings: Settings | None = None) -> Producer:
    defaults: Settings = {"bootstrap.servers": BOOTSTRAP, "acks": "all", "max.in.flight": 1}
    return Producer(defaults | (settings or {}))


def require_delivery(error: KafkaError | None, _message: Message) -> None:
    if error:
        fail(error)


class Output:
    """The topic `invoices`."""

    def __init__(self) -> None:
        self.producer = new_producer()

    def send(self, record: Record, partition: int = ANY_PARTITION) -> None:
        self.producer.produce(
            "invoices", record.value, record.key, partition, on_delivery=require_delivery
        )

    def write(self, records: Iterable[Record]) -> None:
        """Returns when these records and all earlier ones are acknowledged."""
        for record in records:
            self.send(record)
        self.producer.flush()
