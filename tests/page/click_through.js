/**
 * Tests a generated page by clicking through it. Writes "ok" or the first failure to
 * `document.body.dataset.outcome`. `window.troubles` collects script errors, including those from
 * the page's own startup.
 */
(() => {
  const data = JSON.parse(document.getElementById("data").textContent);
  const one = selector => document.querySelector(selector);
  const all = selector => [...document.querySelectorAll(selector)];
  const textOf = selector => one(selector).textContent.trim();
  const press = key =>
    (document.activeElement ?? document.body).dispatchEvent(
      new KeyboardEvent("keydown", { key, bubbles: true, cancelable: true }));
  const pause = ms => new Promise(done => setTimeout(done, ms));
  const selected = () => one(".row[aria-selected=true]");
  const heading = () => textOf("#event h3");
  const place = () => `${textOf("#event .soft")} ${heading()}`;

  const endOf = run => run.end ?? run.events.length - 1;

  function check(isTrue, message) {
    if (!isTrue) throw new Error(message);
  }

  function showsEvent(run, at) {
    const { what, n } = run.events[at];
    return heading().endsWith(what.trim()) && textOf("#event .soft").endsWith(`event ${n}`);
  }

  function checkHeading() {
    const [{ verdict, broken }] = data.runs;
    check(textOf("h1").includes(data.scenario.trim()), "the heading lacks the scenario");
    check(textOf("h1").endsWith(verdict), "the heading lacks the verdict");
    check(!broken || textOf("#heading").includes(broken.detail.trim()), "the violation is missing");
    check(all("img, script[src], link[rel=stylesheet]").length === 0, "external resource used");
  }

  function checkEndKey() {
    const [run] = data.runs;
    press("e");
    check(showsEvent(run, endOf(run)), "e does not select the last event");
    check(selected() !== null, "the selected event is not rendered");
    check(run.end === null || selected().classList.contains("broken"), "the end is not marked");
  }

  async function checkTimelineLink() {
    const link = one("#story a");
    if (link === null) return;
    link.click();
    await pause(50);
    check(link.getAttribute("aria-current") === "true", "the timeline link is not current");
    check(showsEvent(data.runs[0], Number(link.dataset.event)), "the link opens a wrong event");
    check(location.hash === link.hash, "the timeline link does not update the URL");
    press("e");
    history.back();
    await pause(200);
    check(showsEvent(data.runs[0], Number(link.dataset.event)), "back opens a wrong event");
  }

  function checkNavigationKeys() {
    one("[data-all=true]").click();
    press("e");
    const end = place();
    press("k");
    const before = place();
    check(before !== end, "k does not move the selection");
    press("j");
    check(place() === end, "j does not undo k");
    const [{ events, processes }] = data.runs;
    const { p, kind } = events[endOf(data.runs[0])];
    if (p === null || kind === "fault" || events.filter(event => event.p === p).length < 2) return;
    press("p");
    const { name } = processes[p];
    check(place() !== end && heading().startsWith(name.trim()), "p leaves the process");
    press("n");
    check(place() === end, "n does not undo p");
  }

  function checkMessageKeys() {
    const [run] = data.runs;
    const message = run.messages.find(([, to]) => to !== null);
    if (message === undefined) return;
    const [from, to] = message;
    goTo(run, to);
    press("m");
    check(showsEvent(run, from), "m does not select the sender");
    press("b");
    const ends = [from, to].map(at => run.processes[run.events[at].p].name);
    check(!showsEvent(run, from) && ends.every(name => heading().includes(name)),
      "b does not select a message between the two processes");
  }

  function goTo(run, event) {
    location.hash = `#e=${run.events[event].n}`;
    window.dispatchEvent(new HashChangeEvent("hashchange"));
    check(showsEvent(run, event), "the URL selects the wrong event");
  }

  function checkFaultKey() {
    const [run] = data.runs;
    const faults = [...run.events.keys()].filter(at => run.events[at].kind === "fault");
    if (faults.length === 0) return;
    press("e");
    press("f");
    const next = faults.find(at => at > endOf(run)) ?? faults[0];
    check(showsEvent(run, next), "f does not select the next fault");
    check(one(".graph .fault") !== null, "the fault is not drawn");
  }

  function checkFolds() {
    one("[data-all=false]").click();
    const fold = one(".row.fold");
    if (fold === null) return;
    const rows = Number(fold.getAttribute("aria-setsize"));
    const events = Number.parseInt(fold.textContent.replace(/\D/g, ""), 10);
    fold.click();
    check(Number(one(".row").getAttribute("aria-setsize")) === rows + events - 1,
      "a fold does not expand to its events");
    one("[data-all=true]").click();
    check(one(".row.fold") === null, "folds remain when all events are shown");
    check(Number(one(".row").getAttribute("aria-setsize")) === data.runs[0].events.length,
      "some events are missing");
    one("[data-all=false]").click();
    check(Number(one(".row").getAttribute("aria-setsize")) === rows, "folds are not restored");
  }

  async function checkFaultToggles() {
    for (const toggle of all("#faults button:enabled")) {
      const run = data.runs[Number(toggle.dataset.run)];
      toggle.click();
      const off = all("#faults [aria-checked=false]");
      check(off.length === 1 && off[0] === toggle, "not exactly one fault is off");
      check(location.hash.endsWith(`&off=${toggle.dataset.run}`), "the URL lacks the fault");
      check(all("#story li").length === run.story.length, "the timeline is from another run");
      check(one("#curve").hidden, "the curve of another run is shown");
      press("e");
      check(showsEvent(run, endOf(run)), "the events are from another run");
    }
    one("#faults [aria-checked=false]")?.click();
    check(one("#faults [aria-checked=false]") === null, "the fault cannot be re-enabled");
    check(!location.hash.includes("off"), "the URL still has the fault");
  }

  function checkHelp() {
    press("?");
    check(one("#help").open, "? does not open the help");
    press("?");
    check(!one("#help").open, "? does not close the help");
  }

  async function run() {
    const steps = [checkHeading, checkEndKey, checkTimelineLink, checkNavigationKeys,
      checkMessageKeys, checkFaultKey, checkFolds, checkFaultToggles, checkHelp];
    for (const step of steps) {
      await step();
      await pause(20);
      check(window.troubles.length === 0, `${step.name}: ${window.troubles[0]}`);
    }
  }

  window.addEventListener("load", () => {
    document.body.dataset.outcome = "not finished";
    run().then(
      () => { document.body.dataset.outcome = "ok"; },
      error => { document.body.dataset.outcome = error.message; });
  });
})();
