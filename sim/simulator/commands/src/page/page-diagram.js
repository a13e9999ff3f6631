const ROW = 22;
/** Extra rows drawn above and below the viewport, so that not every scroll redraws. */
const SPARE = 15;

const diagram = byId("diagram");
const sheet = diagram.querySelector(".sheet");
const drawn = { from: 0, to: 0, lane: 0 };
let rows = { first: [], of: [] };

/** Lanes get narrower as their number grows, to leave space for the text. */
const laneWidth = lanes => Math.min(50, Math.max(26, (diagram.clientWidth * 0.42) / lanes));
const laneAt = process => (process + 0.5) * drawn.lane;
const rowAt = row => (row - drawn.from + 0.5) * ROW;

/** Groups adjacent processes with the same role, as `[role, first column, number of columns]`. */
function roleGroups(processes) {
  const groups = [];
  for (const [column, { role }] of processes.entries()) {
    if (groups.at(-1)?.[0] === role) groups.at(-1)[2] += 1;
    else groups.push([role, column, 1]);
  }
  return groups;
}

function renderNames() {
  const { processes } = currentRun();
  drawn.lane = laneWidth(processes.length);
  diagram.style.setProperty("--lanes", processes.length);
  diagram.style.setProperty("--lane", `${drawn.lane}px`);
  const roles = roleGroups(processes).map(([role, column, width]) => {
    const place = `grid-column: ${column + 2} / span ${width}`;
    return element("span", { class: "role", style: place, title: role },
      width > 1 ? `${role}s` : role);
  });
  const names = processes.map(({ name, role }, column) =>
    element("b", { style: `grid-column: ${column + 2}`, title: `${name}, ${role}` }, name));
  diagram.querySelector(".names").replaceChildren(
    element("span", { class: "unit" }, "seconds"), ...roles, ...names);
}

function foldRow(row, attributes) {
  const [first, last] = [rows.first[row], lastIn(rows, row)];
  return element("div", { ...attributes, class: "row fold" },
    element("span", { class: "what" }, `… ${count(last - first + 1, "more event")}`));
}

function eventRow(event, attributes) {
  const run = currentRun();
  const { ms, kind, what, notes = [], past } = run.events[event];
  const [first, ...rest] = kind === "process" && notes.length > 0 ? notes : [...notes, what];
  const isBroken = event === run.end && run.broken !== null;
  return element("div", {
    ...attributes,
    class: classNames("row", kind, !past && "aside", isBroken && "broken"),
    "aria-selected": event === view.cursor,
  },
  element("time", {}, seconds(ms)),
  element("span", { class: "what" },
    isBroken ? element("em", {}, `${run.broken.id} violated`) : null,
    element("b", {}, actorOf(run, run.events[event])), " ", element("bdi", {}, first),
    " ", element("span", { class: "notes" }, rest.map(text => `· ${text}`).join(" "))));
}

function drawRow(row) {
  const event = rows.first[row];
  const attributes = {
    role: "option", id: `row-${row}`, "data-row": row,
    "aria-setsize": rows.first.length, "aria-posinset": row + 1,
  };
  return isFold(rows, row) ? foldRow(row, attributes) : eventRow(event, attributes);
}

function drawRows() {
  const list = [];
  for (let row = drawn.from; row < drawn.to; row += 1) list.push(drawRow(row));
  return list;
}

/** Returns the path of an arrow that ends just before its target. */
function arrow(x1, y1, x2, y2) {
  const angle = Math.atan2(y2 - y1, x2 - x1);
  const [x, y] = [x2 - 5 * Math.cos(angle), y2 - 5 * Math.sin(angle)];
  const wing = turn => `${x - 6 * Math.cos(angle + turn)},${y - 6 * Math.sin(angle + turn)}`;
  return `M${x1},${y1}L${x},${y}M${wing(0.45)}L${x},${y}L${wing(-0.45)}`;
}

/** A lost message has no arrival event, so its arrow is a short stub with a cross. */
const lostArrow = (x, y) => `M${x},${y}l11,8m-4,-4l8,8m0,-8l-8,8`;

function messagePath([from, to]) {
  const { events } = currentRun();
  const [x, y] = [laneAt(events[from].p), rowAt(rows.of[from])];
  return to === null ? lostArrow(x, y) : arrow(x, y, laneAt(events[to].p), rowAt(rows.of[to]));
}

/** Whether a message is in view, connects two processes, and has no end in a collapsed row. */
function isDrawn([from, to]) {
  const { events } = currentRun();
  const ends = to === null ? [from] : [from, to];
  return rows.of[from] < drawn.to && rows.of[to ?? from] >= drawn.from &&
    ends.every(event => events[event].p !== null && !isFold(rows, rows.of[event]));
}

function drawMessages() {
  const { events, messages } = currentRun();
  const paths = { aside: "", past: "", chosen: "" };
  for (const message of messages) {
    if (!isDrawn(message)) continue;
    const [from, to] = message;
    const isChosen = from === view.cursor || to === view.cursor;
    const isPast = to !== null && events[from].past && events[to].past;
    paths[isChosen ? "chosen" : isPast ? "past" : "aside"] += messagePath(message);
  }
  return Object.entries(paths).map(([name, d]) => shape("path", { class: `arrows ${name}`, d }));
}

function drawLanes() {
  const run = currentRun();
  const [top, bottom] = [0, (drawn.to - drawn.from) * ROW];
  const line = (column, y1, y2, name) =>
    shape("line", { x1: laneAt(column), x2: laneAt(column), y1, y2, class: name });
  const inside = y => Math.min(bottom, Math.max(top, y));
  return run.processes.flatMap((_, column) => [
    line(column, top, bottom, "lane"),
    ...indexOf(run).down[column].map(([from, to]) => {
      const end = to === Infinity ? bottom : rowAt(rows.of[to]);
      return line(column, inside(rowAt(rows.of[from])), inside(end), "down");
    }),
  ]);
}

/** Returns a fault's columns: its process, the processes it names, the admin client, or all. */
function columnsOf({ p, what }) {
  if (p !== null) return [p];
  const words = new Set(what.split(/[\s,:[\]]+/));
  const columns = [...currentRun().processes.keys()];
  const named = columns.filter(column => words.has(currentRun().processes[column].name));
  const admin = columns.filter(column => currentRun().processes[column].role === "admin");
  const isOperators = /^(elect|cancel|create|delete|grow|set|trim) /.test(what);
  return named.length > 0 ? named : isOperators ? admin : columns;
}

function drawFault(event, y) {
  const columns = columnsOf(event);
  const [x1, x2] = [laneAt(columns[0]), laneAt(columns.at(-1))];
  const cross = x => `M${x - 4},${y - 4}l8,8m0,-8l-8,8`;
  return shape("g", { class: "fault" },
    shape("rect", { x: x1 - 9, y: y - 9, width: x2 - x1 + 18, height: 18 }),
    shape("path", { d: columns.map(column => cross(laneAt(column))).join("") }));
}

const SIGNS = {
  message: (x, y) => shape("circle", { cx: x, cy: y, r: 3.5 }),
  timer: (x, y) => shape("circle", { cx: x, cy: y, r: 3, class: "hollow" }),
  disk: (x, y) => shape("rect", { x: x - 3, y: y - 3, width: 6, height: 6 }),
  process: (x, y) => shape("path", { d: `M${x - 5},${y + 4}h10l-5,-9z` }),
};

function drawEvent(row) {
  const run = currentRun();
  const at = rows.first[row];
  const event = run.events[at];
  const y = rowAt(row);
  if (isFold(rows, row)) return null;
  if (event.kind === "fault") return drawFault(event, y);
  if (event.p === null) return null;
  const x = laneAt(event.p);
  const name = at === run.end ? "broken" : event.past ? "past" : "aside";
  return shape("g", { class: `sign ${name}` },
    at === run.end ? shape("path", { d: `M0,${y}H${drawn.lane * run.processes.length}` }) : null,
    at === view.cursor ? shape("circle", { cx: x, cy: y, r: 8, class: "ring" }) : null,
    SIGNS[event.kind](x, y));
}

function drawEvents() {
  const list = [];
  for (let row = drawn.from; row < drawn.to; row += 1) list.push(drawEvent(row));
  return list.filter(Boolean);
}

function rowsInSight() {
  const from = Math.floor(diagram.scrollTop / ROW);
  return { from, to: Math.min(rows.first.length, from + Math.ceil(diagram.clientHeight / ROW)) };
}

function draw(spare = SPARE) {
  const sight = rowsInSight();
  drawn.from = Math.max(0, sight.from - spare);
  drawn.to = Math.min(rows.first.length, sight.to + spare);
  sheet.style.height = `${rows.first.length * ROW}px`;
  sheet.firstElementChild.style.top = `${drawn.from * ROW}px`;
  sheet.querySelector(".rows").replaceChildren(...drawRows());
  const graph = sheet.querySelector(".graph");
  graph.setAttribute("height", (drawn.to - drawn.from) * ROW);
  graph.replaceChildren(...drawLanes(), ...drawMessages(), ...drawEvents());
  sheet.setAttribute("aria-activedescendant", `row-${rows.of[view.cursor]}`);
}

function drawIfNeeded() {
  const sight = rowsInSight();
  if (sight.from < drawn.from || sight.to > drawn.to) draw();
}

function onResize() {
  renderNames();
  draw();
}

/** Expands the selected event, scrolls it into view, and redraws. */
function showCursor() {
  const row = rows.of[view.cursor];
  if (isFold(rows, row)) unfold(row);
  const place = rows.of[view.cursor] * ROW;
  const margin = 3 * ROW;
  const height = diagram.clientHeight - diagram.querySelector(".names").offsetHeight;
  const isInSight = place >= diagram.scrollTop + margin &&
    place <= diagram.scrollTop + height - margin - ROW;
  sheet.style.height = `${rows.first.length * ROW}px`;
  if (!isInSight) diagram.scrollTop = place - height / 2;
  draw();
}

function unfold(row) {
  for (let event = rows.first[row]; event <= lastIn(rows, row); event += 1) view.opened.add(event);
  layRows();
}

function layRows() {
  rows = layOut(currentRun());
  const { events, total } = currentRun();
  const folded = events.length - rows.first.filter((_, row) => !isFold(rows, row)).length;
  byId("count").textContent = folded > 0
    ? `${(events.length - folded).toLocaleString("en")} of ${count(events.length, "event")}`
    : count(events.length, "event");
  if (total > events.length) {
    byId("count").append(` (${count(total - events.length, "event")} omitted to limit size)`);
  }
}
