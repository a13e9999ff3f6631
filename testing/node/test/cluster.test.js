"use strict";

const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const { test } = require("node:test");
const { createCluster, withCluster } = require("..");

const unfired = ["on Produce name=unused close"];

/** Runs code in a new process, and returns when the process and its server have ended. */
function run(code, env = {}) {
  const prelude = `const { withCluster } = require(${JSON.stringify(require.resolve(".."))});`;
  // The server inherits standard error, and spawnSync waits until that pipe closes.
  const options = { env: { ...process.env, ...env }, encoding: "utf8", timeout: 20_000 };
  const result = spawnSync(process.execPath, ["-e", prelude + code], options);
  assert.ifError(result.error);
  return result;
}

test("inject, wait, state and report", () =>
  withCluster({ topics: { orders: 2 }, set: { "cluster.brokers": 4 } }, async (cluster) => {
    const { leader } = (await cluster.state()).topics.orders[0];
    await cluster.inject("leader-election topic=orders partition=0");
    await cluster.wait(`leader(orders-0) != ${leader}`);
    await cluster.wait("serving(b4)");
    const { verdict, rules, totals } = await cluster.report();
    assert.deepEqual([verdict, rules[0].fired, totals.lost], ["held", 1, 0]);
  }));

test("errors have the server's message", () =>
  withCluster({}, async (cluster) => {
    await assert.rejects(cluster.inject("explode b1"), /explode/);
    await assert.rejects(cluster.wait("down(b1)", 50), /did not become true within 50ms/);
  }));

test("clusters are independent", async () => {
  const [first, second] = await Promise.all([
    createCluster({ seed: 7 }),
    createCluster({ scenario: "[cluster]\nbrokers = 4", inject: ["crash b1"] }),
  ]);
  await second.wait("down(b1)", 1000);
  await second.wait("up(b4)", 1000);
  await second.close();
  await assert.rejects(second.state(), /there is no cluster/);
  await first.wait("up(b1)", 1000);
  await first.close();
});

test("a rule that never fired fails the test, unless check is false", async () => {
  await assert.rejects(withCluster({ inject: unfired }, () => {}), /undecided[^]*unused/);
  assert.equal(await withCluster({ inject: unfired, check: false }, () => 5), 5);
});

test("a failed test keeps its error and prints the report", async (t) => {
  const printed = t.mock.method(console, "error", () => {});
  await assert.rejects(withCluster({ inject: unfired }, () => assert.fail("mine")), /mine/);
  assert.match(printed.mock.calls[0].arguments[0], /unused/);
});

test("an unusable binary names the fix", () => {
  for (const SEEDLOG_SIM of ["", "/usr/bin/false"]) {
    const { stderr } = run("withCluster({}, () => {})", { SEEDLOG_SIM, PATH: __dirname });
    assert.match(stderr, /Error: cannot start .*SEEDLOG_SIM.*PATH/);
  }
});

test("the server ends with the test process", () => {
  assert.equal(run("withCluster({}, () => {})").status, 0);
  assert.equal(run("withCluster({}, () => process.kill(process.pid, 9))").signal, "SIGKILL");
});
