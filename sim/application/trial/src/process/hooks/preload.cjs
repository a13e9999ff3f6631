// Loaded into a Node.js application when seedlog needs its stacks, or when the user debugs it.

const { createHook, executionAsyncResource } = require("node:async_hooks");
const { writeSync } = require("node:fs");
const { Socket } = require("node:net");

const STACK_DEPTH = 60;
/** A callback of any other resource, such as a shared socket, may work for another caller. */
const CONTINUATIONS = new Set([
  "PROMISE", "TickObject", "Microtask", "Immediate", "Timeout",
  "GETADDRINFOREQWRAP", "TCPCONNECTWRAP",
]);

/** @type {WeakMap<object, string[]>} The frames of the application that have led to a resource. */
const origins = new WeakMap();

/**
 * Calls a function before each call of a method of a socket.
 * @param {"_write" | "_writev" | "push"} name
 * @param {(socket: Socket) => void} observe
 */
function before(name, observe) {
  const original = Reflect.get(Socket.prototype, name);
  /** @type {(this: Socket, ...values: unknown[]) => unknown} */
  function method(...values) {
    observe(this);
    return Reflect.apply(/** @type {Function} */ (original), this, values);
  }
  Reflect.set(Socket.prototype, name, method);
}

/** @param {string} frame */
const isOfApplication = frame => frame.includes("/") && !/node_modules|node:/.test(frame);

/**
 * Returns the current stack if it has a frame of the application, or else the one that has led here.
 * @returns {string[] | undefined}
 */
function origin() {
  const limit = Error.stackTraceLimit;
  Error.stackTraceLimit = STACK_DEPTH;
  const lines = String(new Error().stack).split("\n").slice(1);
  Error.stackTraceLimit = limit;
  const frames = lines.filter(line => !line.includes(__filename) && !line.includes("async_hooks"));
  return frames.some(isOfApplication) ? frames : origins.get(executionAsyncResource());
}

/** Prints a stack for each socket that waits for a response, when a signal arrives. */
function traceRequests() {
  /** @type {Map<Socket, string[] | undefined>} */
  const waiting = new Map();
  createHook({
    init(_id, type, _trigger, resource) {
      const frames = CONTINUATIONS.has(type) ? origin() : undefined;
      if (frames) origins.set(resource, frames);
    },
  }).enable();
  /** @param {Socket} socket */
  const noteWrite = socket => {
    if (socket.connecting || socket.remotePort) waiting.set(socket, origin());
  };
  before("_write", noteWrite);
  before("_writev", noteWrite);
  before("push", socket => waiting.delete(socket));
  process.on("SIGVTALRM", () => {
    for (const [socket, frames] of waiting) {
      if (socket.destroyed) continue;
      const header = `Socket ${socket.localPort} waits for a response:`;
      writeSync(2, [header, ...(frames ?? []), ""].join("\n"));
    }
  });
}

/**
 * Opens the inspector at the first request. A package manager that starts the application has none.
 * @param {number} port
 */
function listen(port) {
  const inspector = require("node:inspector");
  let hasTried = false;
  before("_write", socket => {
    if (hasTried || !socket.remotePort) return;
    hasTried = true;
    if (!inspector.url()) inspector.open(port, "127.0.0.1");
  });
}

if (require("node:worker_threads").isMainThread) {
  if (process.env.SEEDLOG_NODE_PORT) listen(Number(process.env.SEEDLOG_NODE_PORT));
  else traceRequests();
}
