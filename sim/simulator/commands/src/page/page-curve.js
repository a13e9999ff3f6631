function curveText({ of, points, turn }) {
  const how = `At each point, the run was forked into ${of} branches with different network and ` +
    "disk delays and no further faults. The curve shows how many of them avoided the violation.";
  if (turn === null) return how;
  const { ms, held } = points[turn];
  const before = turn > 0 ? `, compared with ${points[turn - 1].held} at the previous point` : "";
  return `${how} The failure became inevitable at ${seconds(ms)} s: ${held} of ${of} branches ` +
    `from there held${before}.`;
}

/** Maps a time and a branch count to plot coordinates, in percent from the lower left. */
function curveScale({ of, points }) {
  const [start, end] = [points[0].ms, points.at(-1).ms];
  return {
    x: ms => Math.min(100, Math.max(0, ((ms - start) / (end - start || 1)) * 100)),
    y: held => (held / of) * 100,
  };
}

function curvePoint({ event, ms, held }, { x, y }, { of, isTurn }) {
  const side = x(ms) > 50 ? "left" : "right";
  return element("a", {
    href: addressOf(event, null), class: isTurn ? "turn" : null,
    style: `left: ${x(ms)}%; bottom: ${y(held)}%`,
  }, element("span", { class: side }, `${seconds(ms)} s: ${held} of ${of} held`));
}

function turnLine(x) {
  const side = x > 50 ? "left" : "right";
  return element("div", { class: "turn-line", style: `left: ${x}%` },
    element("span", { class: side }, "failure inevitable"));
}

function renderCurve() {
  const { branches } = data;
  if (branches === null || branches.points.length === 0) return;
  const { of, points, turn } = branches;
  const scale = curveScale(branches);
  const line = points.map(({ ms, held }) => `${scale.x(ms)},${100 - scale.y(held)}`).join(" ");
  const noReturn = turn === null ? [] : [turnLine(scale.x(points[turn].ms))];
  byId("curve").querySelector("p").textContent = curveText(branches);
  byId("curve").querySelector(".plot").replaceChildren(
    element("span", { class: "most" }, `${of} of ${of}`),
    element("span", { class: "none" }, "0"),
    element("span", { class: "start" }, `${seconds(points[0].ms)} s`),
    element("span", { class: "end" }, `${seconds(points.at(-1).ms)} s`),
    shape("svg", { viewBox: "0 0 100 100", preserveAspectRatio: "none", "aria-hidden": "true" },
      shape("polyline", { points: line })),
    ...noReturn,
    element("div", { class: "cursor-line" }),
    ...points.map((point, at) => curvePoint(point, scale, { of, isTurn: at === turn })),
  );
}

/** Updates the curve's cursor. The curve is shown only for the run with all faults on. */
function markCurve() {
  const { branches } = data;
  const isKnown = branches !== null && branches.points.length > 0 && view.off === null;
  byId("curve").hidden = !isKnown;
  if (!isKnown) return;
  const { ms } = currentRun().events[view.cursor];
  byId("curve").querySelector(".cursor-line").style.left = `${curveScale(branches).x(ms)}%`;
}
