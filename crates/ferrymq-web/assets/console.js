// Live updates, theme and keyboard shortcuts. Every page also works without this script.
"use strict";

const STALE_AFTER_MS = 10_000;
const TOUCH_HOLD_MS = 10_000;
// Relative to this script, so that it has the path prefix.
const EVENTS_URL = new URL("../events", document.currentScript.src);
const root = document.documentElement;
const byId = (id) => document.getElementById(id);

// Before the first paint, so that the page does not flash in the other theme.
root.dataset.theme = localStorage.theme ?? "";

const timeFormat = new Intl.DateTimeFormat(undefined, {
  month: "short", day: "numeric", hour: "2-digit", minute: "2-digit", second: "2-digit", hourCycle: "h23",
});

function showLocalTimes() {
  for (const time of document.querySelectorAll("time")) {
    const date = new Date(time.dateTime);
    if (!isNaN(date)) time.textContent = timeFormat.format(date);
  }
}

function toggleTheme() {
  const system = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
  const next = (root.dataset.theme || system) === "dark" ? "light" : "dark";
  localStorage.theme = root.dataset.theme = next === system ? "" : next;
}

function showError(text) {
  const notice = Object.assign(document.createElement("div"), { className: "notice bad", textContent: text });
  byId("notices").replaceChildren(notice);
}

function setUpRequests() {
  document.addEventListener("htmx:beforeSwap", ({ detail }) => {
    if (!detail.isError) return;
    // The console's own errors are HTML. Anything else, such as a proxy's, is shown as text.
    detail.shouldSwap = detail.serverResponse.includes('class="notice');
    if (!detail.shouldSwap) showError(`The request failed with status ${detail.xhr.status}.`);
    detail.isError = false;
  });
  document.addEventListener("htmx:sendError", ({ detail }) => {
    if (detail.requestConfig.verb === "post") showError("The node did not answer. Check whether the action took effect.");
  });
  // htmx leaves a form busy after a redirect, but the page stays if the target is a download.
  document.addEventListener("htmx:afterRequest", ({ detail }) => detail.elt.classList.remove("htmx-request"));
  document.addEventListener("htmx:afterSwap", showLocalTimes);
  byId("notices").addEventListener("click", () => {
    if (getSelection().isCollapsed) byId("notices").replaceChildren();
  });
}

function setUpLiveUpdates() {
  const button = byId("pause");
  let source = null;
  let paused = false;
  let watchdog;

  // An update must not reset what the user has typed, or a form that is being submitted.
  document.addEventListener("input", ({ target }) => target.form?.classList.add("edited"));
  Idiomorph.defaults.callbacks.beforeNodeMorphed = (node) => !node.matches?.("form.edited, form.htmx-request");

  const isLive = () => byId("content").hasAttribute("hx-get");
  const refresh = () => htmx.trigger("#content", "refresh");

  function expectTick() {
    clearTimeout(watchdog);
    watchdog = setTimeout(() => {
      byId("stale").hidden = false;
      // If the session has ended, this leads to the sign-in page.
      refresh();
      connect();
    }, STALE_AFTER_MS);
  }

  // A hidden tab disconnects, because browsers allow only six HTTP/1.1 connections to a host.
  function connect() {
    source?.close();
    clearTimeout(watchdog);
    button.hidden = !isLive();
    if (paused || document.hidden || !isLive()) return;
    source = new EventSource(EVENTS_URL);
    source.onmessage = () => {
      byId("stale").hidden = true;
      expectTick();
      if (isLive()) refresh();
      else connect();
    };
    expectTick();
  }

  button.addEventListener("click", () => {
    paused = button.classList.toggle("paused");
    button.textContent = paused ? "Paused" : "Live";
    connect();
  });
  // A proxy may hold the events back while the node answers.
  document.addEventListener("htmx:afterRequest", ({ detail }) => {
    if (detail.xhr.status === 200) byId("stale").hidden = true;
  });
  document.addEventListener("visibilitychange", connect);
  connect();
}

// A live update must not move another row's button under the pointer, a finger or the keyboard focus. While one of them is on a
// table, its values change but its rows keep their order: a new row goes to the end, and one that is gone leaves a gap.
function setUpStableRows() {
  const main = byId("main");
  const heightOf = (element) => `${element.getBoundingClientRect().height}px`;
  const nameOf = (table) => table.caption?.textContent;
  let touch = null;
  let restore = null;

  for (const type of ["pointerdown", "pointermove", "touchend"]) {
    document.addEventListener(type, ({ pointerType, target }) => {
      touch = pointerType === "mouse" ? null : { target, at: performance.now() };
    }, { passive: true });
  }

  function rowsInUse() {
    const touched = touch && performance.now() - touch.at < TOUCH_HOLD_MS ? touch.target : null;
    const pointed = touch ? touched : document.querySelector("tr:hover");
    return [pointed, document.activeElement].map((element) => element?.closest?.("#content tr")).filter(Boolean);
  }

  // The server's key, or else the object that the row links to. "after" is a position that changes as messages leave.
  function keyOf(row) {
    if (row.dataset.key) return row.dataset.key;
    const link = row.querySelector("a")?.getAttribute("href").replace(/[?&]after=\d+/, "");
    const inputs = [...row.querySelectorAll("[type=hidden]:not([name=csrf], [name=nonce])")].map((input) => input.value);
    return link ?? [row.cells[0].textContent, ...inputs].join();
  }

  function keepOrder(shown, fresh) {
    const unplaced = [...fresh.tBodies[0].rows];
    const placed = [...shown.tBodies[0].rows].map((row) => {
      const key = keyOf(row);
      const index = unplaced.findIndex((other) => keyOf(other) === key);
      if (index >= 0) return unplaced.splice(index, 1)[0];
      const gap = Object.assign(document.createElement("tr"), { className: "gone" });
      gap.dataset.key = key;
      Object.assign(gap.insertCell(), { colSpan: shown.rows[0].cells.length, textContent: "No longer listed" });
      return gap;
    });
    fresh.tBodies[0].replaceChildren(...placed, ...unplaced);
  }

  // A banner or a longer text above the row would move it too.
  function keepPosition(row, top) {
    const shift = () => row.getBoundingClientRect().top - top;
    if (Math.abs(shift()) < 1) return;
    main.style.minHeight = `${Math.max(main.offsetHeight, scrollY + innerHeight) + Math.max(0, shift())}px`;
    scrollBy(0, shift());
    if (shift() <= -1) main.style.marginTop = `${parseFloat(main.style.marginTop || 0) - shift()}px`;
  }

  document.addEventListener("htmx:beforeSwap", ({ detail }) => {
    if (detail.target.id !== "content") return;
    const rows = rowsInUse();
    if (rows.length === 0) {
      main.style.minHeight = main.style.marginTop = "";
      return;
    }
    const page = new DOMParser().parseFromString(detail.serverResponse, "text/html");
    const tables = new Set(rows.map((row) => row.closest("table")));
    const sized = [];
    for (const shown of tables) {
      const namesakes = (scope) => [...scope.querySelectorAll("table")].filter((table) => nameOf(table) === nameOf(shown));
      const fresh = namesakes(page)[namesakes(document).indexOf(shown)];
      if (fresh) keepOrder(shown, fresh);
      sized.push(...shown.tBodies[0].rows, shown.closest(".card") ?? shown);
    }
    detail.serverResponse = page.documentElement.outerHTML;
    const [anchor] = rows;
    const [name, index, top] = [nameOf(anchor.closest("table")), anchor.rowIndex, anchor.getBoundingClientRect().top];
    const heights = sized.map(heightOf);
    restore = () => {
      // For a table row, "height" is the minimum.
      sized.forEach((element, i) => (element.style[getComputedStyle(element).display === "table-row" ? "height" : "minHeight"] = heights[i]));
      const row = anchor.isConnected ? anchor : [...document.querySelectorAll("table")].find((table) => nameOf(table) === name)?.rows[index];
      if (row) keepPosition(row, top);
    };
  });
  document.addEventListener("htmx:afterSwap", () => {
    restore?.();
    restore = null;
  });
}

function setUpSelection() {
  document.addEventListener("change", ({ target }) => {
    const all = target.form?.querySelector("[name=select_all]");
    if (!all) return;
    const boxes = [...target.form.querySelectorAll("[type=checkbox][name=position]")];
    if (target === all) for (const box of boxes) box.checked = all.checked;
    all.checked = boxes.every((box) => box.checked);
    all.indeterminate = !all.checked && boxes.some((box) => box.checked);
  });
}

function setUpShortcuts() {
  const enabled = byId("shortcuts");
  enabled.checked = localStorage.shortcuts !== "off";
  enabled.addEventListener("change", () => (localStorage.shortcuts = enabled.checked ? "on" : "off"));

  const currentRow = () => document.activeElement.closest("tbody tr");
  const moveRow = (step) => {
    const rows = [...document.querySelectorAll("tbody tr:has(a)")];
    rows[Math.max(0, rows.indexOf(currentRow()) + step)]?.querySelector("a").focus();
  };
  const press = (action) => {
    const button = `button[value=${action}]`;
    (document.activeElement.closest(`:has(${button})`) ?? document).querySelector(button)?.click();
  };
  const actions = {
    "/": () => byId("search")?.focus(),
    "?": () => byId("help").showModal(),
    j: () => moveRow(1),
    k: () => moveRow(-1),
    x: () => currentRow()?.querySelector("[type=checkbox]")?.click(),
    r: () => press("retry"),
    e: () => press("export"),
  };

  let previousKey;
  document.addEventListener("keydown", (event) => {
    const { key, target } = event;
    const modified = event.ctrlKey || event.metaKey || event.altKey;
    if (key === "Escape") byId("notices").replaceChildren();
    if (key === "Enter" && modified && target.matches("textarea")) target.form.requestSubmit();
    if (!enabled.checked || modified || target.closest("input:not([type=checkbox]), textarea, select, dialog[open]")) return;
    if (previousKey === "g") {
      document.querySelector(`[data-go="${CSS.escape(key)}"]`)?.click();
    } else if (Object.hasOwn(actions, key)) {
      event.preventDefault();
      actions[key]();
    }
    previousKey = key;
  });
}

document.addEventListener("DOMContentLoaded", () => {
  if (!byId("content")) return;
  showLocalTimes();
  setUpRequests();
  setUpSelection();
  setUpShortcuts();
  setUpStableRows();
  if (byId("pause")) setUpLiveUpdates();
  byId("menu").addEventListener("click", ({ target }) => (target.ariaExpanded = target.ariaExpanded !== "true"));
  byId("theme").addEventListener("click", toggleTheme);
  byId("show-help").addEventListener("click", () => byId("help").showModal());
});
