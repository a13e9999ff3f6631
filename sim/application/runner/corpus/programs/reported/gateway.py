"""Writes HTTP requests to the topic `events`, and responds after the acknowledgment.

In the form `identity-hash`, as in divolte-62, the partition does not depend on the key.
"""

import json
import os
import random
import threading
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from queue import Queue

from confluent_kafka import KafkaError
from service import ANY_PARTITION, FORM, new_producer

producer = new_producer()
partitions = list(producer.list_topics("events", 30).topics["events"].partitions)


def publish(body: bytes) -> HTTPStatus:
    result: Queue[KafkaError | None] = Queue()
    key = json.loads(body)["party"]
    partition = random.choice(partitions) if FORM == "identity-hash" else ANY_PARTITION
    producer.produce("events", body, key, partition, on_delivery=lambda error, _: result.put(error))
    if result.get() is None:
        return HTTPStatus.NO_CONTENT
    return HTTPStatus.INTERNAL_SERVER_ERROR


class Events(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        self.send_response_only(publish(self.rfile.read(int(self.headers["Content-Length"]))))
        self.end_headers()


server = ThreadingHTTPServer(("127.0.0.1", int(os.environ["PORT"])), Events)
threading.Thread(target=server.serve_forever, args=[60], daemon=True).start()
while True:
    producer.poll(1)
