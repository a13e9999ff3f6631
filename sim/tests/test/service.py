"""Copies orders to invoices. The argument chooses a bug, or a way to depend on time."""

import ctypes
import os
import sys
import threading
import time
import traceback
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, HTTPServer

from confluent_kafka import TIMESTAMP_CREATE_TIME, Consumer, KafkaError, KafkaException, Producer

PR_GET_TSC = 25
PR_TSC_SIGSEGV = 2

mode = sys.argv[1]
servers = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
acks = 1 if mode == "acks-1" else "all"
throttled = []
settings = {"delivery.timeout.ms": 200_000, "acks": acks, "throttle_cb": throttled.append}
if mode == "transactions":
    settings = {"transactional.id": "copy"}
producer = Producer(servers | settings)
consumer = Consumer(
    {**servers, "group.id": "copy", "auto.offset.reset": "earliest", "enable.auto.commit": False}
)
has_failed = threading.Event()


class Health(BaseHTTPRequestHandler):
    def do_GET(self):
        if self.path == "/moved":
            self.send_response(308)
            self.send_header("Location", f"http://{self.headers['Host']}/health")
        else:
            self.send_response(503 if mode == "stops" and has_failed.is_set() else 200)
        self.end_headers()


def on_delivery(error, message):
    has_agent = "SEEDLOG_PYTHON_PORT" in os.environ
    if not error or (mode == "drops" and not has_agent):
        return
    has_failed.set()
    if mode == "has-two-bugs" and error.code() == KafkaError.TOPIC_AUTHORIZATION_FAILED:
        try:
            raise PermissionError(f"cannot send {message.value()}")
        except PermissionError:
            traceback.print_exc()
            return
    if mode in ("logs", "has-two-bugs"):
        try:
            raise RuntimeError(f"cannot send {message.value()}")
        except RuntimeError:
            traceback.print_exc()
            return
    if mode in ("hangs", "stops"):
        time.sleep(1_000_000)
    if mode in ("waits", "exits-late"):
        time.sleep(200 if mode == "waits" else 595)
    if mode == "spins-after-error":
        spin()
    while mode == "logs-forever":
        print(error, file=sys.stderr)
    if mode == "wakes-forever":
        wake_each_other()
    if mode == "reads-ntp-time":
        ctypes.CDLL(None).adjtimex(ctypes.create_string_buffer(512))
    os._exit(1)


def on_assign(consumer, partitions):
    if mode == "impatient" and time.monotonic() - subscribed_at > 2:
        time.sleep(1_000_000)


def copy_in_transaction(orders):
    """Never recovers from an error."""
    try:
        producer.begin_transaction()
        for order in orders:
            producer.produce("invoices", order.value(), order.key())
        positions = consumer.position(consumer.assignment())
        producer.send_offsets_to_transaction(positions, consumer.consumer_group_metadata())
        producer.commit_transaction()
    except KafkaException:
        traceback.print_exc()
        time.sleep(1_000_000)


def spin():
    while True:
        pass


def wake_each_other():
    with ThreadPoolExecutor(1) as pool:
        while True:
            pool.submit(int).result()


def has_simulated_clock():
    """Only the simulated clock traps the processor's counter."""
    counter_mode = ctypes.c_int()
    ctypes.CDLL(None).prctl(PR_GET_TSC, ctypes.byref(counter_mode))
    return counter_mode.value == PR_TSC_SIGSEGV


copies = 2 if mode == "sends-twice" or (mode == "differs" and has_simulated_clock()) else 1
if mode == "differs-once" and not has_simulated_clock() and not os.path.exists("has-differed"):
    os.mkdir("has-differed")
    copies = 2
if "PORT" in os.environ:
    health = HTTPServer(("127.0.0.1", int(os.environ["PORT"])), Health)
    threading.Thread(target=health.serve_forever, daemon=True).start()
if mode == "spins":
    threading.Thread(target=spin, daemon=True).start()
if mode == "transactions":
    producer.init_transactions()
subscribed_at = time.monotonic()
consumer.subscribe(["orders"], on_assign=on_assign)
while True:
    orders = consumer.consume(100, timeout=0 if mode == "polls" else 0.2)
    if mode == "transactions" and orders:
        copy_in_transaction(orders)
        continue
    for order in orders:
        if mode == "needs-create-time" and order.timestamp()[0] != TIMESTAMP_CREATE_TIME:
            continue
        values = [value for _, value in order.headers() or []]
        if mode == "needs-chain" and len(values) > 20 and not all(values):
            continue
        if mode == "sheds-load" and throttled and throttled[-1].throttle_time:
            throttled.clear()
            continue
        for _ in range(copies):
            producer.produce("invoices", order.value(), order.key(), on_delivery=on_delivery)
    if orders:
        producer.flush()
        consumer.commit(asynchronous=False)
