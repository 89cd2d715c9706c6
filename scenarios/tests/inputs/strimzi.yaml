apiVersion: kafka.strimzi.io/v1
kind: Kafka
metadata:
  name: shop
spec:
  kafka:
    config:
      min.insync.replicas: 2
      log.cleanup.policy: compact,delete
      broker.session.timeout.ms: "6000"
      ssl.key.password: hunter2
---
apiVersion: v1
kind: Secret
stringData:
  password: hunter2
