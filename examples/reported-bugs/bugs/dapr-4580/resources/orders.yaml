apiVersion: dapr.io/v2alpha1
kind: Subscription
metadata:
  name: orders
spec:
  pubsubname: kafka
  topic: orders
  routes:
    default: /orders
  metadata:
    rawPayload: "true"
