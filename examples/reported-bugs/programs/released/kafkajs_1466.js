// Copies orders to invoices with KafkaJS's eachBatch, and leaves restarts of the consumer to it.
const { Kafka } = require("kafkajs");

const kafka = new Kafka({
  clientId: "billing",
  brokers: (process.env.KAFKA_BOOTSTRAP_SERVERS ?? "").split(","),
});
const producer = kafka.producer();
const consumer = kafka.consumer({ groupId: "billing" });

/** @param {unknown} error */
function fail(error) {
  console.error(error);
  process.exit(1);
}

/** @param {import("kafkajs").EachBatchPayload} payload */
async function bill({ batch, heartbeat, isRunning, resolveOffset }) {
  for (const { key, value, offset } of batch.messages) {
    if (!isRunning()) return;
    // A send with several records can drop some when a leader moves.
    await producer.send({ topic: "invoices", acks: -1, messages: [{ key, value }] }).catch(fail);
    resolveOffset(offset);
    await heartbeat();
  }
}

async function main() {
  process.once("SIGTERM", () => {
    consumer
      .disconnect()
      .then(() => producer.disconnect())
      .then(() => process.exit(0), fail);
  });

  await Promise.all([producer.connect(), consumer.connect()]);
  await consumer.subscribe({ topics: ["orders"], fromBeginning: true });
  await consumer.run({ eachBatchAutoResolve: false, eachBatch: bill });
}

main().catch(fail);
