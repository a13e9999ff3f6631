const FACTS = {
  transaction: "Transactions",
  group: "Groups",
  quorum: "Quorum",
  account: "Accounts",
  other: "Other",
};

const markIf = (isNew, ...children) => element(isNew ? "mark" : "span", {}, ...children);

function eventLink(event, text) {
  return element("a", { href: addressOf(event) }, text);
}

/** Lists the sender and the receivers of an event's messages. */
function messageLines(run, event) {
  const { sent, received } = indexOf(run);
  const nameOf = other => run.processes[run.events[other].p]?.name ?? "";
  const [from] = received.get(event) ?? [];
  const lines = from === undefined ? [] : [["sent by ", eventLink(from, nameOf(from)),
    ` at ${seconds(run.events[from].ms)} s`]];
  for (const [, to, what] of sent.get(event) ?? []) {
    const arrival = to !== null && `, arrives at ${seconds(run.events[to].ms)} s`;
    lines.push(to === null
      ? [`sends ${what}, which does not arrive in this run`]
      : [`sends ${what} to `, eventLink(to, nameOf(to)), arrival]);
  }
  return lines.map(line => element("li", { class: "soft" }, ...line));
}

function renderEvent() {
  const run = currentRun();
  const { n, ms, what, notes = [] } = run.events[view.cursor];
  const actor = actorOf(run, run.events[view.cursor]);
  const isBroken = view.cursor === run.end && run.broken !== null;
  byId("event").replaceChildren(
    element("p", { class: "soft" }, `${seconds(ms)} s, event ${n}`),
    element("h3", {}, actor && `${actor}: `, what),
    element("ul", {}, ...notes.map(note => element("li", {}, note)),
      ...messageLines(run, view.cursor)),
    ...(isBroken ? [element("p", { class: "broken" }, run.broken.detail)] : []),
  );
}

/** Returns the offsets at which a row starts: batch boundaries, high watermarks and log ends. */
function borders(replicas) {
  const offsets = new Set();
  for (const { log, gone, hw, end } of replicas) {
    for (const { from, to } of [...log, ...gone]) offsets.add(from).add(to + 1);
    for (const offset of [hw, end]) if (offset !== undefined) offsets.add(offset);
  }
  return [...offsets].sort((a, b) => a - b);
}

const entryAt = (entries, offset) =>
  entries.findLast(({ from, to }) => from <= offset && offset <= to);

/** Returns a replica's entry at an offset, including one that this event truncated. */
function cellAt(replica, offset) {
  const kept = entryAt(replica.log, offset);
  const entry = kept ?? entryAt(replica.gone, offset);
  const fate = entry && (kept ? kept.isNew && "new" : "gone");
  const isHw = replica.hw === offset && offset > 0;
  return { entry, fate, isHw, isEnd: replica.end === offset };
}

/** Whether a cell keeps its row visible even without an epoch change. */
const isMark = ({ fate, isHw, isEnd }) => fate || isHw || isEnd;

function logCell({ entry, fate, isHw, isEnd }, offset) {
  const hw = isHw && "hw";
  if (entry === undefined) return element("td", { class: classNames(hw) }, isEnd ? "end" : "");
  const { from, epoch, what } = entry;
  return element("td", {
    class: classNames(hw, "entry", `epoch-${epoch % 6}`, fate),
    title: `${what}, epoch ${epoch}${fate === "gone" ? ", truncated" : ""}`,
  }, ...(from === offset ? [element("i", {}, String(epoch)), " ", what] : []));
}

/** Returns the rows of a log table: an offset range and a cell for each replica. */
function logRows(replicas) {
  const offsets = borders(replicas);
  const epochs = cells => cells.map(({ entry }) => entry?.epoch).join();
  const made = offsets.map((offset, at) => ({
    offset,
    last: (offsets[at + 1] ?? offset + 1) - 1,
    cells: replicas.map(replica => cellAt(replica, offset)),
  }));
  return made.map((row, at) => {
    const turns = at === 0 || epochs(row.cells) !== epochs(made[at - 1].cells);
    return { ...row, isTurn: turns || row.cells.some(isMark) };
  });
}

/** Collapses similar rows, and keeps one row on each side of every change. */
function shorten(logged) {
  const isKept = at => [at - 1, at, at + 1].some(near => logged[near]?.isTurn);
  const short = [];
  for (const [at, row] of logged.entries()) {
    const previous = short.at(-1);
    if (isKept(at)) short.push(row);
    else if (previous?.left) Object.assign(previous, { last: row.last, left: previous.left + 1 });
    else short.push({ ...row, left: 1 });
  }
  return short;
}

function offsetsOf({ offset, last }) {
  return element("th", { scope: "row" }, last > offset ? `${offset}–${last}` : String(offset));
}

function logRow(row) {
  if (!row.left) {
    return element("tr", {}, offsetsOf(row), ...row.cells.map(cell => logCell(cell, row.offset)));
  }
  const cells = row.cells.map(({ entry }) =>
    element("td", { class: entry && `entry epoch-${entry.epoch % 6}` }, entry ? "⋮" : ""));
  return element("tr", { class: "left" }, offsetsOf(row), ...cells);
}

function factRow(replicas, name, key) {
  if (replicas.every(replica => (replica[key] ?? "") === "")) return null;
  return element("tr", {}, element("th", { scope: "row" }, name),
    ...replicas.map(replica =>
      element("td", {}, markIf(replica.changed.has(key), String(replica[key] ?? "")))));
}

function leadersOf(replicas) {
  const { processes } = currentRun();
  const leaders = replicas.filter(({ role }) => role === "leader");
  return leaders.map(({ p, epoch }) => `${processes[p].name} leads in epoch ${epoch}`).join(", ");
}

function partitionTable(partition, replicas) {
  const { processes } = currentRun();
  const names = replicas.map(({ p }) => element("th", { scope: "col" }, processes[p].name));
  const isWhole = view.whole.has(partition);
  const logged = logRows(replicas);
  const short = shorten(logged);
  const toggle = element("button", { type: "button", "data-partition": partition },
    isWhole ? "collapse" : "full log");
  return element("table", {},
    element("caption", {}, element("b", {}, partition), " ", leadersOf(replicas) || "no leader",
      short.length < logged.length ? toggle : null),
    element("thead", {}, element("tr", {}, element("td"), ...names)),
    element("tbody", {}, ...[
      factRow(replicas, "role", "role"),
      factRow(replicas, "epoch", "epoch"),
      factRow(replicas, "ISR", "isr"),
      factRow(replicas, "high watermark", "hw"),
      factRow(replicas, "log end", "end"),
    ].filter(Boolean), ...(isWhole ? logged : short).map(logRow)));
}

function renderReplicas() {
  const partitions = Map.groupBy(currentRun().replicas, ({ partition }) => partition);
  const tables = [...partitions].map(([partition, replicas]) =>
    partitionTable(partition, replicas.map(replica => replay(replica, view.cursor))));
  byId("replicas").replaceChildren(...tables);
}

function factGroup([kind, facts]) {
  const lines = facts.map(fact => [fact.name, factAt(fact, view.cursor)]).filter(([, now]) => now);
  if (lines.length === 0) return [];
  return [element("h3", {}, FACTS[kind]), element("dl", {}, ...lines.flatMap(([name, now]) =>
    [element("dt", {}, name), element("dd", {}, markIf(now.isNew, now.is))]))];
}

function renderState() {
  renderEvent();
  renderReplicas();
  const kinds = Map.groupBy(currentRun().facts, ({ kind }) => kind);
  byId("facts").replaceChildren(...[...kinds].flatMap(factGroup));
}

/** Scrolls the state that the event changed into view. */
function showChange() {
  const pane = byId("after");
  const changed = pane.querySelector("mark, .new, .gone")?.closest("table, dl");
  if (!changed) return;
  const [box, inside] = [changed.getBoundingClientRect(), pane.getBoundingClientRect()];
  if (box.top < inside.top || box.bottom > inside.bottom) pane.scrollTop += box.top - inside.top;
}

function toggleWhole(event) {
  const partition = event.target.closest("[data-partition]")?.dataset.partition;
  if (partition === undefined) return;
  if (!view.whole.delete(partition)) view.whole.add(partition);
  renderReplicas();
}
