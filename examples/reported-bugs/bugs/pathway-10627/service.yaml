# Reads orders as plain text with Pathway, and has at most 100 of them in progress.
orders: !pw.io.kafka.read
  topic: orders
  mode: streaming
  format: plaintext
  max_backlog_size: 100
  autocommit_duration_ms: 1000
  rdkafka_settings:
    bootstrap.servers: $KAFKA_BOOTSTRAP_SERVERS
    group.id: billing
    auto.offset.reset: earliest
