// Renders the page of `sim test --html`.
/* global document */

/**
 * @typedef {{label: string, text: string}} Row
 * @typedef {{name: string, kind: "input" | "instance" | "output"}} Lane
 * @typedef {{at_ms: number, instance: string, text: string}} LogLine
 * @typedef {keyof typeof RESULTS} Result
 *
 * @typedef {object} Step An event in the diagram. With `to`, it is an arrow.
 * @property {number} at_ms
 * @property {string} lane
 * @property {string | null} to
 * @property {"fetch" | "send" | "response" | "commit" | "write" | "fault" | "lifecycle"} kind
 * @property {string} label The word at its arrow.
 * @property {boolean} is_problem
 * @property {string} text
 * @property {number | null} place An index of the places of its trial.
 *
 * @typedef {object} Place A line of the project, or a library.
 * @property {string | null} file
 * @property {number | null} line
 * @property {string} text
 * @property {{first_line: number, lines: string[]} | null} source
 * @property {string[]} stack
 *
 * @typedef {object} Race
 * @property {string[]} handlers
 * @property {{handler: number, text: string, place: number | null}[]} requests
 *
 * @typedef {object} Trial
 * @property {string} title
 * @property {Row[]} rows
 * @property {string | null} record The record that the diagram follows.
 * @property {Place[]} places
 * @property {Race | null} race
 * @property {Lane[]} lanes
 * @property {Step[]} events
 * @property {LogLine[]} log
 *
 * @typedef {object} Fault
 * @property {string} class
 * @property {string} process
 * @property {string | null} request
 * @property {string | null} topic
 * @property {string} action
 * @property {string} description
 * @property {Result} result
 * @property {string} detail
 *
 * @typedef {object} Listing The part of a file that handles inputs.
 * @property {string} path
 * @property {{number: number, text: string, has_run: boolean | null}[]} lines
 *
 * @typedef {object} TestReport
 * @property {string} name
 * @property {"held" | "violated" | "undecided"} verdict
 * @property {string} summary
 * @property {Row[]} rows
 * @property {Row[]} reached
 * @property {Listing[]} listings
 * @property {Trial[]} trials
 * @property {string[][]} classes A header, and the name, result and counts of each class.
 * @property {Fault[]} grid
 * @property {string | null} cluster The page with the cluster's events.
 */

/** The results of a fault. The first one that occurs in a cell determines the cell's color. */
const RESULTS = {
  violated: { sign: "✕", meaning: "the application failed the test" },
  missed: { sign: "?", meaning: "did not take effect, so it was not tested" },
  allowed: { sign: "≈", meaning: "had an effect that the test permits" },
  skipped: { sign: "–", meaning: "failed for a cause that --skip names" },
  passed: { sign: "✓", meaning: "handled correctly" },
  untried: { sign: "○", meaning: "the search ended first" },
};

/** What Kafka's requests do, for readers who know only a client's API. */
const REQUESTS = new Map([
  ["Produce", "send records"],
  ["Fetch", "read records"],
  ["ShareFetch", "read records"],
  ["ShareAcknowledge", "acknowledge records"],
  ["OffsetCommit", "commit offsets"],
  ["OffsetFetch", "read committed offsets"],
  ["ListOffsets", "look up offsets"],
  ["Metadata", "find leaders"],
  ["FindCoordinator", "find the coordinator"],
  ["JoinGroup", "join the group"],
  ["SyncGroup", "get partitions"],
  ["Heartbeat", "stay in the group"],
  ["ConsumerGroupHeartbeat", "stay in the group"],
  ["LeaveGroup", "leave the group"],
  ["InitProducerId", "start a producer"],
  ["AddPartitionsToTxn", "extend a transaction"],
  ["AddOffsetsToTxn", "extend a transaction"],
  ["TxnOffsetCommit", "commit offsets"],
  ["EndTxn", "commit or abort"],
  ["COMMIT", "commit in a database"],
  ["SQL", "run a statement"],
  ["HTTP", "call an API"],
  ["TCP", "call another server"],
]);

/** The number of log lines that stay visible beside one event, if they are important. */
const IMPORTANT_LINES = 3;
/** The number of lines that stay visible at the end of a log without events. */
const LAST_LINES = 20;
/** The least time between two events that gets a row of its own. */
const GAP_MS = 30_000;

// eslint-disable-next-line no-control-regex -- Terminal colors start with the escape character.
const COLORS = /\x1b\[[\d;]*m/g;
const SEVERE = /\b(warn|warning|error|fatal|panic|failed|traceback)\b|exception\b/i;

/** @param {string} id */
const byId = id => /** @type {HTMLElement} */ (document.getElementById(id));

/** @param {number} ms */
const seconds = ms => (ms / 1000).toFixed(3);

/** @type {(number: number, noun: string) => string} */
const count = (number, noun) => `${number.toLocaleString("en")} ${noun}${number === 1 ? "" : "s"}`;

/**
 * Creates an element. String children are inserted as text, never as HTML.
 * @param {string} name
 * @param {Record<string, string>} attributes
 * @param {(Node | string | null)[]} children
 */
function element(name, attributes = {}, ...children) {
  const made = document.createElement(name);
  for (const [key, value] of Object.entries(attributes)) made.setAttribute(key, value);
  for (const child of children) if (child !== null) made.append(child);
  return made;
}

/**
 * Groups items by a key, in the order in which the keys first occur.
 * @template T
 * @param {T[]} items
 * @param {(item: T) => string} keyOf
 */
function groupBy(items, keyOf) {
  /** @type {Map<string, T[]>} */
  const groups = new Map();
  for (const item of items) {
    const group = groups.get(keyOf(item)) ?? [];
    group.push(item);
    groups.set(keyOf(item), group);
  }
  return groups;
}

/**
 * Lists labeled rows. A row without a label continues the previous one.
 * @param {Row[]} rows
 * @param {Place[]} places They follow the cause.
 */
function rowList(rows, places = []) {
  return element("dl", {}, ...rows.flatMap(({ label, text }) => [
    element("dt", {}, label),
    element("dd", ["cause", "fix"].includes(label) ? { class: "main" } : {},
      ["rerun", "replay", "debug"].includes(label) ? element("code", {}, text) : text),
    ...(label === "cause" ? places.flatMap(placeRow) : []),
  ]));
}

// The application's code

/**
 * Shows the lines around a place, and the stack in which it was found.
 * @param {Place} place
 */
function placeRow({ line, text, source, stack }) {
  const lines = source?.lines.map((code, at) => {
    const number = source.first_line + at;
    return element("div", number === line ? { class: "here" } : {},
      element("span", { class: "number" }, String(number)), element("code", {}, code));
  });
  return [element("dt", {}, "place"), element("dd", {}, text,
    lines ? element("div", { class: "source" }, ...lines) : null,
    stack.length === 0 ? null : element("details", {},
      element("summary", {}, "Stack"), element("pre", {}, stack.join("\n"))))];
}

/**
 * Shows the one line of source that sends a request.
 * @param {number | null} index
 * @param {Place[]} places
 */
function sourceLine(index, places) {
  const { file, line, source } = (index === null ? null : places[index]) ?? {};
  if (!file || !line) return null;
  const code = source?.lines[line - source.first_line]?.trim() ?? "";
  return element("span", { class: "origin" },
    element("span", { title: file }, `${file.split("/").at(-1)}:${line}`), " ",
    element("code", {}, code));
}

/**
 * Shows the requests of two handlers in a column each, in the order in which they took effect.
 * @param {Trial} trial
 */
function raceTable({ race, places }) {
  if (race === null) return [];
  const rows = race.requests.map(({ handler, text, place }, at) => element("tr", {},
    element("th", { scope: "row" }, String(at + 1)),
    ...race.handlers.map((_, column) => (column === handler
      ? element("td", { class: "request" }, element("b", {}, text), sourceLine(place, places))
      : element("td")))));
  const names = race.handlers.map(name => element("th", { scope: "col" }, name));
  return [
    element("h3", {}, "The race"),
    element("table", { class: "race" },
      element("tr", {}, element("th", { scope: "col" }, "step"), ...names), ...rows),
  ];
}

/**
 * Shows the lines of a file, and marks those that have run and those that have not.
 * @param {Listing} listing
 */
function listingOf({ path, lines }) {
  const total = lines.filter(line => line.has_run !== null).length;
  const ran = lines.filter(line => line.has_run).length;
  const rows = lines.map(({ number, text, has_run }, at) => {
    const result = has_run === null ? "" : has_run ? "ran" : "not-run";
    const follows = at === 0 || lines[at - 1].number === number - 1;
    return element("div", { class: `${result} ${follows ? "" : "after-gap"}` },
      element("span", { class: "number" }, String(number)),
      element("span", { class: "mark" }, result.replace("-", " ")), element("code", {}, text));
  });
  return element("details", {},
    element("summary", {}, element("bdi", {}, path), " ",
      element("span", { class: "soft" }, `${ran} of ${count(total, "line")} ran`)),
    element("div", { class: "source" }, ...rows));
}

// The application's log

/**
 * Returns the text by which log lines refer to a record: "731900081" for "input 731900081".
 * @param {Trial} trial
 */
const tokenOf = trial => trial.record?.match(/\d{4,}/)?.[0] ?? null;

/**
 * Ranks a line: 2 if it names the record, 1 if it reports an error, and otherwise 0.
 * @param {LogLine} line
 * @param {string | null} token
 */
function importance({ text }, token) {
  if (token !== null && text.includes(token)) return 2;
  return SEVERE.test(text.replace(COLORS, "")) ? 1 : 0;
}

/**
 * @param {LogLine} line
 * @param {string | null} token
 */
function logLine(line, token) {
  const plain = line.text.replace(COLORS, "");
  const parts = token === null ? [plain] : plain.split(token);
  const text = parts.flatMap((part, at) => (at === 0 ? part : [element("mark", {}, token), part]));
  return element("div", { class: importance(line, token) > 0 ? "line notable" : "line" },
    element("time", {}, seconds(line.at_ms)), " ", element("b", {}, line.instance), " ",
    element("span", {}, ...text));
}

/**
 * Creates a button that shows and hides lines. They are rendered when they are first shown.
 * @param {LogLine[]} lines
 * @param {string | null} token
 */
function fold(lines, token) {
  const button = element("button", { type: "button", "aria-expanded": "false" },
    count(lines.length, "line"));
  const content = element("div", { hidden: "" });
  button.addEventListener("click", () => {
    if (!content.hasChildNodes()) for (const line of lines) content.append(logLine(line, token));
    content.hidden = !content.hidden;
    button.setAttribute("aria-expanded", String(!content.hidden));
  });
  return element("div", {}, button, content);
}

/**
 * Shows the most important lines of a stretch of the log, and folds the others.
 * @param {LogLine[]} lines
 * @param {string | null} token
 * @param {(at: number) => boolean} isKept Selects further lines to show, by their index.
 */
function logCell(lines, token, isKept) {
  const important = lines
    .map((line, at) => ({ at, rank: importance(line, token) }))
    .filter(({ rank }) => rank > 0)
    .sort((a, b) => b.rank - a.rank)
    .slice(0, IMPORTANT_LINES)
    .map(({ at }) => at);
  const visible = [...lines.keys()].filter(at => isKept(at) || important.includes(at));
  const cell = element("div", { class: "log" });
  let next = 0;
  for (const at of [...visible, lines.length]) {
    if (at - next > 1) cell.append(fold(lines.slice(next, at), token));
    else if (at > next) cell.append(logLine(lines[next], token));
    if (at < lines.length) cell.append(logLine(lines[at], token));
    next = at + 1;
  }
  return cell;
}

/**
 * Splits the log into the lines before the first event, and the lines from each event to the next.
 * @param {Trial} trial
 */
function splitLog({ events, log }) {
  /** @type {LogLine[][]} */
  const stretches = [[], ...events.map(() => [])];
  let passed = 0;
  for (const line of [...log].sort((a, b) => a.at_ms - b.at_ms)) {
    while (passed < events.length && events[passed].at_ms <= line.at_ms) passed += 1;
    stretches[passed].push(line);
  }
  return stretches;
}

// The sequence diagram

/**
 * Draws an event as a sign on its lane, with an arrow if it has a destination.
 * @param {Step} event
 * @param {Lane[]} lanes
 */
function drawing({ lane, to, kind, label }, lanes) {
  const from = lanes.findIndex(({ name }) => name === lane);
  const target = lanes.findIndex(({ name }) => name === to);
  if (from < 0) return [];
  const sign = element("div", { class: `sign ${kind}`, style: `--from: ${from}` });
  if (target < 0 || target === from) return [sign];
  const arrow = element("div", {
    class: `arrow ${kind} ${target > from ? "right" : "left"}`,
    style: `--from: ${Math.min(from, target)}; --span: ${Math.abs(target - from)}`,
  }, element("span", {}, label));
  return [arrow, sign];
}

/**
 * @param {Lane[]} lanes
 * @param {Step | null} event
 */
function laneCell(lanes, event) {
  const path = event && [event.lane, event.to].filter(name => name !== null).join(" to ");
  return element("div",
    { class: "lanes", ...(path ? { role: "img", "aria-label": path } : {}) },
    ...lanes.map(({ kind }) => element("i", { class: kind })),
    ...(event ? drawing(event, lanes) : []));
}

/**
 * @param {Step} event
 * @param {Trial} trial
 * @param {HTMLElement | null} log
 */
function eventRow(event, { lanes, places }, log) {
  const tag = event.kind === "fault" ? "fault" : event.is_problem ? "problem" : null;
  return element("li", { class: `step ${tag ?? ""}` },
    element("time", {}, seconds(event.at_ms)),
    laneCell(lanes, event),
    element("p", { class: "sentence" },
      tag && element("span", { class: "tag" }, tag), element("span", {}, event.text),
      sourceLine(event.place, places)),
    log);
}

/**
 * Shows a long time without events, because the rows are not to scale.
 * @param {number} ms
 * @param {Lane[]} lanes
 */
function gapRow(ms, lanes) {
  if (ms < GAP_MS) return null;
  const time = ms < 180_000 ? `${Math.floor(ms / 1000)} s` : `${Math.floor(ms / 60_000)} minutes`;
  return element("li", { class: "step outside" },
    element("time"), laneCell(lanes, null), element("p", { class: "sentence" }, `${time} later`));
}

/** @param {Trial} trial */
function namesRow({ lanes, log }) {
  const names = lanes.map(({ name, kind }) =>
    element("div", { title: name }, element("small", {}, kind), element("b", {}, name)));
  return element("li", { class: "step names" },
    element("span", {}, "time (s)"),
    element("div", { class: "lanes" }, ...names),
    element("span", {}, "event"),
    log.length === 0 ? null : element("span", { class: "log-name" },
      "application log, from each event to the next"));
}

/** @param {Trial} trial */
function diagram(trial) {
  const { record, lanes, events, log } = trial;
  const token = tokenOf(trial);
  const [before, ...stretches] = splitLog(trial);
  if (events.length === 0) {
    if (log.length === 0) return [];
    const tail = logCell(before, token, at => at >= before.length - LAST_LINES);
    return [element("h3", {}, "Application log"), tail];
  }
  const earlier = before.length === 0 ? null : element("li", { class: "step outside" },
    element("time"), laneCell(lanes, null),
    element("p", { class: "sentence" }, "Before the first event"),
    logCell(before, token, () => false));
  const rows = events.flatMap((event, at) => [
    at === 0 ? null : gapRow(event.at_ms - events[at - 1].at_ms, lanes),
    eventRow(event, trial,
      log.length === 0 ? null : logCell(stretches[at], token, line => line === 0)),
  ]);
  return [
    element("h3", {}, "What happened", ...(record ? [" to ", element("bdi", {}, record)] : [])),
    element("ol", {
      class: log.length === 0 ? "diagram" : "diagram logged",
      style: `--lanes: ${Math.max(lanes.length, 1)}`,
    }, namesRow(trial), earlier, ...rows),
  ];
}

/** @param {Trial[]} trials */
function renderTrials(trials) {
  const isList = trials.length > 1;
  byId("findings").hidden = !isList;
  trials.forEach((trial, at) => {
    const id = `finding-${at + 1}`;
    const prefix = isList ? `Finding ${at + 1}: ` : null;
    const link = element("a", { href: `#${id}` }, trial.title);
    byId("findings").append(element("li", {}, prefix, link));
    byId("trials").append(element("section", { id, class: "trial" },
      element("h2", {}, prefix, element("bdi", {}, trial.title)),
      rowList(trial.rows, trial.places), ...raceTable(trial), ...diagram(trial)));
  });
}

// The table of classes

/** @param {string[][]} classes */
function renderClasses([header, ...rows]) {
  byId("classes").append(
    element("tr", {}, ...header.map(name => element("th", { scope: "col" }, name))));
  for (const [name, result, ...counts] of rows) {
    const style = ["held", "violated"].includes(result) ? `result ${result}` : "soft";
    byId("classes").append(element("tr", {},
      element("th", { scope: "row" }, name),
      element("td", {}, element("span", { class: style }, result)),
      ...header.slice(2).map((_, column) => element("td", {}, counts[column] ?? ""))));
  }
}

// The grid of requests and faults

/** The row of the faults that wait for no request. */
const NO_REQUEST = "no request";

/**
 * Counts each result that occurs, in the order of `RESULTS`.
 * @param {Fault[]} faults
 */
function tally(faults) {
  return /** @type {Result[]} */ (Object.keys(RESULTS))
    .map(result => ({ result, total: faults.filter(fault => fault.result === result).length }))
    .filter(({ total }) => total > 0);
}

/** @type {(result: Result, text: string) => HTMLElement} */
const badge = (result, text) =>
  element("span", { class: `result ${result}` }, `${RESULTS[result].sign}${text}`);

/** @param {Fault} fault */
const requestOf = ({ request, topic }) => [request ?? NO_REQUEST, topic ?? ""].join(" ").trim();

/**
 * Selects a cell, and lists its faults below the grid.
 * @param {HTMLElement} button
 * @param {Fault[]} faults
 */
function select(button, faults) {
  byId("grid").querySelector("[aria-selected]")?.removeAttribute("aria-selected");
  byId("grid").querySelector("[tabindex='0']")?.setAttribute("tabindex", "-1");
  button.parentElement?.setAttribute("aria-selected", "true");
  button.tabIndex = 0;
  const [first] = faults;
  const items = faults.map(({ result, description, detail }) => element("li", {},
    badge(result, ` ${result}`), element("span", {}, description),
    detail === "" ? null : element("span", { class: "soft" }, detail)));
  byId("entries").replaceChildren(
    element("h3", {}, `${first.action} at ${requestOf(first)} (${first.process})`),
    element("ul", {}, ...items));
}

/** @param {Fault[] | undefined} faults */
function gridCell(faults) {
  if (faults === undefined) return element("td");
  const results = tally(faults);
  const label = results.map(({ result, total }) => `${total} ${result}`).join(", ");
  const button = element("button", { type: "button", tabindex: "-1", "aria-label": label },
    ...results.map(({ result, total }) => badge(result, total > 1 ? String(total) : "")));
  // Safari does not focus a button when it is clicked.
  button.addEventListener("click", () => select(button, faults));
  button.addEventListener("focus", () => select(button, faults));
  return element("td", { class: results[0].result, title: label }, button);
}

/**
 * @param {Fault[]} faults The faults at one request.
 * @param {string[]} actions
 */
function gridRow(faults, actions) {
  const { topic } = faults[0];
  const request = faults[0].request ?? NO_REQUEST;
  const cells = groupBy(faults, ({ action }) => action);
  const meaning = REQUESTS.get(request);
  return element("tr", {},
    element("th", { scope: "row" }, request, " ", topic && element("b", {}, topic), " ",
      meaning ? element("small", { class: "soft" }, meaning) : null),
    ...actions.map(action => gridCell(cells.get(action))));
}

/** The steps in rows and columns for each arrow key. */
const ARROWS = new Map([
  ["ArrowLeft", [0, -1]], ["ArrowRight", [0, 1]], ["ArrowUp", [-1, 0]], ["ArrowDown", [1, 0]],
]);

/**
 * Moves the focus to the next cell with faults. Up and down select the nearest such cell of the
 * next row, so that every cell of a sparse grid can be reached.
 * @param {KeyboardEvent} event
 */
function onGridKey(event) {
  const arrow = ARROWS.get(event.key);
  if (arrow === undefined || event.ctrlKey || event.metaKey || event.altKey) return;
  event.preventDefault();
  const current = /** @type {HTMLButtonElement} */ (event.target);
  const rows = [...byId("grid").querySelectorAll("tr")]
    .map(row => [...row.querySelectorAll("button")])
    .filter(buttons => buttons.length > 0);
  const at = rows.findIndex(buttons => buttons.includes(current));
  if (at < 0) return;
  /** @param {HTMLElement} button */
  const column = button => button.closest("td")?.cellIndex ?? 0;
  /** @param {HTMLElement} button */
  const distance = button => Math.abs(column(button) - column(current));
  const [down, right] = arrow;
  const next = down === 0
    ? rows[at][rows[at].indexOf(current) + right]
    : rows[at + down]?.sort((a, b) => distance(a) - distance(b))[0];
  next?.focus({ preventScroll: true });
  next?.scrollIntoView({ block: "nearest", inline: "nearest" });
}

/**
 * @param {Fault[]} faults
 * @param {string[]} order The names of the classes.
 */
function renderGrid(faults, order) {
  byId("totals").append(...tally(faults).map(({ result, total }) =>
    element("li", {}, badge(result, ` ${total} ${result}`), `: ${RESULTS[result].meaning}`)));
  const sorted = [...faults].sort((a, b) => order.indexOf(a.class) - order.indexOf(b.class));
  const grid = byId("grid");
  for (const [title, own] of groupBy(sorted, fault => `${fault.class}: ${fault.process}`)) {
    const actions = [...new Set(own.map(({ action }) => action))].sort();
    const requests = groupBy(own, ({ request, topic }) => JSON.stringify([request, topic]));
    const heading = element("tr", { class: "heading" },
      element("th", { scope: "rowgroup" }, title),
      ...actions.map(action => element("th", { scope: "col" }, action)));
    grid.append(element("tbody", {}, heading,
      ...[...requests.values()].map(row => gridRow(row, actions))));
  }
  grid.querySelector("button")?.setAttribute("tabindex", "0");
  grid.addEventListener("keydown", onGridKey);
}

// The cluster's events

/**
 * Loads the cluster's page into a frame when its section is first opened.
 * @param {string} page
 */
function offerCluster(page) {
  const section = /** @type {HTMLDetailsElement} */ (byId("cluster"));
  const load = () => {
    if (!section.open || section.querySelector("iframe")) return;
    // A frame inherits this page's base URL, so its links to events would load this page.
    const srcdoc = page.replace("<head>", '<head><base href="about:srcdoc">');
    const frame = /** @type {HTMLIFrameElement} */ (
      element("iframe", { title: "Cluster events", srcdoc }));
    frame.addEventListener("load", () => {
      // Another site would replace the cluster's page in the frame.
      const links = frame.contentDocument?.querySelectorAll("a[href^=http]") ?? [];
      for (const link of links) link.setAttribute("target", "_blank");
    });
    section.append(frame);
    section.scrollIntoView();
  };
  section.addEventListener("toggle", load);
  byId("cluster-link").addEventListener("click", () => {
    section.open = true;
  });
  section.open = document.location.hash === "#cluster";
}

/** @param {string} id */
function removeSection(id) {
  byId(id).remove();
  document.querySelector(`nav [href="#${id}"]`)?.remove();
}

/** @param {TestReport} report */
function render(report) {
  const { name, verdict, summary, rows, reached, listings, trials, classes, grid, cluster } = report;
  document.title = `${name}: ${verdict}`;
  byId("name").textContent = name;
  byId("verdict").textContent = verdict;
  byId("verdict").className = verdict;
  byId("summary").textContent = summary;
  renderTrials(trials);
  // The heading of the only trial would repeat the summary.
  byId("summary").hidden = trials.length === 1 && trials[0].title === summary;
  // A test that holds opens with its grid, even if it shows a trial that hung.
  if (verdict === "held") byId("coverage").after(byId("trials"));
  byId("code").append(rowList(reached), ...listings.map(listingOf));
  if (reached.length + listings.length === 0) removeSection("code");
  if (classes.length > 0) {
    renderClasses(classes);
    renderGrid(grid, classes.map(([first]) => first));
  } else {
    removeSection("faults");
  }
  if (rows.length > 0) byId("coverage").append(rowList(rows));
  else removeSection("coverage");
  if (cluster !== null) offerCluster(cluster);
  else removeSection("cluster");
}

render(JSON.parse(byId("data").textContent ?? ""));
