// Live updates, theme and keyboard shortcuts. Every page also works without this script.
"use strict";

const STALE_AFTER_MS = 10_000;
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
    source = new EventSource("/console/events");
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
  document.addEventListener("visibilitychange", connect);
  connect();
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
    "/": () => byId("search").focus(),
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
  setUpShortcuts();
  if (byId("pause")) setUpLiveUpdates();
  byId("theme").addEventListener("click", toggleTheme);
  byId("show-help").addEventListener("click", () => byId("help").showModal());
});
