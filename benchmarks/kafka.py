#!/usr/bin/env python3
"""How `seedlog` serves librdkafka beside Apache Kafka, both on disk.

    benchmarks/kafka.py KAFKA [SEEDLOG]        the folder with the jars of an Apache Kafka (`libs`
                                                  of a release), and a `seedlog` binary, which
                                                  defaults to target/release/seedlog

Both take turns on the same machine, and which is first alternates. Each turn starts a new cluster on
loopback with a process for each broker, and a topic whose every partition is on all of them (on three
at most). The table at the end has the medians, and their ratio.

    records     records a second with acks=all, by one producer
    read        records a second that one consumer reads back
    commit      transactions a second of 100 records of 100 bytes, and the median time of a commit
    end to end  from the producer's call to the consumer, of records of 100 bytes that are sent one by
                one, so many a second
    memory      of all server processes at the end, without shared pages counted twice (Linux only)

Needs confluent-kafka (`pip install confluent-kafka`) and a JDK. Three turns take five minutes.
"""
import argparse
import contextlib
import glob
import pathlib
import shutil
import statistics
import subprocess
import sys
import tempfile
import threading
import time

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

PATIENCE = 120.0
PARTITIONS = 3
# Bytes of a record, and how many.
SIZES = [(100, 1_000_000), (1_000, 200_000)]
RECORDS_IN_TRANSACTION = 100
TRANSACTIONS_FOR = 5.0
PACES, PACED_FOR = [200, 1_000], 5
CLUSTER_ID = "c2VlZGxvZy1iZW5jaC0tMQ"


def arguments():
    about, usage = __doc__.split("\n\n", 1)
    parser = argparse.ArgumentParser(
        description=about, epilog=usage, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("kafka", help="the folder with Kafka's jars")
    parser.add_argument("seedlog", nargs="?", default="target/release/seedlog")
    parser.add_argument("--brokers", type=int, default=3, help="default 3")
    parser.add_argument("--turns", type=int, default=3, help="of both (default 3)")
    parser.add_argument("--port", type=int, default=21_900, help="of the first broker")
    parser.add_argument("--in-process", action="store_true", help="seedlog in one process")
    return parser.parse_args()


@contextlib.contextmanager
def seedlog(options, room):
    """Starts a cluster: its addresses, and the process that the others are children of."""
    command = [options.seedlog, "up", "--data", room, "--port", str(options.port)]
    command += ["--brokers", str(options.brokers)]
    command += [] if options.in_process else ["--processes"]
    process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    try:
        line = process.stdout.readline()
        if not line.startswith("bootstrap: "):
            sys.exit(f"{options.seedlog} up did not start")
        yield line.removeprefix("bootstrap: ").strip(), [process.pid, *children(process.pid)]
    finally:
        # The end of its input stops it, and it stops the others.
        process.stdin.close()
        process.wait()


def children(parent):
    found = subprocess.run(["pgrep", "-P", str(parent)], stdout=subprocess.PIPE, text=True)
    return [int(child) for child in found.stdout.split()]


@contextlib.contextmanager
def apache_kafka(options, room):
    """Starts brokers that are controllers, too, with Kafka's defaults but for the replicas."""
    jars, nodes = f"{options.kafka}/*", range(1, options.brokers + 1)
    replicas = min(options.brokers, 3)
    voters = ",".join(f"{node}@127.0.0.1:{options.port + 100 + node}" for node in nodes)
    processes = []
    try:
        for node in nodes:
            at = pathlib.Path(room, str(node))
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
            quiet = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
            subprocess.run([*java, *tool], check=True, **quiet)
            # As much heap as Kafka's own start script gives a broker.
            heap = ["-Xms1g", "-Xmx1g", "-XX:+UseG1GC"]
            started = [java[0], *heap, *java[1:], "kafka.Kafka", str(settings)]
            processes.append(subprocess.Popen(started, stdin=subprocess.DEVNULL, **quiet))
        bootstrap = ",".join(f"127.0.0.1:{options.port + node - 1}" for node in nodes)
        yield bootstrap, [process.pid for process in processes]
    finally:
        for process in processes:
            process.terminate()
        for process in processes:
            process.wait()


def topic(bootstrap, name, brokers):
    """Makes a topic, and waits until all of its replicas are in sync."""
    admin, until = AdminClient({"bootstrap.servers": bootstrap, "log_level": 0}), deadline()
    while len(admin.list_topics(timeout=PATIENCE).brokers) < brokers:
        if time.monotonic() > until:
            sys.exit("the brokers do not come up")
        time.sleep(0.1)
    new = NewTopic(name, num_partitions=PARTITIONS, replication_factor=min(brokers, 3))
    try:
        admin.create_topics([new])[name].result(PATIENCE)
    except KafkaException as failure:
        # The client asks again when the disk holds up the answer.
        if failure.args[0].code() != KafkaError.TOPIC_ALREADY_EXISTS:
            raise
    while True:
        partitions = admin.list_topics(name, PATIENCE).topics[name].partitions.values()
        led = [len(partition.isrs) == min(brokers, 3) for partition in partitions]
        if len(led) == PARTITIONS and all(led):
            return
        if time.monotonic() > until:
            sys.exit(f"{name} has no leaders")
        time.sleep(0.1)


def deadline():
    return time.monotonic() + PATIENCE


def producer(bootstrap, **settings):
    return Producer({
        "bootstrap.servers": bootstrap,
        "acks": "all",
        "queue.buffering.max.messages": 1_000_000,
        **{name.replace("_", "."): value for name, value in settings.items()},
    })


class Told:
    """Takes delivery reports; the first failure ends the program."""

    def __call__(self, error, _message):
        if error is not None:
            sys.exit(f"a record was not acknowledged: {error}")


def produce(bootstrap, name, size, count):
    sender, value, told = producer(bootstrap, linger_ms=5), b"x" * size, Told()
    began = time.monotonic()
    for number in range(count):
        while True:
            try:
                sender.produce(name, value, partition=number % PARTITIONS, on_delivery=told)
                break
            except BufferError:
                sender.poll(0.05)
        if number % 1_000 == 0:
            sender.poll(0)
    if sender.flush(PATIENCE):
        sys.exit(f"{name}: not all records were acknowledged in {PATIENCE:.0f} s")
    return count / (time.monotonic() - began)


def reader(bootstrap, name, offset, **settings):
    consumer = Consumer({
        "bootstrap.servers": bootstrap,
        "group.id": "bench",
        "enable.auto.commit": False,
        # It would pause for a second whenever it has read ahead far enough.
        "queued.min.messages": 10_000_000,
        "queued.max.messages.kbytes": 1_000_000,
        **{name.replace("_", "."): value for name, value in settings.items()},
    })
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
        sys.exit(f"{name}: {seen} of {count} records were read in {PATIENCE:.0f} s")
    return count / took


def transactions(bootstrap, name):
    sender, value, told = producer(bootstrap, transactional_id="bench"), b"x" * 100, Told()
    sender.init_transactions(PATIENCE)
    commits, began = [], time.monotonic()
    while time.monotonic() < began + TRANSACTIONS_FOR:
        sender.begin_transaction()
        for number in range(RECORDS_IN_TRANSACTION):
            sender.produce(name, value, partition=number % PARTITIONS, on_delivery=told)
        asked = time.monotonic()
        sender.commit_transaction(PATIENCE)
        commits.append(time.monotonic() - asked)
    return len(commits) / (time.monotonic() - began), statistics.median(commits) * 1_000


def end_to_end(bootstrap, name, a_second):
    """Milliseconds at the median and at the 99th percentile."""
    count, times = a_second * PACED_FOR, []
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
    # Both clients know all leaders then.
    for partition in range(PARTITIONS):
        sender.produce(name, b"first", partition=partition)
    sender.flush(PATIENCE)
    if not all(ready.acquire(timeout=PATIENCE) for _ in range(PARTITIONS)):
        sys.exit(f"{name}: nothing arrives")
    began = time.monotonic()
    for number in range(count):
        time.sleep(max(0.0, began + number / a_second - time.monotonic()))
        sender.produce(name, f"{time.monotonic():<100}".encode(), partition=number % PARTITIONS)
        sender.poll(0)
    sender.flush(PATIENCE)
    reading.join()
    if len(times) < count:
        sys.exit(f"{name}: {len(times)} of {count} records arrived")
    times.sort()
    return times[count // 2] * 1_000, times[count * 99 // 100] * 1_000


def memory(processes):
    """Megabytes."""
    kilobytes = 0
    for process in processes:
        lines = pathlib.Path(f"/proc/{process}/smaps_rollup").read_text().splitlines()
        kilobytes += sum(int(line.split()[1]) for line in lines if line.startswith("Pss:"))
    return kilobytes / 1_000


def turn(cluster, options):
    """What one cluster did: rows of the table and their figures."""
    room = tempfile.mkdtemp(prefix="seedlog-bench-")
    try:
        with cluster(options, room) as (bootstrap, processes):
            measured = {}
            for size, count in SIZES:
                name = f"bench-{size}"
                topic(bootstrap, name, options.brokers)
                # Connections and code are warm then.
                produce(bootstrap, name, size, count // 10)
                rate = produce(bootstrap, name, size, count)
                measured[f"records of {size} B a second"] = rate
                measured[f"read, {size} B, a second"] = consume(bootstrap, name, count)
            topic(bootstrap, "bench-transactions", options.brokers)
            transactions(bootstrap, "bench-transactions")
            rate, commit = transactions(bootstrap, "bench-transactions")
            measured["transactions a second"], measured["commit, ms"] = rate, commit
            # The first is to warm up, too.
            for number, pace in enumerate([*PACES[:1], *PACES]):
                name = f"bench-paced-{number}"
                topic(bootstrap, name, options.brokers)
                what = f"end to end at {pace:,} a second"
                median, late = end_to_end(bootstrap, name, pace)
                measured[f"{what}, median, ms"], measured[f"{what}, p99, ms"] = median, late
            measured["memory, MB"] = memory(processes)
            return measured
    finally:
        shutil.rmtree(room, ignore_errors=True)


def shown(figure):
    return f"{figure:,.0f}" if figure >= 100 else f"{figure:.1f}"


def main():
    options = arguments()
    if not glob.glob(f"{options.kafka}/kafka-clients-*.jar"):
        sys.exit(f"{options.kafka}: no jars of Apache Kafka there")
    kinds = {"seedlog": seedlog, "Apache Kafka": apache_kafka}
    all_turns = {kind: [] for kind in kinds}
    for number in range(options.turns):
        order = list(kinds) if number % 2 == 0 else list(reversed(kinds))
        for kind in order:
            measured = turn(kinds[kind], options)
            all_turns[kind].append(measured)
            figures = ", ".join(f"{what}: {figure:,.1f}" for what, figure in measured.items())
            print(f"turn {number + 1}, {kind}: {figures}", file=sys.stderr, flush=True)
    print("| | seedlog | Apache Kafka | ratio |\n|---|---:|---:|---:|")
    for what in all_turns["seedlog"][0]:
        ours, theirs = (
            statistics.median(measured[what] for measured in all_turns[kind]) for kind in kinds
        )
        print(f"| {what} | {shown(ours)} | {shown(theirs)} | {ours / theirs:.2g} |")


if __name__ == "__main__":
    try:
        main()
    except KeyboardInterrupt:
        sys.exit(130)
