// Inserts a probe before each statement of a JavaScript or TypeScript file. Line numbers stay.
"use strict";

const { readFileSync } = require("fs");
const Module = require("module");
const { dirname, resolve } = require("path");
const { fileURLToPath, pathToFileURL } = require("url");

/**
 * @typedef {{type: string, start: number, end: number, loc: any, [key: string]: any}} Node
 * @typedef {{kind: "line" | "branch", line: number, path: string}} Probe
 * @typedef {{at: number, line: number, column: number, text: string}} Insertion
 */

/** A probe before these would run when the file is loaded, or could change its meaning. */
const DECLARATIONS = /^(Function|Import|ExportAll)Declaration$|^EmptyStatement$/;
const LOOPS = /^(For|ForIn|ForOf|While|DoWhile)Statement$/;
const SOURCE_MAP = /\/\/[#@] sourceMappingURL=(\S+)\s*$/;
const LIBRARY = /(^|[/\\])node_modules[/\\]/;
/** In a longer line, only the column tells the statements apart. */
const MINIFIED_LINE = /^(?!\/\/).{1000}/m;
const BASE64 = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

/** Node.js has this parser for its own use. */
const acorn = (() => {
  const source = /** @type {any} */ (process).binding("natives")["internal/deps/acorn/acorn/dist/acorn"];
  const exports = /** @type {any} */ ({});
  require("vm").compileFunction(source, ["exports", "module"])(exports, {});
  return exports;
})();

/**
 * @param {string} source
 * @param {boolean} hasTypes
 * @returns {Node}
 */
function parse(source, hasTypes) {
  // Types become spaces, so all positions stay.
  const code = hasTypes ? /** @type {any} */ (Module).stripTypeScriptTypes(source) : source;
  const options = { ecmaVersion: "latest", locations: true, allowReturnOutsideFunction: true };
  try {
    return acorn.parse(code, options);
  } catch {
    return acorn.parse(code, { ...options, sourceType: "module" });
  }
}

/**
 * Returns the source map of a file, with absolute paths.
 * @param {string} source
 * @param {string} file
 */
function readSourceMap(source, file) {
  const url = SOURCE_MAP.exec(source.slice(source.lastIndexOf("sourceMappingURL=") - 4))?.[1];
  if (!url) return undefined;
  try {
    const isInline = url.startsWith("data:");
    const path = isInline ? file : fileURLToPath(new URL(url, pathToFileURL(file)));
    const bytes = isInline ? Buffer.from(url.slice(url.indexOf(",") + 1), "base64") : readFileSync(path);
    const map = JSON.parse(bytes.toString());
    /** @param {string} name */
    const absolute = name => (name.startsWith("file:")
      ? fileURLToPath(name)
      : resolve(dirname(path), map.sourceRoot ?? "", name.replace(/^webpack:\/\/[^/]*\//, "")));
    return { ...map, sourceRoot: "", sources: map.sources.map(absolute) };
  } catch {
    // Images often lack the maps that their files name.
    return undefined;
  }
}

/**
 * Moves the columns of a source map by the insertions, so that stack traces stay right.
 * @param {string} mappings
 * @param {Insertion[]} insertions
 */
function shiftMappings(mappings, insertions) {
  let next = 0;
  const lines = mappings.split(";").map((segments, index) => {
    while (next < insertions.length && insertions[next].line <= index) next += 1;
    let column = 0;
    // A segment begins with its distance from the one before, in groups of five bits.
    return segments.replace(/(?<=^|,)[g-z0-9+/]*[A-Za-f]/g, digits => {
      const signed = [...digits].reduceRight((sum, digit) => sum * 32 + BASE64.indexOf(digit) % 32, 0);
      let distance = signed % 2 === 1 ? -(signed >> 1) : signed >> 1;
      column += distance;
      for (; insertions[next]?.line === index + 1 && insertions[next].column <= column; next += 1) {
        distance += insertions[next].text.length;
      }
      let rest = distance < 0 ? 1 - 2 * distance : 2 * distance;
      let encoded = "";
      for (; rest >= 32; rest >>= 5) encoded += BASE64[32 + rest % 32];
      return encoded + BASE64[rest];
    });
  });
  return lines.join(";");
}

class Instrumenter {
  /**
   * @param {string} file
   * @param {string} name The global function that the probes call.
   * @param {any} map
   */
  constructor(file, name, map) {
    this.file = file;
    this.name = name;
    this.map = map && new Module.SourceMap(map);
    /** @type {Probe[]} */
    this.probes = [];
    /** @type {Insertion[]} */
    this.insertions = [];
  }

  /**
   * Returns the expression that records a node, or "" if that comes from no source of the project.
   * @param {Probe["kind"]} kind
   * @param {Node} node
   */
  probe(kind, node) {
    const { line, column } = node.loc.start;
    const entry = this.map?.findEntry(line - 1, column);
    if (entry && (entry.generatedLine !== line - 1 || LIBRARY.test(entry.originalSource))) return "";
    const place = entry ? { line: entry.originalLine + 1, path: entry.originalSource } : { line, path: this.file };
    // The text of a function may be run in another context, which does not have the global.
    return `typeof ${this.name}=="function"&&${this.name}(${this.probes.push({ kind, ...place }) - 1})`;
  }

  /** @type {(node: Node, text: string) => void} */
  before(node, text) {
    this.insertions.push({ at: node.start, ...node.loc.start, text });
  }

  /** @type {(node: Node, text: string) => void} */
  after(node, text) {
    this.insertions.push({ at: node.end, ...node.loc.end, text });
  }

  /** @param {Node[]} statements */
  visitList(statements) {
    for (const statement of statements) {
      const declared = statement.declaration ?? statement;
      const isSkipped = statement.directive || DECLARATIONS.test(declared.type);
      if (!isSkipped) this.before(statement, `;${this.probe("line", statement)};`);
      this.visit(statement);
    }
  }

  /**
   * Visits the body of a statement or of a function.
   * @param {Node} body
   * @param {Node | undefined} branch The header, if the line of the body may not show that it ran.
   */
  visitBody(body, branch) {
    const entered = branch ? this.probe("branch", branch) : "";
    if (body.type === "BlockStatement") {
      const { line, column } = body.loc.start;
      // A directive has to be the first statement.
      if (entered && !body.body[0]?.directive) {
        this.insertions.push({ at: body.start + 1, line, column: column + 1, text: `${entered};` });
      }
      this.visit(body);
    } else if (/(Statement|Declaration)$/.test(body.type)) {
      this.before(body, `{${entered}`);
      this.visitList([body]);
      this.after(body, "}");
    } else {
      this.before(body, `(${entered || 0},${this.probe("line", body) || 0},`);
      this.visit(body);
      this.after(body, ")");
    }
  }

  /**
   * @param {Node} node
   * @param {Node} [catchCall] The name of the method `catch`, if the node is its argument.
   */
  visit(node, catchCall) {
    for (const [key, child] of Object.entries(node)) {
      if (!child || typeof child !== "object" || key === "loc") continue;
      const isList = Array.isArray(child);
      if (isList && (key === "consequent" || (key === "body" && node.type !== "ClassBody"))) {
        this.visitList(child);
      } else if (isList) {
        const method = node.callee?.property?.name === "catch" ? node.callee.property : undefined;
        for (const item of child) if (item?.type) this.visit(item, method);
      } else if (node.type === "IfStatement" && key !== "test") {
        this.visitBody(child, key === "consequent" ? node : undefined);
      } else if (key === "body" && node.type === "CatchClause") {
        this.visitBody(child, node);
      } else if (key === "body" && (node.params || LOOPS.test(node.type))) {
        this.visitBody(child, catchCall);
      } else if (child.type) {
        this.visit(child);
      }
    }
  }
}

/**
 * Returns the code with its probes. Throws if it cannot be parsed.
 * @param {{source: string, file: string, name: string, hasTypes: boolean}} options
 * @returns {{code: string, probes: Probe[]}}
 */
module.exports = function instrument({ source, file, name, hasTypes }) {
  const map = readSourceMap(source, file);
  const instrumenter = new Instrumenter(file, name, map);
  instrumenter.visit(parse(source, hasTypes));
  // The sort is stable, and so keeps the nesting at one position.
  const insertions = instrumenter.insertions.sort((one, other) => one.at - other.at);
  const parts = insertions.map(({ at, text }, index) => source.slice(insertions[index - 1]?.at, at) + text);
  let code = parts.join("") + source.slice(insertions[insertions.length - 1]?.at);
  // An insertion may have come between an expression and its type.
  if (hasTypes) parse(code, hasTypes);
  if (map && MINIFIED_LINE.test(source)) {
    const shifted = JSON.stringify({ ...map, mappings: shiftMappings(map.mappings, insertions) });
    code += `\n//# sourceMappingURL=data:application/json;base64,${Buffer.from(shifted).toString("base64")}`;
  }
  return { code, probes: instrumenter.probes };
};
