// Copies orders to invoices with @platformatic/kafka, from the committed offsets of its group.
const {
  Admin,
  Consumer,
  ListOffsetTimestamps,
  ProduceAcks,
  Producer,
} = require("@platformatic/kafka");

/** @typedef {import("@platformatic/kafka").Message<Buffer, Buffer, Buffer, Buffer>} Order */

const BATCH_SIZE = 50;
const GROUP = "billing";

const client = {
  clientId: "billing",
  bootstrapBrokers: (process.env.KAFKA_BOOTSTRAP_SERVERS ?? "").split(","),
};
const producer = new Producer(client);
const consumer = new Consumer({ ...client, groupId: GROUP });

/** @param {unknown} error */
function fail(error) {
  console.error(error);
  process.exit(1);
}

/** Commits the oldest offset for each partition that has none, so that no order is skipped. */
async function initializeOffsets() {
  const admin = new Admin(client);
  const timestamp = ListOffsetTimestamps.EARLIEST;
  const oldest = await consumer.listOffsets({ topics: ["orders"], timestamp });
  const [group] = await admin.listConsumerGroupOffsets({ groups: [GROUP] });
  const committed = (group.topics.find(({ name }) => name === "orders")?.partitions ?? [])
    .filter(({ committedOffset }) => committedOffset >= 0n)
    .map(({ partitionIndex }) => partitionIndex);
  const partitionOffsets = oldest
    .get("orders")
    .map((offset, partition) => ({ partition, offset }))
    .filter(({ partition }) => !committed.includes(partition));
  if (partitionOffsets.length > 0) {
    const topics = [{ name: "orders", partitionOffsets }];
    await admin.alterConsumerGroupOffsets({ groupId: GROUP, topics });
  }
  await admin.close();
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

  await initializeOffsets();
  const orders = await consumer.consume({
    topics: ["orders"],
    mode: "committed",
    fallbackMode: "latest",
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
