# Copies orders to invoices with file.d.
pipelines:
  billing:
    input:
      type: kafka
      brokers: ["{broker}"]
      topics: [orders]
      consumer_group: billing
    output:
      type: kafka
      brokers: ["{broker}"]
      default_topic: invoices
