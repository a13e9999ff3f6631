# Copies orders to invoices with Benthos, in batches, with its documented settings for strict order.
http:
  enabled: false

input:
  kafka:
    addresses: ["${KAFKA_BOOTSTRAP_SERVERS}"]
    target_version: 2.1.0
    topics: [orders]
    consumer_group: billing
    start_from_oldest: true
    batching:
      count: 100
      period: 100ms

output:
  kafka:
    addresses: ["${KAFKA_BOOTSTRAP_SERVERS}"]
    target_version: 2.1.0
    topic: invoices
    key: ${! meta("kafka_key") }
    ack_replicas: true
    max_in_flight: 1
    retry_as_batch: true # With --chilled, a release without this field ignores it.
    max_retries: 0 # No limit.
    backoff:
      max_elapsed_time: ""
