#!/usr/bin/env python3
"""Compares the throughput of two `seedlog` builds, using librdkafka clients.

    benchmarks/throughput.py OTHER [THIS]

THIS defaults to target/release/seedlog. The two builds run in pairs, in alternating order. Each run
starts a cluster on loopback. For each case, it produces with acks=all and reads everything back.

Each line shows the throughput of THIS and its speedup over OTHER: above 1, THIS is faster. `time`
compares the elapsed time at the client. `cpu` compares the CPU time of the cluster's process, which
is much less sensitive to other load (Linux only). The last lines show the medians. To measure the
noise, pass the same binary twice.

Requires confluent-kafka (`pip install confluent-kafka`). The defaults take two or three minutes.
"""

import argparse
import random
import socket
import statistics
import subprocess
import sys
import time
import typing
from functools import partial

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition

# Record size in bytes, compression codec, total megabytes.
CASES = [
    (100, "none", 10),
    (100, "lz4", 10),
    (1_000, "none", 40),
    (1_000, "zstd", 40),
    (10_000, "none", 80),
]
TIMEOUT = 60.0


def arguments():
    about, usage = __doc__.split("\n\n", 1)
    parser = argparse.ArgumentParser(
        description=about, epilog=usage, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("other", help="the binary to compare with")
    parser.add_argument("this", nargs="?", default="target/release/seedlog")
    parser.add_argument("--pairs", type=int, default=5, help="pairs of runs (default 5)")
    parser.add_argument("--times", type=int, default=1, help="data size multiplier (default 1)")
    parser.add_argument("--brokers", type=int, default=1, help="default 1")
    parser.add_argument("--port", type=int, default=21_900, help="first port (default 21900)")
    return parser.parse_args()


def values(size):
    """Returns record values of partly random text, which compress moderately well."""
    rng = random.Random(size)
    words = ["account", "amount", "currency", "created", "order", "status", "transfer"]
    samples = []
    for _ in range(200):
        text = ""
        while len(text) < size:
            text += f'"{rng.choice(words)}":"{rng.getrandbits(48):x}",'
        samples.append(text[:size].encode())
    return samples


class Cluster:
    def __init__(self, binary, brokers, port):
        for broker in range(brokers):
            with socket.socket() as probe:
                if probe.connect_ex(("127.0.0.1", port + broker)) == 0:
                    sys.exit(f"port {port + broker} is in use: choose another with --port")
        command = [binary, "up", "--brokers", str(brokers), "--port", str(port)]
        self.process = subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        )
        assert self.process.stdout
        line = self.process.stdout.readline()
        if not line.startswith("bootstrap: "):
            self.process.kill()
            sys.exit(f"{binary} up did not start: {line!r}")
        self.bootstrap = line.removeprefix("bootstrap: ").strip()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        # Closing stdin stops `seedlog up`.
        assert self.process.stdin
        self.process.stdin.close()
        try:
            self.process.wait(10)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()

    def cpu(self):
        """Returns the cluster's CPU time in seconds, from Linux's per-process CPU clock."""
        try:
            return time.clock_gettime(~self.process.pid << 3 | 2)
        except OSError:
            return float("nan")


def produce(bootstrap, topic, codec, samples, count):
    failures = []

    def report(error, _message):
        if error is not None:
            failures.append(error)

    producer = Producer(
        {
            "bootstrap.servers": bootstrap,
            "acks": "all",
            "compression.type": codec,
            "linger.ms": 5,
            "queue.buffering.max.messages": 1_000_000,
        }
    )
    for number in range(count):
        while True:
            try:
                value = samples[number % len(samples)]
                producer.produce(topic, value, on_delivery=report, partition=0)
                break
            except BufferError:
                producer.poll(0.05)
        if number % 1_000 == 0:
            producer.poll(0)
    left = producer.flush(TIMEOUT)
    if left or failures:
        sys.exit(f"{topic}: {left} records unacknowledged, {len(failures)} failed: {failures[:1]}")


def consume(bootstrap, topic, count):
    consumer = Consumer(
        {
            "bootstrap.servers": bootstrap,
            "group.id": "throughput",
            "enable.auto.commit": False,
            "fetch.wait.max.ms": 50,
        }
    )
    consumer.assign([TopicPartition(topic, 0, 0)])
    seen, until = 0, time.monotonic() + TIMEOUT
    while seen < count and time.monotonic() < until:
        # consume() blocks until it has the requested count, so request no more than remain.
        for message in consumer.consume(min(10_000, count - seen), 1.0):
            if message.error() is not None:
                sys.exit(f"{topic}: {message.error()}")
            seen += 1
    consumer.close()
    if seen < count:
        sys.exit(f"{topic}: {seen} of {count} records were read in {TIMEOUT:.0f} s")


def ready(bootstrap, topic):
    """Creates the topic and waits for its leader, before the measurement starts."""
    producer = Producer({"bootstrap.servers": bootstrap, "acks": "all"})
    until = time.monotonic() + TIMEOUT
    while time.monotonic() < until:
        try:
            metadata = producer.list_topics(topic, 5).topics[topic]
            if metadata.error is None and metadata.partitions[0].leader >= 0:
                return
        except KafkaException as error:
            if error.args[0].code() not in (KafkaError._TRANSPORT, KafkaError._TIMED_OUT):
                raise
        time.sleep(0.1)
    sys.exit(f"{topic} has no leader")


class Measurement(typing.NamedTuple):
    """The result of one case: megabytes per second, elapsed seconds and CPU seconds."""

    rate: float
    time: float
    cpu: float


def measure(binary, options):
    measured = {}
    with Cluster(binary, options.brokers, options.port) as cluster:
        for size, codec, megabytes in CASES:
            topic, samples = f"bench-{size}-{codec}", values(size)
            megabytes *= options.times
            count = megabytes * 1_000_000 // size
            ready(cluster.bootstrap, topic)
            for what, work in (
                ("produce", partial(produce, cluster.bootstrap, topic, codec, samples, count)),
                ("consume", partial(consume, cluster.bootstrap, topic, count)),
            ):
                began, used = time.monotonic(), cluster.cpu()
                work()
                took, used = time.monotonic() - began, cluster.cpu() - used
                measured[what, size, codec] = Measurement(megabytes / took, took, used)
    return measured


def line(case, rate, of_time, of_cpu):
    what, size, codec = case
    print(f"  {what:8} {size:7} {codec:5} {rate:>7} {of_time:6.2f} {of_cpu:6.2f}", flush=True)


def main():
    options = arguments()
    print(f"this  {options.this}\nother {options.other}\n")
    heading = "     size codec    MB/s   time    cpu"
    ratios: dict[tuple[str, int, str], list[tuple[float, float]]] = {}
    for pair in range(options.pairs):
        this_first = pair % 2 == 0
        order = [options.this, options.other] if this_first else [options.other, options.this]
        first, second = (measure(binary, options) for binary in order)
        this, other = (first, second) if this_first else (second, first)
        print(f"pair {pair + 1:2}   {heading}")
        for case, ours in this.items():
            ratio = other[case].time / ours.time, other[case].cpu / ours.cpu
            ratios.setdefault(case, []).append(ratio)
            line(case, f"{ours.rate:.1f}", *ratio)
    print(f"medians   {heading}")
    for case, of_pairs in ratios.items():
        line(case, "", *(statistics.median(ratio) for ratio in zip(*of_pairs, strict=True)))
    every = [ratio for of_pairs in ratios.values() for ratio in of_pairs]
    line(("all", "", ""), "", *(statistics.median(ratio) for ratio in zip(*every, strict=True)))


if __name__ == "__main__":
    try:
        main()
    except KeyboardInterrupt:
        sys.exit(130)
