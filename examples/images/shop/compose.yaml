services:
  pricing:
    image: shop
    command: pricing.py
    environment:
      BROKERS: broker:19092
    volumes:
      - ./prices.json:/etc/shop/prices.json
    depends_on: [broker]
  ledger:
    image: shop
    command: ledger.py
    environment:
      BROKERS: broker:19092
      DATABASE_URL: &database postgres://shop:shop@db/shop
    depends_on:
      migrate:
        condition: service_completed_successfully
  migrate:
    image: shop
    command: migrate.py
    environment:
      DATABASE_URL: *database
    depends_on: [db]
  broker:
    image: apache/kafka:4.1.0
  db:
    image: postgres:17
    environment:
      POSTGRES_USER: shop
      POSTGRES_PASSWORD: shop
    volumes:
      - data:/var/lib/postgresql/data
  console:
    image: kafbat/kafka-ui
volumes:
  data:
