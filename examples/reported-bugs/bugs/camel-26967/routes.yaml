# Sends each order to an API and then commits it. Reads the order again if the call fails.
- route:
    id: billing
    from:
      uri: kafka:orders
      parameters:
        groupId: billing
        autoOffsetReset: earliest
        breakOnFirstError: true
        autoCommitEnable: false
        allowManualCommit: true
        # This factory makes the commits synchronous.
        kafkaManualCommitFactory:
          "#class:org.apache.camel.component.kafka.consumer.DefaultKafkaManualCommitFactory"
      steps:
        - to: "{{env:BILLING_URL}}/invoices?httpMethod=PUT&skipRequestHeaders=true"
        - process:
            ref: commit
