"""Checks redis-py."""

import os

import redis

client = redis.Redis.from_url(os.environ["REDIS_URL"])
client.set("item", "single")
assert client.get("item") == b"single"
pipeline = client.pipeline()
pipeline.rpush("items", "first")
pipeline.rpush("items", "second")
pipeline.execute()
try:
    client.rpush("items", "rejected")
except redis.ReadOnlyError as error:
    print(error)
client.register_script("return redis.call('RPUSH', KEYS[1], ARGV[1])")(["items"], ["last"])
