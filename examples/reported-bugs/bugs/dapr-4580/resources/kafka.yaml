apiVersion: dapr.io/v1alpha1
kind: Component
metadata:
  name: kafka
spec:
  type: pubsub.kafka
  version: v1
  metadata:
    - name: brokers
      envRef: KAFKA_BOOTSTRAP_SERVERS
    - name: version
      value: "4.0.0"
    - name: authType
      value: none
    - name: disableTls
      value: "true"
    - name: consumerGroup
      value: billing
    - name: initialOffset
      value: oldest
    - name: consumeRetryEnabled
      value: "false"
