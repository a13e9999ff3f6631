// Charges each order through the payment API at the URL in the argument, then records it as paid.
//
// Fix: the order ID is the idempotency key, so it stays the same across retries and restarts.

const { setTimeout: sleep } = require("node:timers/promises");
const { Kafka } = require("kafkajs");
const { Pool } = require("pg");

/** @typedef {{id: string, amount: number}} Order */

const MAX_ATTEMPTS = 5;
const MARK_PAID = "INSERT INTO paid_orders VALUES ($1, $2) ON CONFLICT DO NOTHING";

const api = process.argv[2];
const db = new Pool({ connectionString: process.env.DATABASE_URL });
const kafka = new Kafka({ brokers: (process.env.KAFKA_BOOTSTRAP_SERVERS ?? "").split(",") });
const consumer = kafka.consumer({ groupId: "checkout", maxWaitTimeInMs: 100 });

/**
 * @param {Order} order
 * @returns {Promise<void>}
 */
async function charge(order) {
  for (let attempt = 1; ; attempt++) {
    try {
      const response = await fetch(`${api}/charges`, {
        method: "POST",
        headers: { "Content-Type": "application/json", "Idempotency-Key": order.id },
        body: JSON.stringify({ order: order.id, amount: order.amount }),
        signal: AbortSignal.timeout(5000),
      });
      const body = await response.text();
      if (!response.ok) throw new Error(`the charge failed with ${response.status}: ${body}`);
      return;
    } catch (error) {
      if (attempt === MAX_ATTEMPTS) throw error;
      await sleep(100 * attempt);
    }
  }
}

/**
 * Returns nothing for a bad record, which must not block those after it.
 * @param {import("kafkajs").KafkaMessage} message
 * @returns {Order | undefined}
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
async function pay({ message }) {
  const order = parse(message);
  if (!order) return;
  await charge(order);
  await db.query(MARK_PAID, [order.id, order.amount]);
}

/** @returns {Promise<void>} */
async function main() {
  db.on("error", (error) => console.error(`lost an idle database connection: ${error}`));
  consumer.on(consumer.events.CRASH, () => process.exit(1));
  await consumer.connect();
  await consumer.subscribe({ topics: ["orders"], fromBeginning: true });
  await consumer.run({ eachMessage: pay });
}

main();
