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
      on_error: false
      on_permanent_error: true
    error_backoff:
      enabled: true
      initial_interval: 1s
      max_interval: 10s
      multiplier: 2
      max_elapsed_time: 0s # No limit.

exporters:
  kafka/invoices:
    brokers: ${env:KAFKA_BOOTSTRAP_SERVERS}
    traces:
      topic: invoices
      encoding: otlp_json
    producer:
      required_acks: -1
    sending_queue:
      enabled: false # An order would be committed while its copy is only in memory.
    retry_on_failure:
      enabled: false # The receiver retries.

service:
  telemetry:
    metrics:
      level: none
  pipelines:
    traces:
      receivers: [kafka]
      exporters: [kafka/invoices]
