"""Consumers with one mistake in their offsets or their group. Usage: offsets.py FUNCTION -"""

import json
import signal
import sys
import time
from collections.abc import Callable

from confluent_kafka import OFFSET_END, Consumer, KafkaException, Message, Producer, TopicPartition
from service import CASE, SERVERS, invoice, poll, run, send, subscribe, try_send

GROUP = {**SERVERS, "group.id": "shop", "enable.auto.commit": False}


def fetch(consumer: Consumer) -> list[Message]:
    return [message for message in consumer.consume(50, timeout=0.2) if not message.error()]


def bill(message: Message) -> None:
    send("invoices", invoice(json.loads(message.value() or "")))


def position_of(message: Message) -> TopicPartition:
    return TopicPartition("orders", message.partition() or 0, message.offset() or 0)


def on_sigterm() -> Callable[[], bool]:
    """Returns a function that tells whether the process has got SIGTERM."""
    signals = []
    signal.signal(signal.SIGTERM, lambda number, _: signals.append(number))
    return lambda: bool(signals)


def input_not_deduplicated() -> None:
    run(lambda order: send("invoices", invoice(order)))


def ignored_send_timeout() -> None:
    """Takes the end of a flush for an acknowledgment."""
    consumer = subscribe()
    impatient = Producer({**SERVERS, "message.timeout.ms": 20_000})
    while True:
        for order in poll(consumer, 1):
            impatient.produce("invoices", json.dumps(invoice(order)))
            impatient.flush()
            consumer.commit(asynchronous=False)


def start_at_end() -> None:
    consumer = Consumer(GROUP)
    partitions = consumer.list_topics("orders").topics["orders"].partitions
    consumer.assign([TopicPartition("orders", index, OFFSET_END) for index in partitions])
    while True:
        for message in fetch(consumer):
            bill(message)


def offsets_expired() -> None:
    consumer = Consumer({**GROUP, "auto.offset.reset": "latest"})
    consumer.subscribe(["orders"])
    while True:
        for order in poll(consumer, 1):
            send("invoices", invoice(order))
            consumer.commit(asynchronous=False)


def ignored_redelivery() -> None:
    """Remembers an order before its invoice is written, and so skips it in the retry."""
    consumer = subscribe()
    seen = set()
    while True:
        if not (message := consumer.poll(0.2)) or message.error():
            continue
        order = json.loads(message.value() or "")
        is_new = order["id"] not in seen
        seen.add(order["id"])
        if is_new and not try_send("invoices", invoice(order)):
            consumer.seek(position_of(message))
        else:
            consumer.commit(message=message, asynchronous=False)


def dropped_with_bad_record() -> None:
    consumer = subscribe()
    while True:
        if not (messages := fetch(consumer)):
            continue
        try:
            invoices = [invoice(json.loads(message.value() or "")) for message in messages]
        except ValueError, KeyError:
            invoices = []
        for value in invoices:
            send("invoices", value)
        consumer.commit(asynchronous=False)


def dropped_in_rebalance() -> None:
    """Collects orders for five seconds. A revocation commits them, and discards them."""
    consumer = Consumer({**GROUP, "auto.offset.reset": "earliest"})
    collected: list[Message] = []

    def commit(*_: object) -> None:
        if collected:
            consumer.commit(asynchronous=False)
        collected.clear()

    consumer.subscribe(["orders"], on_revoke=commit)
    while True:
        end = time.monotonic() + 5
        while time.monotonic() < end:
            messages = fetch(consumer)
            collected.extend(messages)
        for message in collected:
            bill(message)
        commit()


def slow_shutdown() -> None:
    """Waits for a minute after SIGTERM, before its last commit."""
    consumer = subscribe()
    is_stopping = on_sigterm()
    while not is_stopping():
        messages = fetch(consumer)
        for message in messages:
            bill(message)
        if is_stopping():
            time.sleep(60)
        if messages:
            consumer.commit(asynchronous=False)
    consumer.close()


def commit_off_by_one() -> None:
    consumer = subscribe()
    is_stopping = on_sigterm()
    while not is_stopping():
        for message in fetch(consumer):
            bill(message)
            consumer.commit(offsets=[position_of(message)], asynchronous=False)
    consumer.close()


def offset_rewound() -> None:
    """Commits the first record of the process again when it shuts down."""
    consumer = subscribe()
    is_stopping = on_sigterm()
    first = None
    while not is_stopping():
        for message in fetch(consumer):
            bill(message)
            consumer.commit(message=message, asynchronous=False)
            first = first or message
    if first:
        consumer.commit(message=first, asynchronous=False)
    consumer.close()


def endless_rebalance() -> None:
    """After a failed send, it only replaces its consumer again and again."""
    is_broken = False
    while True:
        consumer = subscribe()
        while not (orders := poll(consumer, 1)) or not is_broken:
            for order in orders:
                is_broken = not try_send("invoices", invoice(order))
                if not is_broken:
                    consumer.commit(asynchronous=False)
        consumer.close()
        time.sleep(20)


def run_transactions(
    next_offsets: Callable[[Consumer, list[Message]], list[TopicPartition]],
) -> None:
    """Goes on with the next records after an abort."""
    consumer = subscribe()
    writer = Producer({**SERVERS, "transactional.id": "shop"})
    writer.init_transactions()
    while True:
        if not (messages := fetch(consumer)):
            continue
        writer.begin_transaction()
        try:
            for message in messages:
                writer.produce("invoices", json.dumps(invoice(json.loads(message.value() or ""))))
            offsets = next_offsets(consumer, messages)
            writer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata())
            writer.commit_transaction()
        except KafkaException as error:
            if not error.args[0].txn_requires_abort():
                sys.exit(1)
            writer.abort_transaction()


def abort_without_rewind() -> None:
    run_transactions(lambda consumer, _: consumer.position(consumer.assignment()))


def transaction_repeated() -> None:
    """A transaction has the offsets at which its inputs begin, instead of those after them."""

    def first_offsets(_: Consumer, messages: list[Message]) -> list[TopicPartition]:
        first = {message.partition(): position_of(message) for message in reversed(messages)}
        return list(first.values())

    run_transactions(first_offsets)


globals()[CASE]()
