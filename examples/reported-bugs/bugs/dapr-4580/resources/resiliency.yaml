apiVersion: dapr.io/v1alpha1
kind: Resiliency
metadata:
  name: billing
spec:
  policies:
    retries:
      limited:
        policy: constant
        duration: 10s
        maxRetries: 10
  targets:
    components:
      kafka:
        inbound:
          retry: limited
