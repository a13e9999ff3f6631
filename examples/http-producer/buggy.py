"""Accepts orders over HTTP and writes them to a topic.

Bug: the response is 202 as soon as the order is queued, before the broker has acknowledged it.
"""

from __future__ import annotations

import os
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread

from confluent_kafka import Producer

servers = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
# With several requests in flight, librdkafka can lose the first batch for a partition.
producer = Producer({"bootstrap.servers": servers, "enable.idempotence": True, "max.in.flight": 1})


def publish(order: bytes) -> HTTPStatus:
    producer.produce("orders", order)
    return HTTPStatus.ACCEPTED


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.send_response(publish(body) if self.path == "/orders" else HTTPStatus.NOT_FOUND)
        self.send_header("Content-Length", "0")
        self.end_headers()


class Server(ThreadingHTTPServer):
    request_queue_size = 128  # The default of 5 drops connections in a burst.


server = Server(("127.0.0.1", int(os.environ["PORT"])), Handler)
Thread(target=server.serve_forever, daemon=True).start()
while True:
    producer.poll(0.1)  # Raises after a fatal error.
