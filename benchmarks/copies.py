#!/usr/bin/env python3
"""Compares the throughput of the `copy` service with an equivalent program built on rdkafka.

    cargo build --release --workspace && benchmarks/copies.py

The two programs run in pairs, in alternating order. Each run starts one in-memory broker on
loopback, writes keyed records to `orders`, starts the program, and measures how fast `copies` grows
from its first record to its last. A ratio above 1 means that the service is faster.

Requires confluent-kafka (`pip install confluent-kafka`) and the build dependencies of the rdkafka
crate, because this script builds benchmarks/rdkafka. The defaults take three minutes.
"""

import argparse
import os
import pathlib
import statistics
import subprocess
import sys
import time

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from throughput import Cluster

HERE = pathlib.Path(__file__).parent
PARTITIONS = 6
TIMEOUT = 120.0


def arguments():
    about, usage = __doc__.split("\n\n", 1)
    parser = argparse.ArgumentParser(
        description=about, epilog=usage, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--binaries", default="target/release", help="directory of the binaries")
    parser.add_argument("--pairs", type=int, default=3, help="pairs of runs (default 3)")
    parser.add_argument("--records", type=int, default=600_000, help="per run (default 600000)")
    parser.add_argument("--size", type=int, default=100, help="value size in bytes (default 100)")
    parser.add_argument("--port", type=int, default=21_900, help="broker port (default 21900)")
    return parser.parse_args()


def build_rdkafka_copier():
    """Builds benchmarks/rdkafka and returns the path of the binary."""
    manifest, target = HERE / "rdkafka" / "Cargo.toml", pathlib.Path("target/rdkafka").absolute()
    command = ["cargo", "build", "--release", "--quiet", "--manifest-path", str(manifest)]
    subprocess.run([*command, "--target-dir", str(target)], check=True)
    return str(target / "release" / "copy-rdkafka")


def fill(bootstrap, records, size):
    admin = AdminClient({"bootstrap.servers": bootstrap})
    topics = [NewTopic(name, PARTITIONS, 1) for name in ("orders", "copies")]
    for created in admin.create_topics(topics).values():
        created.result()
    settings = {"linger.ms": 5, "queue.buffering.max.messages": 1_000_000}
    producer = Producer({"bootstrap.servers": bootstrap, **settings})
    for number in range(records):
        while True:
            try:
                producer.produce("orders", value=b"x" * size, key=str(number % 5000))
                break
            except BufferError:
                producer.poll(0.01)
    producer.flush()


def rate(bootstrap, records):
    """Returns records copied per second. Transaction markers inflate this by a few per thousand."""
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": "watcher"})
    partitions = [TopicPartition("copies", number) for number in range(PARTITIONS)]
    begun, deadline = None, time.monotonic() + TIMEOUT
    while time.monotonic() < deadline:
        copied = sum(consumer.get_watermark_offsets(one, timeout=5)[1] for one in partitions)
        now = time.monotonic()
        if copied and begun is None:
            begun = (now, copied)
        if begun and copied >= records:
            consumer.close()
            return (copied - begun[1]) / (now - begun[0])
        time.sleep(0.02)
    sys.exit(f"only {copied} of {records} records were copied in {TIMEOUT:.0f} s")


def measure(options, command, environment):
    with Cluster(f"{options.binaries}/seedlog", 1, options.port) as cluster:
        fill(cluster.bootstrap, options.records, options.size)
        command = [word.format(cluster.bootstrap) for word in command]
        environment = {**os.environ, "KAFKA_BROKERS": cluster.bootstrap, **environment}
        copier = subprocess.Popen(command, env=environment, stdout=subprocess.DEVNULL)
        try:
            return rate(cluster.bootstrap, options.records)
        finally:
            copier.kill()
            copier.wait()


def main():
    options = arguments()
    other = build_rdkafka_copier()
    for delivery in ("at-least-once", "exactly-once"):
        both = {
            "service": ([f"{options.binaries}/copy"], {"KAFKA_DELIVERY": delivery}),
            "rdkafka": ([other, "{}", delivery], {}),
        }
        found: dict[str, list[float]] = {name: [] for name in both}
        for pair in range(options.pairs):
            for name in sorted(both, reverse=pair % 2 == 0):
                found[name].append(measure(options, *both[name]))
            service, rdkafka = found["service"][-1], found["rdkafka"][-1]
            print(
                f"{delivery:14} service {service:9,.0f}/s  rdkafka {rdkafka:9,.0f}/s"
                f"  ratio {service / rdkafka:.2f}",
                flush=True,
            )
        service, rdkafka = (statistics.median(found[name]) for name in ("service", "rdkafka"))
        print(
            f"{delivery:14} medians: {service:,.0f} and {rdkafka:,.0f}, ratio "
            f"{service / rdkafka:.2f}",
            flush=True,
        )


if __name__ == "__main__":
    main()
