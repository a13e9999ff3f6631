# Posts each change of an entity to a channel in Microsoft Teams.
name: notifications

source:
  type: kafka
  config:
    connection:
      bootstrap: ${KAFKA_BOOTSTRAP_SERVERS}
      schema_registry_url: ${SCHEMA_REGISTRY_URL}
    topic_routes:
      pe: PlatformEvent_v1

action:
  type: teams
  config:
    webhook_url: ${TEAMS_URL}
