# Copies orders to invoices with the new runner of Logprep.
version: 1
pipeline: []

input:
  orders:
    type: confluentkafka_input
    topic: orders
    kafka_config:
      bootstrap.servers: "{bootstrap}"
      group.id: billing

output:
  invoices:
    type: confluentkafka_output
    topic: invoices
    kafka_config:
      bootstrap.servers: "{bootstrap}"

error_output:
  errors:
    type: confluentkafka_output
    topic: orders-dlq
    kafka_config:
      bootstrap.servers: "{bootstrap}"
