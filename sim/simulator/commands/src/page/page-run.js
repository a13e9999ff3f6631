const indexes = new WeakMap();

/** Returns the cached lookup tables of a run. */
function indexOf(run) {
  if (!indexes.has(run)) {
    const [matters, down] = [relevantEvents(run), downtimes(run)];
    indexes.set(run, { ...messagesByEvent(run), matters, down });
  }
  return indexes.get(run);
}

function messagesByEvent(run) {
  const sent = new Map();
  const received = new Map();
  for (const message of run.messages) {
    const [from, to] = message;
    if (sent.has(from)) sent.get(from).push(message);
    else sent.set(from, [message]);
    if (to !== null) received.set(to, message);
  }
  return { sent, received };
}

/** Marks the causes of the violation. For a run that held, marks lifecycle and timeline events. */
function relevantEvents(run) {
  const hasPast = run.events.some(event => event.past);
  const inTimeline = new Set(run.story.map(line => line.event));
  const isNotable = (event, at) => event.kind === "process" || inTimeline.has(at);
  return run.events.map((event, at) =>
    event.past || event.kind === "fault" || at === endOf(run) ||
    (!hasPast && isNotable(event, at)));
}

/** Returns each process's downtimes as pairs of events, derived from the roles of its replicas. */
function downtimes(run) {
  const down = run.processes.map(() => []);
  for (const { p, steps } of run.replicas) {
    if (down[p].length > 0) continue;
    for (const { at, role } of steps) {
      const last = down[p].at(-1);
      const isDown = last !== undefined && last[1] === Infinity;
      if (role === "down" && !isDown) down[p].push([at, Infinity]);
      else if (role !== undefined && role !== "down" && isDown) last[1] = at;
    }
  }
  return down;
}

/** Lays out the diagram: `first` is the first event of each row, `of` the row of each event. */
function layOut(run) {
  const { matters } = indexOf(run);
  const isShown = event => view.all || matters[event] || view.opened.has(event);
  const first = [];
  const of = run.events.map((_, event) => {
    const goesOn = event > 0 && !isShown(event) && !isShown(event - 1);
    if (!goesOn) first.push(event);
    return first.length - 1;
  });
  return { first, of };
}

/** Returns the process name of an event. Empty for a fault, whose text already names it. */
const actorOf = (run, { p, kind }) =>
  p === null || kind === "fault" ? "" : run.processes[p].name;

const lastIn = (rows, row) => (rows.first[row + 1] ?? rows.of.length) - 1;
const isFold = (rows, row) => lastIn(rows, row) > rows.first[row];

/** Returns a replica after event `cursor`. `changed` and `gone` are that event's effects. */
function replay({ p, steps }, cursor) {
  const replica = { p, hw: 0, end: 0, log: [], gone: [], changed: new Set() };
  for (const step of steps) {
    if (step.at > cursor) break;
    const isNow = step.at === cursor;
    for (const key of ["role", "epoch", "hw", "isr", "end"]) {
      if (!(key in step)) continue;
      if (isNow && replica[key] !== step[key]) replica.changed.add(key);
      replica[key] = step[key];
    }
    if (step.cut !== undefined) {
      replica.gone = isNow ? replica.log.filter(({ to }) => to >= step.cut) : [];
      replica.log = replica.log.filter(({ to }) => to < step.cut);
    }
    replica.log.push(...(step.add ?? []).map(entry => ({ ...entry, isNew: isNow })));
  }
  return replica;
}

/** Returns a fact's value after event `cursor`, if any, and whether that event changed it. */
function factAt({ steps }, cursor) {
  const step = steps.findLast(({ at }) => at <= cursor);
  return step && { is: step.is, isNew: step.at === cursor };
}
