#!/usr/bin/env python3
"""Compares `seedlog` with Apache Kafka, using librdkafka clients. Both store their data on disk.

    benchmarks/kafka.py KAFKA [SEEDLOG]

The two systems run on the same machine, in alternating order. Each run starts a new cluster on
loopback with one process per broker. The replication factor is the number of brokers, up to 3.
A cluster first goes through all measurements as a warm-up, so that the JVM has compiled the code
for writing and for reading. The final table shows the medians of the later rounds, and seedlog's
figure divided by Kafka's. Every round is printed to stderr: if Kafka still gets faster, raise
--warm-ups.

    produce       records per second from one producer with acks=all
    consume       records per second read back by one consumer
    transactions  transactions per second, each with 100 records of 100 bytes
    commit        median duration of a commit
    end to end    latency from send to receipt, for 100-byte records sent singly at a fixed rate
    memory        proportional set size of all server processes at the end (Linux only)

Requires confluent-kafka (`pip install confluent-kafka`) and a JDK. With three brokers, each round
writes 1 GB, which is kept until the run ends. For a short comparison, pass `--turns 1 --seconds 2`.
"""

import argparse
import contextlib
import glob
import pathlib
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from typing import Any

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

TIMEOUT = 120.0
PARTITIONS = 3
# Record size in bytes, and number of records.
SIZES = [(100, 1_000_000), (1_000, 200_000)]
RECORDS_IN_TRANSACTION = 100
PACES = [200, 1_000]
WARM_UP_SECONDS = 5
CLUSTER_ID = "c2VlZGxvZy1iZW5jaC0tMQ"


def positive(text):
    if int(text) < 1:
        raise argparse.ArgumentTypeError("must be at least 1")
    return int(text)


def arguments():
    about, usage = __doc__.split("\n\n", 1)
    parser = argparse.ArgumentParser(
        description=about, epilog=usage, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("kafka", help="directory of Kafka's jars (`libs` in a release)")
    parser.add_argument("seedlog", nargs="?", default="target/release/seedlog", help="binary")
    parser.add_argument("--brokers", type=int, default=3, help="default 3")
    parser.add_argument("--turns", type=positive, default=3, help="runs of each system (default 3)")
    parser.add_argument("--warm-ups", type=positive, default=10, help="per run (default 10)")
    parser.add_argument("--rounds", type=positive, default=3, help="per run (default 3)")
    parser.add_argument(
        "--seconds", type=positive, default=5, help="for transactions and each rate (default 5)"
    )
    parser.add_argument("--port", type=int, default=21_900, help="first port (default 21900)")
    parser.add_argument("--in-process", action="store_true", help="run seedlog in one process")
    return parser.parse_args()


@contextlib.contextmanager
def seedlog(options, directory):
    """Starts a seedlog cluster. Yields its bootstrap servers and process ids."""
    command = [options.seedlog, "up", "--data", directory, "--port", str(options.port)]
    command += ["--brokers", str(options.brokers)]
    command += [] if options.in_process else ["--processes"]
    process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    assert process.stdin and process.stdout
    try:
        line = process.stdout.readline()
        if not line.startswith("bootstrap: "):
            sys.exit(f"{options.seedlog} up did not start")
        yield line.removeprefix("bootstrap: ").strip(), [process.pid, *children(process.pid)]
    finally:
        # Closing stdin stops `seedlog up`, which stops its child processes.
        process.stdin.close()
        process.wait()


def children(parent):
    found = subprocess.run(
        ["pgrep", "-P", str(parent)], stdout=subprocess.PIPE, text=True, check=False
    )
    return [int(child) for child in found.stdout.split()]


@contextlib.contextmanager
def apache_kafka(options, directory):
    """Starts Kafka in combined mode, with defaults except for internal topic replication."""
    jars, nodes = f"{options.kafka}/*", range(1, options.brokers + 1)
    replicas = min(options.brokers, 3)
    voters = ",".join(f"{node}@127.0.0.1:{options.port + 100 + node}" for node in nodes)
    processes = []
    try:
        for node in nodes:
            at = pathlib.Path(directory, str(node))
            at.mkdir()
            settings = at / "server.properties"
            port, controller = options.port + node - 1, options.port + 100 + node
            settings.write_text(
                f"process.roles=broker,controller\nnode.id={node}\n"
                f"controller.quorum.voters={voters}\ncontroller.listener.names=CONTROLLER\n"
                f"listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller}\n"
                f"log.dirs={at}/log\n"
                f"offsets.topic.replication.factor={replicas}\n"
                f"transaction.state.log.replication.factor={replicas}\n"
                f"transaction.state.log.min.isr={min(replicas, 2)}\n"
            )
            java = ["java", "-cp", jars]
            tool = ["kafka.tools.StorageTool", "format", "-t", CLUSTER_ID, "-c", str(settings)]
            quiet: dict[str, Any] = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
            subprocess.run([*java, *tool], check=True, **quiet)
            # The same heap size as in kafka-server-start.sh.
            heap = ["-Xms1g", "-Xmx1g", "-XX:+UseG1GC"]
            started = [java[0], *heap, *java[1:], "kafka.Kafka", str(settings)]
            processes.append(subprocess.Popen(started, stdin=subprocess.DEVNULL, **quiet))
        bootstrap = ",".join(f"127.0.0.1:{options.port + node - 1}" for node in nodes)
        yield bootstrap, [process.pid for process in processes]
    finally:
        for process in processes:
            # A controlled shutdown waits for the quorum, which stops at the same time.
            process.kill()
        for process in processes:
            process.wait()


def topic(bootstrap, name, brokers):
    """Creates a topic and waits until all of its replicas are in sync."""
    admin, until = AdminClient({"bootstrap.servers": bootstrap, "log_level": 0}), deadline()
    while len(admin.list_topics(timeout=TIMEOUT).brokers) < brokers:
        if time.monotonic() > until:
            sys.exit("timed out waiting for the brokers to start")
        time.sleep(0.1)
    new = NewTopic(name, num_partitions=PARTITIONS, replication_factor=min(brokers, 3))
    try:
        admin.create_topics([new])[name].result(TIMEOUT)
    except KafkaException as failure:
        # The client retries if a slow disk delays the response.
        if failure.args[0].code() != KafkaError.TOPIC_ALREADY_EXISTS:
            raise
    while True:
        partitions = admin.list_topics(name, TIMEOUT).topics[name].partitions.values()
        led = [len(partition.isrs) == min(brokers, 3) for partition in partitions]
        if len(led) == PARTITIONS and all(led):
            return
        if time.monotonic() > until:
            sys.exit(f"{name}: timed out waiting for the replicas to be in sync")
        time.sleep(0.1)


def deadline():
    return time.monotonic() + TIMEOUT


def producer(bootstrap, **settings):
    return Producer(
        {
            "bootstrap.servers": bootstrap,
            "acks": "all",
            "queue.buffering.max.messages": 1_000_000,
            **{name.replace("_", "."): value for name, value in settings.items()},
        }
    )


def check_delivery(error, _message):
    """Exits on the first failed delivery."""
    if error is not None:
        sys.exit(f"a record was not acknowledged: {error}")


def produce(bootstrap, name, size, count):
    sender, value = producer(bootstrap, linger_ms=5), b"x" * size
    # Connect before the measurement begins.
    sender.list_topics(name, TIMEOUT)
    began = time.monotonic()
    for number in range(count):
        while True:
            try:
                partition = number % PARTITIONS
                sender.produce(name, value, partition=partition, on_delivery=check_delivery)
                break
            except BufferError:
                sender.poll(0.05)
        if number % 1_000 == 0:
            sender.poll(0)
    if sender.flush(TIMEOUT):
        sys.exit(f"{name}: not all records were acknowledged in {TIMEOUT:.0f} s")
    return count / (time.monotonic() - began)


def reader(bootstrap, name, offset, **settings):
    consumer = Consumer(
        {
            "bootstrap.servers": bootstrap,
            "group.id": "bench",
            "enable.auto.commit": False,
            # By default, librdkafka pauses for a second whenever its prefetch queue is full.
            "queued.min.messages": 10_000_000,
            "queued.max.messages.kbytes": 1_000_000,
            **{name.replace("_", "."): value for name, value in settings.items()},
        }
    )
    consumer.assign([TopicPartition(name, partition, offset) for partition in range(PARTITIONS)])
    return consumer


def consume(bootstrap, name, count):
    began, until, seen = time.monotonic(), deadline(), 0
    consumer = reader(bootstrap, name, 0)
    while seen < count and time.monotonic() < until:
        seen += len(consumer.consume(min(10_000, count - seen), 1.0))
    took = time.monotonic() - began
    consumer.close()
    if seen < count:
        sys.exit(f"{name}: {seen} of {count} records were read in {TIMEOUT:.0f} s")
    return count / took


def transactions(bootstrap, name, seconds):
    sender, value = producer(bootstrap, transactional_id=name), b"x" * 100
    sender.init_transactions(TIMEOUT)
    commits, began = [], time.monotonic()
    while time.monotonic() < began + seconds:
        sender.begin_transaction()
        for number in range(RECORDS_IN_TRANSACTION):
            sender.produce(name, value, partition=number % PARTITIONS, on_delivery=check_delivery)
        commit_began = time.monotonic()
        sender.commit_transaction(TIMEOUT)
        commits.append(time.monotonic() - commit_began)
    return len(commits) / (time.monotonic() - began), statistics.median(commits) * 1_000


def end_to_end(bootstrap, name, per_second, seconds):
    """Returns the median and 99th percentile latency, in milliseconds."""
    count = per_second * seconds
    times: list[float] = []
    ready = threading.Semaphore(0)

    def read():
        consumer, until = reader(bootstrap, name, 0, fetch_wait_max_ms=100), deadline()
        while len(times) < count and time.monotonic() < until:
            message = consumer.poll(1.0)
            if message is None or message.error() is not None:
                continue
            if message.value() == b"first":
                ready.release()
                continue
            times.append(time.monotonic() - float(message.value()))
        consumer.close()

    reading = threading.Thread(target=read)
    reading.start()
    sender = producer(bootstrap, linger_ms=0)
    # Warm up, so that both clients have connected to every leader.
    for partition in range(PARTITIONS):
        sender.produce(name, b"first", partition=partition)
    sender.flush(TIMEOUT)
    if not all(ready.acquire(timeout=TIMEOUT) for _ in range(PARTITIONS)):
        sys.exit(f"{name}: timed out waiting for the first records")
    began = time.monotonic()
    for number in range(count):
        time.sleep(max(0.0, began + number / per_second - time.monotonic()))
        sender.produce(name, f"{time.monotonic():<100}".encode(), partition=number % PARTITIONS)
        sender.poll(0)
    sender.flush(TIMEOUT)
    reading.join()
    if len(times) < count:
        sys.exit(f"{name}: {len(times)} of {count} records arrived")
    times.sort()
    return times[count // 2] * 1_000, times[count * 99 // 100] * 1_000


def memory(processes):
    """Returns the total proportional set size of the processes, in megabytes."""
    kilobytes = 0
    for process in processes:
        lines = pathlib.Path(f"/proc/{process}/smaps_rollup").read_text().splitlines()
        kilobytes += sum(int(line.split()[1]) for line in lines if line.startswith("Pss:"))
    return kilobytes / 1_000


def measure_round(bootstrap, prefix, brokers, seconds):
    """Runs each measurement once, on new topics. Returns the results by table row."""
    measured = {}
    for size, count in SIZES:
        name = f"{prefix}-{size}"
        topic(bootstrap, name, brokers)
        measured[f"produce, {size} B, records/s"] = produce(bootstrap, name, size, count)
        measured[f"consume, {size} B, records/s"] = consume(bootstrap, name, count)
    name = f"{prefix}-transactions"
    topic(bootstrap, name, brokers)
    measured["transactions/s"], measured["commit, ms"] = transactions(bootstrap, name, seconds)
    for pace in PACES:
        name = f"{prefix}-paced-{pace}"
        topic(bootstrap, name, brokers)
        median, p99 = end_to_end(bootstrap, name, pace, seconds)
        measured[f"end to end at {pace:,} records/s, median, ms"] = median
        measured[f"end to end at {pace:,} records/s, p99, ms"] = p99
    return measured


def print_round(label, measured):
    figures = "; ".join(f"{what}: {figure:,.1f}" for what, figure in measured.items())
    print(f"{label}: {figures}", file=sys.stderr, flush=True)


def measure(cluster, label, options):
    """Starts a cluster and warms it up. Returns the results of each later round."""
    rounds = []
    with (
        tempfile.TemporaryDirectory(prefix="seedlog-bench-") as directory,
        cluster(options, directory) as (bootstrap, processes),
    ):
        for number in range(1, options.warm_ups + 1):
            measured = measure_round(bootstrap, f"warm-{number}", options.brokers, WARM_UP_SECONDS)
            print_round(f"{label}, warm-up {number}", measured)
        for number in range(1, options.rounds + 1):
            measured = measure_round(bootstrap, f"bench-{number}", options.brokers, options.seconds)
            measured["memory, MB"] = memory(processes)
            print_round(f"{label}, round {number}", measured)
            rounds.append(measured)
    return rounds


def format_figure(figure):
    return f"{figure:,.0f}" if figure >= 100 else f"{figure:.1f}"


def main():
    options = arguments()
    if not glob.glob(f"{options.kafka}/kafka-clients-*.jar"):
        sys.exit(f"{options.kafka}: no Apache Kafka jars found")
    kinds = {"seedlog": seedlog, "Apache Kafka": apache_kafka}
    all_turns: dict[str, list[dict[str, float]]] = {kind: [] for kind in kinds}
    for number in range(options.turns):
        order = list(kinds) if number % 2 == 0 else list(reversed(kinds))
        for kind in order:
            all_turns[kind] += measure(kinds[kind], f"run {number + 1}, {kind}", options)
    print("| | seedlog | Apache Kafka | ratio |\n|---|---:|---:|---:|")
    for what in all_turns["seedlog"][0]:
        ours, theirs = (
            statistics.median(measured[what] for measured in all_turns[kind]) for kind in kinds
        )
        print(f"| {what} | {format_figure(ours)} | {format_figure(theirs)} | {ours / theirs:.2f} |")


if __name__ == "__main__":
    try:
        main()
    except KeyboardInterrupt:
        sys.exit(130)
