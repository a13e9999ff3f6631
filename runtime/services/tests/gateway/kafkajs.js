// Checks that kafkajs reads what the gateway writes, and vice versa.
const assert = require("node:assert");
const { Kafka, Partitioners, logLevel } = require("kafkajs");
const WebSocket = require("ws");

const [gateway, bootstrap] = process.argv.slice(2);
const kafka = new Kafka({ brokers: bootstrap.split(","), logLevel: logLevel.NOTHING });
const timeout = setTimeout(() => assert.fail("timed out waiting for messages"), 60_000);

async function post(path, body) {
  const response = await fetch(`http://${gateway}/api/v1/${path}`, { method: "POST", body: JSON.stringify(body) });
  assert.equal(response.status, 201);
  return response.json();
}

// Subscribes and acknowledges the first `acks` messages. `all` resolves after `count` messages.
async function subscribe(query, count, acks = 0) {
  const socket = new WebSocket(`ws://${gateway}/api/v1/subscribe?${query}`);
  const messages = [];
  const all = new Promise(resolve => socket.on("message", text => {
    messages.push(JSON.parse(text));
    if (messages.length <= acks) socket.send("done");
    if (messages.length === count) resolve(messages);
  }));
  // Register the handler first: a message that arrives with the handshake is emitted before this resumes.
  await new Promise(opened => socket.on("open", opened));
  return { socket, all };
}

async function main() {
  await post("topics", { name: "chat", partitions: 6 });
  const value = { text: "hellö", exact: [1.0, "2"] };
  const sent = await post("messages", { topic: "chat", key: "ann", value, headers: { source: "web" } });

  const consumer = kafka.consumer({ groupId: "readers" });
  await consumer.connect();
  await consumer.subscribe({ topic: "chat", fromBeginning: true });
  const { partition, message } = await new Promise(read => consumer.run({ eachMessage: async got => read(got) }));
  assert.deepEqual([partition, +message.offset], [sent.partition, sent.offset]);
  assert.deepEqual([`${message.key}`, `${message.headers.source}`], ["ann", "web"]);
  assert.deepEqual(JSON.parse(message.value), value);
  await consumer.disconnect();

  // A subscriber receives every later message that matches its filter.
  const [anns, rest] = [await subscribe("topic=chat&key=ann", 1), await subscribe("topic=chat&from=earliest", 4)];
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner });
  await producer.connect();
  const messages = [{ key: "bob", value: "no JSON" }, { key: "ann", value: '{"n": 1}' }, { value: null }];
  await producer.send({ topic: "chat", messages });
  await producer.disconnect();
  const [ann] = await anns.all;
  assert.deepEqual([ann.partition, ann.key, ann.value], [sent.partition, "ann", { n: 1 }]);
  const values = (await rest.all).map(message => JSON.stringify(message.value));
  assert.deepEqual(values.sort(), ['"no JSON"', JSON.stringify(value), "null", '{"n":1}'].sort());

  // In a group, unacknowledged messages are redelivered to another member.
  await post("topics", { name: "jobs", partitions: 1 });
  await post("messages/batch", { topic: "jobs", messages: [1, 2, 3, 4, 5].map(value => ({ value })) });
  const first = await subscribe("topic=jobs&group=workers", 5, 2);
  assert.deepEqual((await first.all).map(job => job.value), [1, 2, 3, 4, 5]);
  first.socket.close();
  const second = await subscribe("topic=jobs&group=workers", 3);
  assert.deepEqual((await second.all).map(job => job.value), [3, 4, 5]);
  clearTimeout(timeout);
  [anns, rest, second].forEach(({ socket }) => socket.close());
}

main();
