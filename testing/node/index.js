"use strict";

const childProcess = require("node:child_process");
const http = require("node:http");
const { createInterface } = require("node:readline");
const { text } = require("node:stream/consumers");
// The global functions may be replaced by a test's fake timers.
const { setTimeout, clearTimeout } = require("node:timers");

/** @import { Socket } from "node:net" */
/** @import * as types from "./types" */

const START_TIMEOUT = 30_000;

// Jest loads this file again for each test file, with new globals. Only built-in modules remain.
const SERVER = Symbol.for("seedlog-test.server");
const shared = /** @type {{ [SERVER]?: Promise<string> }} */ (childProcess);

/**
 * Starts a server that stops when this process ends, and returns the URL of its control API.
 * @returns {Promise<string>}
 */
function startServer() {
  const binary = process.env.SEEDLOG_SIM || "sim";
  const child = childProcess.spawn(binary, ["serve", "--no-cluster", "--stop-on-eof"], {
    stdio: ["pipe", "pipe", "inherit"],
  });
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => fail(), START_TIMEOUT);
    const fail = (why = "it printed no control address") => {
      clearTimeout(timer);
      if (child.pid) child.kill();
      const fix = "set SEEDLOG_SIM to seedlog's sim binary, or put sim on the PATH";
      reject(new Error(`cannot start ${binary} serve: ${why}; ${fix}`));
    };
    child.on("error", (error) => fail(error.message)).on("close", () => fail());
    createInterface(child.stdout).once("line", (line) => {
      if (!line.startsWith("control: ")) return fail();
      clearTimeout(timer);
      child.unref();
      for (const pipe of [child.stdin, child.stdout]) /** @type {Socket} */ (pipe).unref();
      resolve(line.slice("control: ".length));
    });
  });
}

/**
 * Sends a request to the control API. The API would refuse the headers of some `fetch` functions.
 * @param {string} method
 * @param {string} url
 * @param {object} [body]
 * @returns {Promise<any>}
 */
async function call(method, url, body) {
  /** @type {http.IncomingMessage} */
  const response = await new Promise((resolve, reject) => {
    // The global agent may use a proxy.
    const options = { method, agent: false, headers: { "content-type": "application/json" } };
    const why = "sim serve did not respond; check its standard error";
    http
      .request(url, options, resolve)
      .on("error", (cause) => reject(new Error(why, { cause })))
      .end(body && JSON.stringify(body));
  });
  // Jest's strict comparisons reject objects that a built-in module has parsed.
  const result = JSON.parse(await text(response));
  if (Number(response.statusCode) >= 300) throw new Error(result.error);
  return result;
}

/**
 * Creates a cluster, and returns it with a function that deletes it without a check.
 * @param {types.Options} options
 * @returns {Promise<[types.Cluster, () => Promise<types.Report>]>}
 */
async function create({ check = true, ...options }) {
  const server = await (shared[SERVER] ??= startServer());
  const { id, bootstrap } = await call("POST", `${server}/clusters`, options);
  const url = `${server}/clusters/${id}`;
  /** @type {Promise<types.Report> | undefined} */
  let deleted;
  const remove = () => (deleted ??= call("DELETE", url));
  /** @type {types.Cluster} */
  const cluster = {
    bootstrap,
    brokers: bootstrap.split(","),
    inject: async (command) => (await call("POST", `${url}/inject`, { command })).result,
    async wait(condition, timeout = 30_000) {
      await call("POST", `${url}/wait`, { condition, timeout: `${Math.ceil(timeout)}ms` });
    },
    state: () => call("GET", url),
    report: () => call("GET", `${url}/report`),
    async close() {
      const report = await remove();
      if (check && report.verdict !== "held") {
        throw new Error(`the verdict is ${report.verdict}:\n${report.text}`);
      }
      return report;
    },
  };
  return [cluster, remove];
}

/** @type {typeof types.createCluster} */
async function createCluster(options = {}) {
  return (await create(options))[0];
}

/** @type {typeof types.withCluster} */
const withCluster = async (options, body) => {
  const [cluster, remove] = await create(options);
  let result;
  try {
    result = await body(cluster);
  } catch (error) {
    const report = await remove().then(({ text }) => text, String);
    console.error(`the report of the cluster:\n${report}`);
    throw error;
  }
  await cluster.close();
  return result;
};

module.exports = { createCluster, withCluster };
