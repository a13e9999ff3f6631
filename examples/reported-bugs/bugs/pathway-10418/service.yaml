# Reads the list of prices once, and the orders as they arrive, with Pathway.
# Without commits, each start reads both topics from the beginning, so a crash loses nothing.
prices: !pw.io.kafka.read
  topic: prices
  mode: static
  format: json
  schema: !pw.schema_from_types
    product: int
    price: int
  rdkafka_settings:
    bootstrap.servers: $KAFKA_BOOTSTRAP_SERVERS
    group.id: $PRICES_GROUP
    auto.offset.reset: earliest
    enable.auto.commit: "false"

orders: !pw.io.kafka.read
  topic: orders
  format: json
  schema: !pw.schema_from_types
    order: str
    product: int
  rdkafka_settings:
    bootstrap.servers: $KAFKA_BOOTSTRAP_SERVERS
    group.id: billing
    auto.offset.reset: earliest
    enable.auto.commit: "false"

invoices:
  topic_name: invoices
  format: json
  rdkafka_settings:
    bootstrap.servers: $KAFKA_BOOTSTRAP_SERVERS
    acks: all
