#!/usr/bin/env python3
"""Measures what many partitions cost `seedlog up --data` with three brokers, on Linux.

Creates one topic with three replicas, writes a record to each partition, and restarts the cluster.
The server runs with a limit of 1,024 open files. Requires confluent-kafka.
"""

import argparse
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial

from confluent_kafka import Consumer, KafkaError, Message, Producer, TopicPartition

OPEN_FILES = 1_024
TIMEOUT = 120.0


@contextmanager
def cluster(args: argparse.Namespace, data: str) -> Iterator[subprocess.Popen[str]]:
    command = [args.seedlog, "up", "--port", str(args.port), "--data", data]
    limit = ["sh", "-c", f'ulimit -n {OPEN_FILES} && exec "$@"', "sh"]
    pipe = subprocess.PIPE
    with subprocess.Popen(limit + command, stdin=pipe, stdout=pipe, text=True) as process:
        assert process.stdout and process.stdout.readline().startswith("bootstrap: ")
        yield process


def seconds(work: Callable[[], object]) -> float:
    began = time.monotonic()
    work()
    return time.monotonic() - began


def write(producer: Producer, topic: str, partitions: int) -> None:
    """Writes one record to each partition, and waits until all replicas have it."""

    def check(error: KafkaError | None, _message: Message) -> None:
        assert error is None, error

    for partition in range(partitions):
        producer.produce(topic, b"x", partition=partition, on_delivery=check)
    assert producer.flush(TIMEOUT) == 0


def write_latency(settings: dict[str, str]) -> float:
    producer = Producer({**settings, "linger.ms": "0"})
    return statistics.median(seconds(lambda: write(producer, "small", 1)) for _ in range(3_000))


def read(settings: dict[str, str], partitions: int) -> None:
    consumer = Consumer({**settings, "group.id": "bench"})
    consumer.assign([TopicPartition("wide", partition, 0) for partition in range(partitions)])
    count, until = 0, time.monotonic() + TIMEOUT
    while count < partitions:
        assert time.monotonic() < until, f"{count} of {partitions} records were read"
        count += sum(not message.error() for message in consumer.consume(1_000, 0.1))
    consumer.close()


def idle_cpu(pid: int, duration: float) -> float:
    """Returns the share of a core that the process uses, from Linux's per-process CPU clock."""
    before = time.clock_gettime(~pid << 3 | 2)
    time.sleep(duration)
    return (time.clock_gettime(~pid << 3 | 2) - before) / duration


def stop(process: subprocess.Popen[str]) -> None:
    process.terminate()
    assert process.wait() == 0


def measure(args: argparse.Namespace, data: str) -> None:
    settings = {"bootstrap.servers": f"127.0.0.1:{args.port}"}
    create = [args.seedlog, "topic", "create", "wide", "--partitions", str(args.partitions)]
    create += ["--bootstrap", settings["bootstrap.servers"]]
    with cluster(args, data) as process:
        empty = write_latency(settings)
        began = time.monotonic()
        subprocess.run(create, check=True, stdout=subprocess.DEVNULL)
        # A broker creates all partitions at once, so one acknowledged record shows that all exist.
        producer = Producer(settings)
        write(producer, "wide", 1)
        print(f"create: {time.monotonic() - began:.1f} s")
        took = seconds(partial(write, producer, "wide", args.partitions))
        print(f"one record to each partition: {took:.1f} s")
        del producer
        beside = write_latency(settings)
        print(f"acks=all write: {empty * 1e3:.3f} ms, then {beside * 1e3:.3f} ms", end=" ")
        print(f"({beside / empty:.2f} times)")
        if args.idle > 0:
            print(f"idle CPU: {idle_cpu(process.pid, args.idle):.1%} of a core")
        write(Producer(settings), "wide", args.partitions)
        print(f"SIGTERM with unflushed records everywhere: {seconds(partial(stop, process)):.1f} s")
    began = time.monotonic()
    with cluster(args, data) as process:
        print(f"restart: {time.monotonic() - began:.1f} s")
        read(settings, args.partitions)
        print(f"SIGTERM: {seconds(partial(stop, process)):.1f} s")


def main() -> None:
    formatter = argparse.RawDescriptionHelpFormatter
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=formatter)
    parser.add_argument("seedlog", nargs="?", default="target/release/seedlog")
    parser.add_argument("--partitions", type=int, default=10_000, help="default: %(default)s")
    parser.add_argument("--port", type=int, default=21_900, help="default: %(default)s")
    parser.add_argument("--idle", type=float, default=30, help="seconds; default: %(default)s")
    with tempfile.TemporaryDirectory() as data:
        measure(parser.parse_args(), data)


if __name__ == "__main__":
    main()
