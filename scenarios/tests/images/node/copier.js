// Copies the topic `in` to the topic `out`, at least once.
const { Kafka, Partitioners, logLevel } = require('kafkajs');

const kafka = new Kafka({ brokers: process.env.KAFKA_BOOTSTRAP_SERVERS.split(','), logLevel: logLevel.WARN });
const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner });
const consumer = kafka.consumer({ groupId: 'copier' });

// After some errors KafkaJS stops its consumer, but leaves the process alive.
consumer.on(consumer.events.CRASH, ({ payload }) => {
  if (!payload.restart) process.exit(1);
});
// Process 1 ignores a signal that has no handler.
process.on('SIGTERM', () => consumer.disconnect().finally(() => process.exit(0)));

async function main() {
  await producer.connect();
  await consumer.connect();
  await consumer.subscribe({ topic: 'in', fromBeginning: true });
  await consumer.run({
    // KafkaJS commits a batch's offsets only after this handler has succeeded.
    eachBatch: async ({ batch }) => {
      const messages = batch.messages.map(({ key, value }) => ({ key, value }));
      await producer.send({ topic: 'out', acks: -1, messages });
    },
  });
}

main().catch((error) => {
  console.error(error);
  process.exit(1);
});
