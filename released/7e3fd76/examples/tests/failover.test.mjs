// Run it with: trial serve --port 0 --topic orders -- node --test failover.test.mjs

import assert from "node:assert/strict";
import { createRequire } from "node:module";
import test from "node:test";

const { Kafka, logLevel } = createRequire(import.meta.url)("kafkajs");

async function control(path, body) {
  const options = body && { method: "POST", body: JSON.stringify(body) };
  const response = await fetch(`${process.env.KAFKA_TRIAL_CONTROL}/${path}`, options);
  const answer = await response.json();
  assert.ok(response.ok, answer.error);
  return answer;
}

test("an order is delivered after its leader has crashed", async (t) => {
  const brokers = process.env.KAFKA_BOOTSTRAP_SERVERS.split(",");
  const producer = new Kafka({ brokers, logLevel: logLevel.NOTHING }).producer();
  await producer.connect();
  t.after(() => producer.disconnect());
  const send = async (value) => (await producer.send({ topic: "orders", messages: [{ value }] }))[0].baseOffset;
  assert.equal(await send("one pizza"), "0");

  const { started } = await control("step", { crash: { node: "leader(orders-0)" } });
  await control("step", { "skip-time": { by: "10s" } });
  await control("wait", { until: "orders-0.leader-epoch >= 1" });

  assert.equal(await send("two pizzas"), "1");
  assert.notEqual((await control("state")).partitions["orders-0"].leader, started[0].nodes[0]);
});
