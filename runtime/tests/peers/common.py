"""Shared helpers: the cluster address, resource names, and result output."""
import logging
import sys
import threading
import time

from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient

SERVERS, PREFIX = sys.argv[1], sys.argv[2]
admin = AdminClient({"bootstrap.servers": SERVERS})
answers = threading.local()

# Errors are expected results here, so the client should not log them.
SILENT = logging.getLogger("silent")
SILENT.propagate = False
SILENT.addHandler(logging.NullHandler())


def name(topic):
    return PREFIX + topic


def say(what, answer):
    answers.lines.append(f"{what}: {answer}")


def together(*steps):
    """Runs the steps concurrently, and prints their results in step order."""
    lines = [[] for _ in steps]
    failures = []

    def run(step, own):
        answers.lines = own
        try:
            step()
        except BaseException as failure:  # noqa: BLE001 (the calling thread raises it)
            failures.append(failure)

    threads = [threading.Thread(target=run, args=both) for both in zip(steps, lines, strict=True)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    if failures:
        raise failures[0]
    answers.__dict__.setdefault("lines", []).extend(line for own in lines for line in own)


def code(call):
    """Returns 0, or the error code of a call or a future."""
    try:
        call() if callable(call) else call.result()
        return 0
    except KafkaException as error:
        return error.args[0].code()


def settled(true):
    """Polls until the result is truthy, because changes take a moment to reach the brokers. Gives
    up after a minute.
    """
    deadline = time.time() + 60
    while not (answer := true()) and time.time() < deadline:
        time.sleep(0.05)
    return answer
