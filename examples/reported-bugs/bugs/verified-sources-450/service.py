"""Loads the new orders into PostgreSQL twice a minute, with dlt and its Kafka source."""

import os
import time

import dlt
from confluent_kafka import Consumer
from kafka import kafka_consumer


def main() -> None:
    # The source's own class of credentials always uses SASL.
    settings = {
        "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
        "group.id": "warehouse",
        "auto.offset.reset": "earliest",
    }
    pipeline = dlt.pipeline("warehouse", destination="postgres", dataset_name="shop")
    while True:
        pipeline.run(kafka_consumer("orders", credentials=Consumer(settings)))
        time.sleep(30)


if __name__ == "__main__":
    main()
