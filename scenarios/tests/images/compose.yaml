# Stores each record of the topic `orders` in PostgreSQL, and counts its deliveries in Valkey:
#
#   ./build DIR postgres valkey python
#   trial hunt --compose compose.yaml --images DIR/oci --feed orders --check 'python check.py'
#
# check.py needs a python with psycopg. store.py lists the values of MISTAKE.
name: orders

services:
  kafka:
    image: apache/kafka:4.3.1
    ports: ["9092:9092"]
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_LISTENERS: INTERNAL://:29092,EXTERNAL://:9092,CONTROLLER://:9093
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://kafka:29092,EXTERNAL://localhost:9092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INTERNAL:PLAINTEXT,EXTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT
      KAFKA_INTER_BROKER_LISTENER_NAME: INTERNAL
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka:9093
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1

  postgres:
    image: trial/postgres:1
    restart: always
    environment:
      POSTGRES_USER: shop
      POSTGRES_PASSWORD: example
      POSTGRES_DB: orders
    volumes:
      - database:/var/lib/postgresql/data
      - ./schema.sql:/docker-entrypoint-initdb.d/schema.sql:ro
    healthcheck:
      # The temporary server of the first start already answers on the Unix socket, so this check uses TCP.
      test: ["CMD-SHELL", "pg_isready -h 127.0.0.1 -U $$POSTGRES_USER -d $$POSTGRES_DB"]
      interval: 2s
      timeout: 5s
      retries: 30

  valkey:
    image: trial/valkey:1
    restart: always
    command: --appendonly yes --appendfsync always
    volumes:
      - counts:/data
    healthcheck:
      test: ["CMD", "valkey-cli", "ping"]
      interval: 2s
      retries: 30

  store:
    image: trial/python:1
    restart: always
    command: python store.py
    environment:
      KAFKA_BOOTSTRAP_SERVERS: kafka:29092
      DATABASE_URL: postgresql://shop:example@postgres/orders
      VALKEY_URL: valkey://valkey
      MISTAKE: ${MISTAKE:-}
    volumes:
      - ./store.py:/app/store.py:ro
    depends_on:
      kafka:
        condition: service_started
      postgres:
        condition: service_healthy
      valkey:
        condition: service_healthy

volumes:
  database:
  counts:
