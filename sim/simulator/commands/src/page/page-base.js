const data = JSON.parse(document.getElementById("data").textContent);

/**
 * The view state: the run (identified by the fault that is off), the selected event, the expanded
 * events, and the partitions whose full log is shown.
 */
const view = { off: null, cursor: 0, all: false, opened: new Set(), whole: new Set() };

const byId = id => document.getElementById(id);
const currentRun = () => data.runs[view.off ?? 0];

function fill(made, attributes, children) {
  for (const [key, value] of Object.entries(attributes)) {
    if (value !== null && value !== false) made.setAttribute(key, value);
  }
  made.append(...children.filter(child => child !== null));
  return made;
}

/** Creates an element. String children are inserted as text, never as HTML. */
function element(name, attributes = {}, ...children) {
  return fill(document.createElement(name), attributes, children);
}

function shape(name, attributes = {}, ...children) {
  const made = document.createElementNS("http://www.w3.org/2000/svg", name);
  return fill(made, attributes, children);
}

const classNames = (...names) => names.filter(Boolean).join(" ");
const seconds = ms => (Math.floor(ms) / 1000).toFixed(3);
const count = (number, noun) => `${number.toLocaleString("en")} ${noun}${number === 1 ? "" : "s"}`;

/** Returns the first event whose `key` is at least `value`, or the last event. */
function firstFrom(events, key, value) {
  let [low, high] = [0, events.length - 1];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (events[middle][key] < value) low = middle + 1;
    else high = middle;
  }
  return low;
}

const endOf = run => run.end ?? run.events.length - 1;

function addressOf(event, off = view.off) {
  const { n } = data.runs[off ?? 0].events[event];
  return `#e=${n}${off === null ? "" : `&off=${off}`}`;
}

/** Reads the run and event from the URL. An unknown event selects the end of the run. */
function readAddress() {
  const parts = new URLSearchParams(location.hash.slice(1));
  const off = data.faults.find(({ run }) => String(run) === parts.get("off"));
  const run = data.runs[off?.run ?? 0];
  // Another run may not have this exact event, so accept the next one.
  const name = parts.get("e");
  const isThere = ({ n }) => n === name || Number.parseInt(n, 10) > Number.parseInt(name, 10);
  const cursor = run.events.findIndex(isThere);
  return { off: off?.run ?? null, cursor: cursor < 0 ? endOf(run) : cursor };
}
