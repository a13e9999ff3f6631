#!/usr/bin/env python3
"""Measures `sim serve` on Linux. Requires confluent-kafka.

start  the time until Metadata is served, by a new server and by a further cluster
idle   the memory and CPU of 20 clusters without clients
speed  records of 100 bytes per second: written with acks=all, and then read
soak   memory under 50,000 records per second that are written and read, with a short retention
"""

import argparse
import json
import os
import socket
import statistics
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from http.client import HTTPConnection
from pathlib import Path

from confluent_kafka import Consumer, Producer

# A Metadata request of version 1 for all topics.
METADATA = bytes.fromhex("0000000e 0003 0001 00000001 0000 ffffffff")
RATE = 50_000
RETENTION = [
    "topic.retention.ms=5000",
    "topic.segment.bytes=4000000",
    "broker.log.retention.check.interval.ms=1000",
]


class Server:
    def __init__(self, process: subprocess.Popen[str]) -> None:
        assert process.stdout
        self.proc = Path(f"/proc/{process.pid}")
        self.bootstrap = process.stdout.readline().split()[1]
        self.control = process.stdout.readline().split("//")[1].strip()

    def call(self, method: str, path: str, key: str) -> str:
        connection = HTTPConnection(self.control)
        connection.request(method, path)
        return str(json.load(connection.getresponse())[key])

    def megabytes(self) -> int:
        return int((self.proc / "statm").read_text().split()[1]) * os.sysconf("SC_PAGESIZE") >> 20

    def cpu_seconds(self) -> float:
        threads = self.proc.glob("task/*/schedstat")
        return sum(int(thread.read_text().split()[0]) for thread in threads) / 1e9


@contextmanager
def serve(sim: str, *args: str) -> Iterator[Server]:
    command = [sim, "serve", "--port", "0", "--stop-on-eof", *args]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as it:
        yield Server(it)
        report, _ = it.communicate()
        assert it.returncode == 0, report


def ask_metadata(bootstrap: str) -> None:
    host, port = bootstrap.split(",")[0].split(":")
    with socket.create_connection((host, int(port))) as connection:
        connection.sendall(METADATA)
        assert b"orders" in connection.recv(65536)


def start(sim: str) -> None:
    first, further = [], []
    for _ in range(21):
        began = time.monotonic()
        with serve(sim) as server:
            ask_metadata(server.bootstrap)
            served = time.monotonic()
            ask_metadata(server.call("POST", "/clusters", "bootstrap"))
            first.append(1000 * (served - began))
            further.append(1000 * (time.monotonic() - served))
    for name, times in [("new server", first), ("further cluster", further)]:
        print(f"{name}: median {statistics.median(times):.0f} ms, worst {max(times):.0f} ms")


def idle(sim: str) -> None:
    with serve(sim) as server:
        for _ in range(19):
            server.call("POST", "/clusters", "id")
        before = server.cpu_seconds()
        time.sleep(20)
        share = (server.cpu_seconds() - before) / 20
        print(f"20 idle clusters: {server.megabytes()} MB, {share:.1%} of a core")


def clients(server: Server) -> tuple[Producer, Consumer]:
    common = {"bootstrap.servers": server.bootstrap}
    producer = Producer({**common, "enable.idempotence": True, "linger.ms": 20})
    own = {"group.id": "bench", "auto.offset.reset": "earliest", "fetch.queue.backoff.ms": 10}
    consumer = Consumer({**common, **own})
    return producer, consumer


def write(producer: Producer, count: int) -> None:
    for _ in range(count):
        while len(producer) > 50_000:
            producer.poll(0.01)
        producer.produce("orders", b"x" * 100)
    producer.poll(0)


def speed(sim: str) -> None:
    count, writes, reads = 500_000, [], []
    for _ in range(5):
        with serve(sim, "--claim", "lost=0,duplicated=0,skipped=0") as server:
            producer, consumer = clients(server)
            write(producer, 1)
            producer.flush()
            began = time.monotonic()
            write(producer, count)
            producer.flush()
            written, read = time.monotonic(), 0
            consumer.subscribe(["orders"])
            while read <= count:
                read += len(consumer.consume(10_000, 0.05))
            writes.append(count / (written - began))
            reads.append(count / (time.monotonic() - written))
            consumer.close()
            del producer
    for name, rates in [("written", writes), ("read", reads)]:
        print(f"{name}: median {statistics.median(rates):,.0f} records per second")


def soak(sim: str, seconds: int) -> None:
    with serve(sim, *(f"--set={setting}" for setting in RETENTION)) as server:
        producer, consumer = clients(server)
        consumer.subscribe(["orders"])
        began, read = time.monotonic(), 0
        for tenth in range(1, seconds * 10 + 1):
            write(producer, RATE // 10)
            read += len(consumer.consume(RATE, max(0.0, began + tenth / 10 - time.monotonic())))
            if tenth % seconds == 0:
                elapsed = time.monotonic() - began
                used = f"{server.megabytes()} MB, {server.cpu_seconds() / elapsed:.0%} of a core"
                print(f"{elapsed:.0f} s: {read / elapsed:,.0f} records per second, {used}")
        producer.flush()
        consumer.close()
        del producer
        print(server.call("GET", "/clusters/1/report", "text"))


def main() -> None:
    formatter = argparse.RawDescriptionHelpFormatter
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=formatter)
    parser.add_argument("measurement", choices=["start", "idle", "speed", "soak"], nargs="+")
    parser.add_argument("--sim", default="target/release/sim", help="default: %(default)s")
    parser.add_argument("--seconds", type=int, default=300, help="of soak; default: %(default)s")
    args = parser.parse_args()
    for name in args.measurement:
        if name == "soak":
            soak(args.sim, args.seconds)
        else:
            {"start": start, "idle": idle, "speed": speed}[name](args.sim)


if __name__ == "__main__":
    main()
