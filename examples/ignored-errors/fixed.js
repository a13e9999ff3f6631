// Writes a receipt for each payment.
//
// Fix: a failed send fails the handler, so the payment's offset is not committed.

const { Kafka, Partitioners } = require("kafkajs");

const kafka = new Kafka({ brokers: (process.env.KAFKA_BOOTSTRAP_SERVERS ?? "").split(",") });
const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner });
const consumer = kafka.consumer({ groupId: "receipts", maxWaitTimeInMs: 100 });

/**
 * Returns nothing for a bad record, which must not block those after it.
 * @param {import("kafkajs").KafkaMessage} message
 * @returns {{id: string, amount: number} | undefined}
 */
function parse(message) {
  try {
    const { id, amount } = JSON.parse(String(message.value));
    if (id === undefined) throw new Error("it has no ID");
    return { id, amount };
  } catch (error) {
    console.warn(`skipped the record at offset ${message.offset}: ${error}`);
    return undefined;
  }
}

/**
 * @param {import("kafkajs").EachMessagePayload} payload
 * @returns {Promise<void>}
 */
async function sendReceipt({ message }) {
  const payment = parse(message);
  if (!payment) return;
  const value = JSON.stringify({ payment: payment.id, paid: payment.amount });
  try {
    await producer.send({ topic: "receipts", messages: [{ key: message.key, value }] });
  } catch (error) {
    console.error(`could not send the receipt for ${payment.id}: ${error}`);
    throw error;
  }
}

/** @returns {Promise<void>} */
async function main() {
  consumer.on(consumer.events.CRASH, () => process.exit(1));
  await Promise.all([producer.connect(), consumer.connect()]);
  await consumer.subscribe({ topics: ["payments"], fromBeginning: true });
  await consumer.run({ eachMessage: sendReceipt });
}

main();
