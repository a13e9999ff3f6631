"""Writes invoices to Kafka. The built-in exporter has no setting for acknowledgments."""

import json
import os
from typing import Any

from kafka import KafkaProducer
from mage_ai.streaming.sinks.base_python import BasePythonSink

# Mage provides its own decorator when it runs the block.
if "streaming_sink" not in globals():
    from mage_ai.data_preparation.decorators import streaming_sink


@streaming_sink
class Invoices(BasePythonSink):
    def init_client(self) -> None:
        brokers = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
        self.producer = KafkaProducer(bootstrap_servers=brokers, api_version=(2, 5, 0), acks="all")

    def batch_write(self, invoices: list[dict[str, Any]]) -> None:
        """Raises an error unless Kafka has acknowledged every invoice."""
        values = [json.dumps(invoice).encode() for invoice in invoices]
        for acknowledgment in [self.producer.send("invoices", value) for value in values]:
            acknowledgment.get(timeout=60)
