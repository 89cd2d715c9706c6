// Writes an invoice for each order, at least once, with KafkaJS. With the argument `spread`, one `send` goes to several partitions,
// which loses records: see docs/findings/kafkajs-drops-records-in-a-retry.md.

const { Kafka, Partitioners, logLevel } = require('kafkajs')

const spreads = process.argv[2] === 'spread'
// The default retries end before a failed broker is fenced.
const retry = { retries: 12, maxRetryTime: 10000 }
const kafka = new Kafka({ brokers: process.env.KAFKA_BOOTSTRAP_SERVERS.split(','), logLevel: logLevel.ERROR, retry })
const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner, retry })
const consumer = kafka.consumer({ groupId: 'billing', retry })

const copy = async ({ batch: { topic, partition, messages }, heartbeat }) => {
  for (let at = 0; at < messages.length; at += 10) {
    const orders = messages.slice(at, at + 10)
    const invoices = orders.map(({ key, value }) => ({ key, value, partition: spreads ? undefined : partition }))
    await producer.send({ topic: 'invoices', messages: invoices })
    await consumer.commitOffsets([{ topic, partition, offset: String(Number(orders.at(-1).offset) + 1) }])
    await heartbeat()
  }
}

// After an error that it cannot repair, the consumer stops.
consumer.on(consumer.events.CRASH, ({ payload }) => payload.restart || process.exit(1))

const run = async () => {
  await producer.connect()
  await consumer.connect()
  await consumer.subscribe({ topic: 'orders', fromBeginning: true })
  await consumer.run({ autoCommit: false, eachBatch: copy })
}

run()
