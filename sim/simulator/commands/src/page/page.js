let pending = null;

/** Debounces URL updates, because browsers rate-limit them and a held key causes many. */
function rememberSoon() {
  clearTimeout(pending);
  pending = setTimeout(rememberNow, 300);
}

function rememberNow() {
  clearTimeout(pending);
  pending = null;
  history.replaceState(null, "", addressOf(view.cursor));
}

function renderRun() {
  view.opened.clear();
  renderTimeline();
  markFaults();
  renderNames();
  layRows();
}

function renderCursor() {
  showCursor();
  markTimeline();
  markCurve();
  renderState();
  showChange();
}

function show({ off, cursor }) {
  const isOther = off !== view.off;
  Object.assign(view, { off, cursor });
  if (isOther) renderRun();
  renderCursor();
}

const reveal = () => diagram.scrollIntoView({ block: "nearest" });

/** Selects a nearby event without adding a browser history entry. */
function step(event) {
  if (event === undefined) return;
  show({ off: view.off, cursor: event });
  reveal();
  rememberSoon();
}

/** Selects an event and adds a browser history entry. */
function jump(event, off = view.off) {
  if (event === undefined || event === null) return;
  if (pending !== null) rememberNow();
  show({ off, cursor: event });
  history.pushState(null, "", addressOf(event));
}

function leap(event) {
  jump(event);
  reveal();
}

/** Returns the event at the same time in another run. Both runs are identical up to the fault. */
function momentIn(run) {
  const event = currentRun().events[view.cursor];
  const isSame = run.events[view.cursor]?.ms === event.ms;
  return isSame ? view.cursor : firstFrom(run.events, "ms", event.ms);
}

function switchFault(run) {
  const off = run === view.off ? null : run;
  jump(momentIn(data.runs[off ?? 0]), off);
}

function neighbor(direction) {
  let row = rows.of[view.cursor] + direction;
  while (row >= 0 && row < rows.first.length && isFold(rows, row)) row += direction;
  return rows.first[row];
}

function neighborOfProcess(direction) {
  const { events } = currentRun();
  const { p } = events[view.cursor];
  let event = view.cursor + direction;
  const isOther = at => events[at].p !== p || isFold(rows, rows.of[at]);
  while (event >= 0 && event < events.length && isOther(event)) event += direction;
  return events[event] && event;
}

function otherEnd() {
  const { sent, received } = indexOf(currentRun());
  const [from] = received.get(view.cursor) ?? [];
  return from ?? sent.get(view.cursor)?.find(([, to]) => to !== null)?.[1];
}

/** Returns the next message arrival between the same two processes, in either direction. */
function nextBetween() {
  const { events, messages } = currentRun();
  const other = otherEnd();
  if (other === undefined) return undefined;
  const pair = (from, to) => [events[from].p, events[to].p].sort().join();
  const arrivals = messages
    .filter(([from, to]) => to > view.cursor && pair(from, to) === pair(view.cursor, other))
    .map(([, to]) => to);
  return arrivals.length === 0 ? undefined : Math.min(...arrivals);
}

/** Returns the next fault, wrapping around at the end. */
function nextFault() {
  const { events } = currentRun();
  const isFault = (event, at) => event.kind === "fault" && at > view.cursor;
  const next = events.findIndex(isFault);
  const any = next < 0 ? events.findIndex(event => event.kind === "fault") : next;
  return any < 0 ? undefined : any;
}

function unfoldNear() {
  const row = rows.of[view.cursor];
  const fold = [row - 1, row + 1].find(at => at in rows.first && isFold(rows, at));
  if (fold !== undefined) unfold(fold);
  renderCursor();
}

function toggleHelp() {
  if (byId("help").open) byId("help").close();
  else byId("help").showModal();
}

const KEYS = {
  j: () => step(neighbor(1)),
  k: () => step(neighbor(-1)),
  n: () => step(neighborOfProcess(1)),
  p: () => step(neighborOfProcess(-1)),
  m: () => leap(otherEnd()),
  b: () => step(nextBetween()),
  e: () => leap(endOf(currentRun())),
  f: () => leap(nextFault()),
  o: unfoldNear,
  "?": toggleHelp,
};
const ARROWS = { ArrowDown: KEYS.j, ArrowUp: KEYS.k };

function onKey(event) {
  if (event.ctrlKey || event.metaKey || event.altKey) return;
  if (byId("help").open && event.key !== "?") return;
  const action = KEYS[event.key] ?? (event.target === sheet ? ARROWS[event.key] : undefined);
  if (action === undefined) return;
  event.preventDefault();
  action();
}

function onRow(event) {
  const row = Number(event.target.closest("[data-row]")?.dataset.row);
  if (Number.isNaN(row)) return;
  if (isFold(rows, row)) {
    unfold(row);
    draw();
  } else {
    jump(rows.first[row]);
  }
}

function showAll(all) {
  view.all = all;
  view.opened.clear();
  layRows();
  renderCursor();
  markChoice();
}

function markChoice() {
  for (const button of document.querySelectorAll("[data-all]")) {
    button.setAttribute("aria-pressed", button.dataset.all === String(view.all));
  }
}

/** Handles a link or the Back button, and focuses the diagram so that the arrow keys work. */
function follow() {
  show(readAddress());
  reveal();
  sheet.focus({ preventScroll: true });
}

function listen() {
  document.addEventListener("keydown", onKey);
  sheet.addEventListener("click", onRow);
  byId("replicas").addEventListener("click", toggleWhole);
  diagram.addEventListener("scroll", drawIfNeeded, { passive: true });
  new ResizeObserver(onResize).observe(diagram);
  byId("help-button").addEventListener("click", toggleHelp);
  byId("faults").addEventListener("click", event => {
    const toggle = event.target.closest("button");
    if (toggle) switchFault(Number(toggle.dataset.run));
  });
  for (const button of document.querySelectorAll("[data-all]")) {
    button.addEventListener("click", () => showAll(button.dataset.all === "true"));
  }
  window.addEventListener("hashchange", follow);
  window.addEventListener("beforeprint", () => draw(0));
  window.addEventListener("afterprint", () => draw());
}

function start() {
  Object.assign(view, readAddress());
  renderHeading();
  renderFaults();
  renderCurve();
  renderRun();
  markChoice();
  renderCursor();
  listen();
  if (location.hash !== "") reveal();
}

start();
