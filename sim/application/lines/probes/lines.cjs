// Records the first run of each line of a Node.js application. `log.rs` describes the format.
// A syntax error here would end the application, so this file has only syntax of Node.js 10.
"use strict";

const fs = require("fs");
const Module = require("module");
const { join, relative } = require("path");
const { fileURLToPath } = require("url");

/** @typedef {{kind: string, line: number, path: string}} Probe */

const NAME_PREFIX = "$seedlog";
/** Package managers keep their code in hidden directories. `..` leads out of the project. */
const FOREIGN = /(^|\/)(node_modules\/|\.)/;

const { now } = Date;
const { writeSync } = fs;
const { SEEDLOG_LINES: directory, SEEDLOG_PROJECT: project, SEEDLOG_PROBE_CACHE: cache } = process.env;
const roots = [process.cwd(), project || process.cwd()];
let log = -1;

/** @param {string} entry */
function write(entry) {
  try {
    writeSync(log, `${entry}\n`);
  } catch {
    // The application must not see an error of the test.
  }
}

/** @param {string} text */
function hash(text) {
  let value = 0;
  for (let at = 0; at < text.length; at += 1) value = Math.imul(value, 31) + text.charCodeAt(at);
  return (value >>> 0).toString(36);
}

/**
 * Returns the instrumented code of a file. Parsing is slow, so later starts read it from the cache.
 * @param {{source: string, file: string, name: string, hasTypes: boolean}} options
 * @returns {{code: string, probes: Probe[]}}
 */
function instrumentOnce(options) {
  const path = cache && join(cache, options.name);
  if (path && fs.existsSync(path)) {
    const cached = JSON.parse(fs.readFileSync(path, "utf8"));
    if (cached.file === options.file && cached.source === options.source) return cached;
  }
  // Node.js warns about the use of its parsers, which would go to the log of the application.
  const { emitWarning } = process;
  let result;
  try {
    process.emitWarning = () => {};
    result = require("./instrument.cjs")(options);
  } finally {
    process.emitWarning = emitWarning;
  }
  if (cache && path) {
    fs.mkdirSync(cache, { recursive: true });
    // Another instance must not read a part of the file.
    fs.writeFileSync(`${path}.${process.pid}`, JSON.stringify(Object.assign(options, result)));
    fs.renameSync(`${path}.${process.pid}`, path);
  }
  return result;
}

/**
 * Writes which lines have probes, and defines the function that those call.
 * @param {string} name
 * @param {Probe[]} probes
 */
function register(name, probes) {
  /** @type {Map<string, Set<number>>} */
  const groups = new Map();
  for (const { kind, line, path } of probes) {
    const entry = `${kind === "line" ? "lines" : "branches"}\t\0\t${path}`;
    groups.set(entry, (groups.get(entry) || new Set()).add(line));
  }
  for (const [entry, lines] of groups) write(entry.replace("\0", [...lines].join()));
  const hasRun = new Uint8Array(probes.length);
  /** @param {number} index */
  const value = index => {
    if (hasRun[index]) return;
    hasRun[index] = 1;
    write(`${probes[index].kind}\t${probes[index].line}\t${now()}\t${probes[index].path}`);
  };
  Object.defineProperty(global, name, { value, configurable: true });
}

/**
 * Returns the code that runs in place of a file's source.
 * @param {string} source
 * @param {string} file
 * @param {unknown} format
 */
function withProbes(source, file, format) {
  const isOwn = !file.includes("/node_modules/") && !file.startsWith(__dirname)
    && roots.some(root => !FOREIGN.test(relative(root, file)));
  if (!isOwn || source.includes(NAME_PREFIX)) return source;
  try {
    const name = NAME_PREFIX + hash(file) + hash(source);
    const { code, probes } = instrumentOnce({ source, file, name, hasTypes: /typescript/.test(`${format}`) });
    register(name, probes);
    return code;
  } catch {
    write(`unreadable\t${file}`);
    return source;
  }
}

function start() {
  const thread = Module.builtinModules.includes("worker_threads") ? require("worker_threads").threadId : 0;
  log = fs.openSync(`${directory}/node-${process.pid}-${thread}-${now()}`, "a");
  const loader = /** @type {any} */ (Module);
  let hooks = loader.registerHooks && loader.registerHooks({
    /** @type {(url: string, context: unknown, next: Function) => unknown} */
    load(url, context, next) {
      const result = next(url, context);
      if (!url.startsWith("file:") || !/^module/.test(result.format) || !result.source) return result;
      const source = typeof result.source === "string" ? result.source : Buffer.from(result.source).toString();
      return Object.assign({}, result, { source: withProbes(source, fileURLToPath(url), result.format) });
    },
  });
  const compile = loader.prototype._compile;
  /** @type {(this: Module, source: string, file: string, ...rest: unknown[]) => unknown} */
  loader.prototype._compile = function (source, file, ...rest) {
    // The hooks slow down every `require`, and a CommonJS program rarely imports its own modules.
    if (hooks && this.id === "." && !file.includes("/node_modules/") && !/\b(import|export)\b[ ({]/.test(source)) {
      hooks = hooks.deregister();
    }
    return compile.call(this, withProbes(source, file, rest[0]), file, ...rest);
  };
}

try {
  if (directory) start();
} catch {
  // The report says that no lines were recorded.
}
