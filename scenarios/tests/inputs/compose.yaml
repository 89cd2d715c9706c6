x-broker: &broker
  KAFKA_PROCESS_ROLES: broker
  KAFKA_MIN_INSYNC_REPLICAS: 2
  KAFKA_LOG_CLEANUP_POLICY: compact,delete
  KAFKA_SSL_KEY_PASSWORD: hunter2
  KAFKA_HEAP_OPTS: -Xmx1g
services:
  one:
    image: apache/kafka:4.3.1
    environment:
      <<: *broker
      KAFKA_NODE_ID: 1
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://${HOST}:9092
  two:
    image: apache/kafka:4.3.1
    environment:
      <<: *broker
      KAFKA_NODE_ID: 2
  controller:
    image: bitnami/kafka:4.0
    environment:
      - KAFKA_CFG_PROCESS_ROLES=controller
      - KAFKA_CFG_BROKER_SESSION_TIMEOUT_MS=6000
  shop:
    image: shop
    environment:
      KAFKA_COMPRESSION_TYPE: gzip
