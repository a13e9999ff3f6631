"""A group member that keeps its assignment, without consuming, until it reads `end` on stdin."""
import sys

from common import SERVERS, SILENT, name
from confluent_kafka import Consumer

group, topic = sys.argv[3:]
consumer = Consumer({"bootstrap.servers": SERVERS, "group.id": name(group), "enable.auto.commit": False}, logger=SILENT)
consumer.subscribe([name(topic)])
while not consumer.assignment():
    consumer.poll(0.1)
print("holds", len(consumer.assignment()), flush=True)
sys.stdin.readline()
consumer.close()
