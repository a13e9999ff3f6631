"use strict";

const assert = require("node:assert/strict");
const { test } = require("node:test");
const { setTimeout: sleep } = require("node:timers/promises");
const { CompressionTypes, Kafka, Partitioners, logLevel } = require("kafkajs");
const { withCluster } = require("..");

// Each fault waits for a request, so it can only fire during traffic.
const faults = {
  "leader-election": "leader-election topic=orders partition=0 on=Produce",
  leader: "on Produce topic=orders partition=0 name=leader do crash leader(orders-0)",
  "coordinator-move": "coordinator-move group=billing on=OffsetCommit",
  group: "on OffsetCommit name=group do crash group_coordinator(billing)",
};

// The producer of each partition uses one codec. kafkajs includes only gzip.
const codecs = [CompressionTypes.GZIP, CompressionTypes.None];

async function runFaults(cluster, sent) {
  await waitForCommits(cluster, sent, 3);
  for (const [name, command] of Object.entries(faults)) {
    await cluster.inject(command);
    await cluster.wait(`fired(${name}) == 1`);
    await waitForCommits(cluster, sent, 3);
    for (const { name, state } of (await cluster.state()).brokers) {
      if (state !== "down") continue;
      await cluster.inject(`start ${name}`);
      await cluster.wait(`isr(orders-0) has ${name}`);
    }
  }
  await cluster.wait("starts(b1) > 1 or starts(b2) > 1 or starts(b3) > 1");
}

async function waitForCommits(cluster, sent, more) {
  for (const [partition, count] of sent.entries()) {
    await cluster.wait(`offset(billing, orders-${partition}) >= ${count + more}`);
  }
}

const options = {
  topics: { orders: codecs.length },
  set: { "claims.lost": 0, "claims.skipped": 0, "claims.duplicated": 0 },
};

test("kafkajs keeps working while leaders and coordinators fail", () =>
  withCluster(options, async (cluster) => {
    const retry = { initialRetryTime: 100, maxRetryTime: 300, retries: 100 };
    const kafka = new Kafka({ brokers: cluster.brokers, logLevel: logLevel.NOTHING, retry });
    let ended = false;
    // A consumer retries a crashed broker without new metadata, and restarts after its last retry.
    // It then joins as a new member, which waits for the old one until the rebalance timeout.
    const consumer = kafka.consumer({
      groupId: "billing",
      maxWaitTimeInMs: 200,
      rebalanceTimeout: 1000,
      retry: { retries: 3, restartOnFailure: async () => !ended },
    });
    const sent = codecs.map(() => 0);
    const read = codecs.map(() => []);
    let done = false;

    async function produce(compression, partition) {
      const createPartitioner = Partitioners.DefaultPartitioner;
      const producer = kafka.producer({ idempotent: true, createPartitioner, retry });
      try {
        await producer.connect();
        for (; !done; await sleep(20)) {
          const messages = [{ partition, value: String(sent[partition]) }];
          await producer.send({ topic: "orders", acks: -1, compression, messages });
          sent[partition] += 1;
        }
      } finally {
        await producer.disconnect();
      }
    }

    try {
      await consumer.subscribe({ topic: "orders", fromBeginning: true });
      await consumer.run({
        async eachMessage({ partition, message }) {
          // A rebalance can repeat earlier offsets.
          const values = read[partition];
          if (Number(message.offset) >= values.length) values.push(Number(message.value));
        },
      });
      const injected = runFaults(cluster, sent).finally(() => (done = true));
      await Promise.all([injected, ...codecs.map(produce)]);
      await waitForCommits(cluster, sent, 0);
    } finally {
      done = ended = true;
      await consumer.disconnect();
    }
    assert.deepEqual(read, sent.map((count) => [...Array(count).keys()]));
    const { verdict, totals } = await cluster.report();
    assert.deepEqual([verdict, totals.lost, totals.skipped], ["held", 0, 0]);
    assert.ok(totals.acknowledged > 0);
  }));
