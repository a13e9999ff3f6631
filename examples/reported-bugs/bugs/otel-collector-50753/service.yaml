# Copies traces from orders to invoices with the OpenTelemetry Collector.
receivers:
  kafka:
    brokers: ${env:KAFKA_BOOTSTRAP_SERVERS}
    group_id: billing
    initial_offset: earliest
    traces:
      topics: [orders]
      encoding: otlp_json
    message_marking:
      after: true
      on_error: true

exporters:
  kafka:
    brokers: ${env:KAFKA_BOOTSTRAP_SERVERS}
    traces:
      topic: invoices
      encoding: otlp_json
    producer:
      required_acks: -1
    sending_queue:
      enabled: false # An order would be committed while its invoice is only in memory.
    retry_on_failure:
      max_elapsed_time: 0s # No limit.

service:
  telemetry:
    metrics:
      level: none
  pipelines:
    traces:
      receivers: [kafka]
      exporters: [kafka]
