"""Writes in three ways while brokers are killed, and then reads everything back.

usage: storm.py BOOTSTRAP PREFIX

Input: `killed` after each broker kill, and `over` at the end.
Output: `writing`; at the end, `twice in PARTITION: OFFSET,OFFSET ..` for each log of an
idempotent producer, and a summary.
"""
import statistics
import sys
import threading
import time
from collections import Counter

from common import SERVERS, SILENT, name, settled
from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition
from groups import create

PARTITIONS = 6
PAUSE = 0.005
IN_TRANSACTION = 10
COMMON = {"bootstrap.servers": SERVERS, "reconnect.backoff.max.ms": 500, "linger.ms": 5, "message.timeout.ms": 180000}

READING = {"bootstrap.servers": SERVERS, "group.id": "none", "isolation.level": "read_committed", "enable.auto.commit": False,
           "enable.partition.eof": True}

over = threading.Event()


class Records(threading.Thread):
    """Writes single records. Acknowledged ones must be present. With idempotence they must be in
    order, and unique unless the client resent them.
    """

    def __init__(self, topic, idempotent):
        super().__init__()
        self.topic, self.idempotent, self.acknowledged = topic, idempotent, {}
        create(topic, PARTITIONS, replicas=3)

    def run(self):
        producer = Producer({**COMMON, "acks": "all", "enable.idempotence": self.idempotent}, logger=SILENT)
        number = 0
        while not over.is_set():
            sent = time.monotonic()

            def told(error, message, number=number, sent=sent):
                assert error is None, error
                self.acknowledged[number] = (message.partition(), sent, time.monotonic())

            producer.produce(name(self.topic), value=str(number), partition=number % PARTITIONS, on_delivery=told)
            producer.poll(PAUSE)
            number += 1
        assert producer.flush(180) == 0

    def pauses(self, killed):
        """Returns how long after that moment each partition first acknowledged a record that was
        sent later.
        """
        answers = {}
        for partition, sent, answered in self.acknowledged.values():
            if sent >= killed:
                answers[partition] = min(answers.get(partition, answered), answered)
        return [answered - killed for answered in answers.values()]

    def check(self):
        partitions = read(self.topic)
        found = Counter(int(value) for values in partitions for value in values.values())
        lost = [number for number in self.acknowledged if number not in found]
        assert not lost, f"{self.topic}: {len(lost)} lost, {lost[:5]}"
        if self.idempotent:
            for partition, values in enumerate(partitions):
                print(f"twice in {name(self.topic)}-{partition}: {self.twice(partition, values)}", flush=True)
        return len(self.acknowledged)

    def twice(self, partition, values):
        """Returns the offsets of duplicated records. The first copies must be in order, whatever
        caused the duplicates.
        """
        copies = {}
        for offset, value in values.items():
            copies.setdefault(int(value), []).append(offset)
        assert all(number % PARTITIONS == partition for number in copies), f"{self.topic}: in another partition"
        assert list(copies) == sorted(copies), f"{self.topic}: out of order"
        return " ".join(",".join(map(str, offsets)) for offsets in copies.values() if len(offsets) > 1)


class Transactions(threading.Thread):
    """Writes transactions. Committed ones must be present exactly once, aborted ones absent, and
    none partial.
    """

    def __init__(self, topic):
        super().__init__()
        self.topic, self.ended = topic, {}
        create(topic, PARTITIONS, replicas=3)

    def begin(self):
        producer = Producer({**COMMON, "transactional.id": name(self.topic), "message.timeout.ms": 60000}, logger=SILENT)
        while True:
            try:
                producer.init_transactions(60)
                return producer
            except KafkaException as failure:
                assert failure.args[0].retriable(), failure

    def run(self):
        producer, number = self.begin(), 0
        while not over.is_set():
            self.ended[number] = self.transact(producer, number)
            if self.ended[number] == "unknown":
                producer = self.begin()
            number += 1

    def transact(self, producer, number):
        try:
            producer.begin_transaction()
            for part in range(IN_TRANSACTION):
                producer.produce(name(self.topic), value=str(number), partition=(number + part) % PARTITIONS)
            finish(producer.commit_transaction)
            return "committed"
        except KafkaException as failure:
            if not failure.args[0].txn_requires_abort():
                return "unknown"
        try:
            finish(producer.abort_transaction)
            return "aborted"
        except KafkaException:
            return "unknown"

    def check(self):
        assert settled(lambda: is_whole(self.topic)), f"{self.topic}: some transactions stay open"
        found = Counter(int(value) for values in read(self.topic) for value in values.values())
        parts = {"committed": [IN_TRANSACTION], "aborted": [0], "unknown": [0, IN_TRANSACTION]}
        torn = {number: (how, found[number]) for number, how in self.ended.items() if found[number] not in parts[how]}
        assert not torn, f"{self.topic}: {torn}"
        return list(self.ended.values()).count("committed")


def is_whole(topic):
    """Returns whether the brokers currently report no open transaction."""
    def ends(isolation):
        # Use a new client, because one that saw the kills would keep using stale leaders.
        consumer = Consumer({**READING, "isolation.level": isolation}, logger=SILENT)
        places = [TopicPartition(name(topic), partition) for partition in range(PARTITIONS)]
        try:
            return [consumer.get_watermark_offsets(place, timeout=10)[1] for place in places]
        finally:
            consumer.close()

    try:
        return ends("read_committed") == ends("read_uncommitted")
    except KafkaException:
        return False


def finish(end_transaction):
    """Retries a call that timed out. The retry returns the outcome of the original call."""
    while True:
        try:
            return end_transaction(30)
        except KafkaException as failure:
            if not failure.args[0].retriable():
                raise


def read(topic):
    """Returns the committed values of each partition by offset, because a consumer may reread some
    after a leader change.
    """
    consumer = Consumer(READING, logger=SILENT)
    values, ended = [{} for _ in range(PARTITIONS)], set()
    consumer.assign([TopicPartition(name(topic), partition, 0) for partition in range(PARTITIONS)])
    deadline = time.time() + 120
    while len(ended) < PARTITIONS:
        assert time.time() < deadline, f"{topic} is not read to its end"
        for message in consumer.consume(1000, 0.2):
            if message.error():
                ended.add(message.partition())
            else:
                ended.discard(message.partition())
                values[message.partition()][message.offset()] = message.value()
    consumer.close()
    return values


plain, once, whole = Records("plain", False), Records("once", True), Transactions("whole")
writers = [plain, once, whole]
for writer in writers:
    writer.start()
print("writing", flush=True)
kills = []
for line in sys.stdin:
    if line == "over\n":
        break
    kills.append(time.monotonic())
over.set()
for writer in writers:
    writer.join()
written = [writer.check() for writer in writers]
pauses = [max(once.pauses(killed)) for killed in kills]
print(
    f"{written[0]} plain, {written[1]} idempotent records, {written[2]} transactions; after {len(kills)} kills all partitions"
    f" take writes within {statistics.median(pauses):.1f} s at the median, {max(pauses):.1f} s at most",
    flush=True,
)
