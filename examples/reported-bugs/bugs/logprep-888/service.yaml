# Copies orders to invoices with Logprep, and keeps the events that fail in OpenSearch.
version: 1
process_count: 1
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
    flush_timeout: 30
    kafka_config:
      bootstrap.servers: "{bootstrap}"

error_output:
  errors:
    type: opensearch_output
    hosts: ["{search-host}:{search-port}"]
    default_index: errors
    message_backlog_size: 1000
