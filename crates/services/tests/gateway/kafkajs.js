// What the gateway writes, kafkajs reads, and the other way round.
const assert = require("node:assert");
const { Kafka, Partitioners, logLevel } = require("kafkajs");
const WebSocket = require("ws");

const [gateway, bootstrap] = process.argv.slice(2);
const kafka = new Kafka({ brokers: bootstrap.split(","), logLevel: logLevel.NOTHING });
const late = setTimeout(() => assert.fail("nothing comes any more"), 60_000);

async function post(path, body) {
  const answer = await fetch(`http://${gateway}/api/v1/${path}`, { method: "POST", body: JSON.stringify(body) });
  assert.equal(answer.status, 201);
  return answer.json();
}

/// Subscribes, answers so many messages, and returns all once there are `count`.
async function subscribe(query, count, answers = 0) {
  const socket = new WebSocket(`ws://${gateway}/api/v1/subscribe?${query}`);
  const messages = [];
  const all = new Promise(resolve => socket.on("message", text => {
    messages.push(JSON.parse(text));
    if (messages.length <= answers) socket.send("done");
    if (messages.length === count) resolve(messages);
  }));
  // Only now: a message that arrives with the handshake is handed out before an `await` returns.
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

  // Who has subscribed gets all that is sent from then on, and only what he wants.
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

  // In a group, what was not answered comes again, to another one.
  await post("topics", { name: "jobs", partitions: 1 });
  await post("messages/batch", { topic: "jobs", messages: [1, 2, 3, 4, 5].map(value => ({ value })) });
  const first = await subscribe("topic=jobs&group=workers", 5, 2);
  assert.deepEqual((await first.all).map(job => job.value), [1, 2, 3, 4, 5]);
  first.socket.close();
  const second = await subscribe("topic=jobs&group=workers", 3);
  assert.deepEqual((await second.all).map(job => job.value), [3, 4, 5]);
  clearTimeout(late);
  [anns, rest, second].forEach(({ socket }) => socket.close());
}

main();
