// Copies orders to invoices with KafkaJS's eachMessage, and exits if the consumer crashes.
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

/** @param {import("kafkajs").EachMessagePayload} payload */
async function bill({ message: { key, value } }) {
  await producer.send({ topic: "invoices", acks: -1, messages: [{ key, value }] }).catch(fail);
}

async function main() {
  process.once("SIGTERM", () => {
    consumer
      .disconnect()
      .then(() => producer.disconnect())
      .then(() => process.exit(0), fail);
  });
  consumer.on(consumer.events.CRASH, ({ payload }) => fail(payload.error));

  await Promise.all([producer.connect(), consumer.connect()]);
  await consumer.subscribe({ topics: ["orders"], fromBeginning: true });
  await consumer.run({ eachMessage: bill });
}

main().catch(fail);
