// Copies orders to invoices in batches with @platformatic/kafka, and commits after each send.
const { Consumer, ProduceAcks, Producer } = require("@platformatic/kafka");

/** @typedef {import("@platformatic/kafka").Message<Buffer, Buffer, Buffer, Buffer>} Order */

const BATCH_SIZE = 50;

const client = {
  clientId: "billing",
  bootstrapBrokers: (process.env.KAFKA_BOOTSTRAP_SERVERS ?? "").split(","),
};
const producer = new Producer(client);
const consumer = new Consumer({ ...client, groupId: "billing" });

/** @param {unknown} error */
function fail(error) {
  console.error(error);
  process.exit(1);
}

/** @param {Order[]} batch */
async function bill(batch) {
  const messages = batch.map(({ key, value }) => ({ topic: "invoices", key, value }));
  await producer.send({ messages, acks: ProduceAcks.ALL });
  const lastOfPartition = new Map(batch.map((order) => [order.partition, order]));
  for (const order of lastOfPartition.values()) await order.commit();
}

async function main() {
  let billing = Promise.resolve();
  let stopping = false;
  process.once("SIGTERM", () => {
    stopping = true;
    billing
      .then(() => Promise.all([consumer.close(true), producer.close()]))
      .then(() => process.exit(0), fail);
  });

  const orders = await consumer.consume({
    topics: ["orders"],
    mode: "committed",
    fallbackMode: "earliest",
    autocommit: false,
  });
  /** @type {Order[]} */
  const batch = [];
  for await (const order of orders) {
    if (stopping) continue;
    batch.push(order);
    if (batch.length < BATCH_SIZE && orders.readableLength > 0) continue;
    billing = bill(batch.splice(0));
    await billing;
  }
  if (!stopping) throw new Error("The stream of orders ended");
}

main().catch(fail);
