# Copies orders to invoices with mq-bridge, without waiting for each acknowledgment.
input:
  kafka:
    url: "{bootstrap}"
    topic: orders
    group_id: billing

output:
  kafka:
    url: "{bootstrap}"
    topic: invoices
    delayed_ack: true
