// Copies orders to invoices. The sends of one batch overlap.
const { Kafka } = require("kafkajs");

const kafka = new Kafka({ brokers: String(process.env.KAFKA_BOOTSTRAP_SERVERS).split(",") });
const producer = kafka.producer({ allowAutoTopicCreation: false });
const consumer = kafka.consumer({ groupId: "shop" });

/** @param {import("kafkajs").KafkaMessage} order */
function bill({ key, value }) {
  return producer.send({ topic: "invoices", acks: 1, messages: [{ key, value }] });
}

async function main() {
  await producer.connect();
  await consumer.subscribe({ topic: "orders", fromBeginning: true });
  await consumer.run({
    eachBatch: async ({ batch }) => {
      await Promise.all(batch.messages.map(bill));
    },
  });
}

main();
