connector_type: kafka
bootstrap_server: "{{ env_var('KAFKA_BOOTSTRAP_SERVERS') }}"
api_version: 2.5.0
topic: orders
consumer_group: billing
auto_offset_reset: earliest
