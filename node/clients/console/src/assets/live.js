// Shared by all pages of the console: keeps them current, loads their further parts, sends their forms, and raises RED.
"use strict";

const LIVE_INTERVAL_MS = 2000;
const PENDING_INTERVAL_MS = 500;
const LIVE_TIMEOUT_MS = 10 * 1000;
// Longer than the console waits for any answer.
const POST_TIMEOUT_MS = 90 * 1000;
const IS_LOCAL = location.protocol === "http:";
const ORDER_KEY = "redlatch-order";
// After this time the same reason means a new stop, because people may have reopened the earlier one.
const ORDER_REPEAT_MS = 10 * 60 * 1000;

function setText(id, text) {
  const element = document.getElementById(id);
  if (element && element.textContent !== text) {
    element.textContent = text;
  }
}

function showOutcome(text) {
  setText("problem", "");
  setText("outcome", text);
}

function showProblem(error) {
  setText("outcome", "");
  setText("problem", error.message);
}

// Returns the console's answer as text. Throws an Error with the console's text and hint.
async function ask(path, options) {
  let response, text;
  try {
    response = await fetch(path, options);
    text = await response.text();
  } catch {
    const next = IS_LOCAL ? "See whether it still runs in its terminal" : "Check your connection";
    throw new Error(`The console does not answer. ${next}.`);
  }
  if (response.ok) {
    return text;
  }
  if (response.status === 401) {
    throw new Error("You are logged out. Load the page again to log in.");
  }
  const answer = response.headers.get("content-type") === "application/json" ? JSON.parse(text) : {};
  const restarted = "The console was started again. Open the new address that it printed in its terminal";
  const other = response.status === 403 && IS_LOCAL ? restarted : `The console answered with ${response.status}`;
  const sentences = [answer.error ?? other, answer.hint].filter(Boolean);
  throw new Error(sentences.map((it) => it.replace(/^(?!redlatch)./, (first) => first.toUpperCase())).join(". "));
}

async function postJson(path, body) {
  const token = document.querySelector('meta[name="redlatch-token"]')?.content ?? "";
  const answer = await ask(path, {
    method: "POST",
    headers: { "content-type": "application/json", "x-redlatch-token": token },
    body: JSON.stringify(body ?? {}),
    signal: AbortSignal.timeout(POST_TIMEOUT_MS),
  });
  return JSON.parse(answer);
}

// A browser opens only a few connections to one address. A stop ends the requests that could fill them.
let reading = new AbortController();

async function getElements(path, timeoutMs) {
  const signal = AbortSignal.any([reading.signal, AbortSignal.timeout(timeoutMs)]);
  return [...new DOMParser().parseFromString(await ask(path, { signal }), "text/html").body.children];
}

// ---- Parts that change.

const LOCAL_TIME = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "short" });

// Completes what the console has rendered, and tells the other scripts.
function rendered() {
  for (const time of document.querySelectorAll("time:not([title])")) {
    const ms = Date.parse(time.dateTime);
    time.title = time.dateTime;
    time.textContent = Number.isNaN(ms) ? time.dateTime : LOCAL_TIME.format(ms);
  }
  const count = document.getElementById("questions")?.textContent;
  document.title = document.title.replace(/^(\(\d+\) )?/, count ? `(${count}) ` : "");
  document.dispatchEvent(new Event("rendered"));
}

// What the console has sent last for each id. The page itself differs by local times and by what the reader has done.
const sent = new Map([...document.querySelectorAll("[id]:not(main, .file)")].map((it) => [it.id, it.outerHTML]));

const FOCUSABLE = "a, button, input, summary";
const identity = (it) => it.id || it.getAttribute("href") || it.parentElement.id || it.textContent;

// Replaces the element with the same id. Keeps the focus, the open folds, and what the reader has typed.
function replace(fresh) {
  const old = document.getElementById(fresh.id);
  if (!old || sent.get(fresh.id) === fresh.outerHTML) {
    return;
  }
  sent.set(fresh.id, fresh.outerHTML);
  const focused = old.contains(document.activeElement) ? identity(document.activeElement) : null;
  for (const it of fresh.querySelectorAll("details[id], input[id]")) {
    const earlier = document.getElementById(it.id);
    if (earlier) {
      Object.assign(
        it,
        it.matches("input") ? { value: earlier.value, checked: earlier.checked } : { open: earlier.open },
      );
    } else if (it.form && old.querySelector("form")?.dataset.propose === it.form.dataset.propose) {
      // The reader has not chosen a stop that came while they typed.
      it.checked = false;
    }
  }
  old.replaceWith(fresh);
  [...fresh.querySelectorAll(FOCUSABLE)].find((it) => identity(it) === focused)?.focus({ preventScroll: true });
}

const waitingIds = () => [...document.querySelectorAll("[data-waiting]")].map((it) => it.dataset.waiting);

async function refresh() {
  const strip = document.getElementById("strip");
  const [before, state] = [waitingIds(), strip.firstElementChild.textContent];
  try {
    (await getElements(strip.dataset.live, LIVE_TIMEOUT_MS)).forEach(replace);
    rendered();
  } catch (error) {
    const [word, detail] = strip.children;
    word.textContent = "Unknown";
    detail.textContent = `What you see is old. ${error.message}`;
    strip.className = "doubt";
    [...strip.children].slice(2).forEach((it) => it.remove());
    sent.delete("strip");
  }
  const count = waitingIds().filter((id) => !before.includes(id)).length;
  const now = document.getElementById("strip").firstElementChild.textContent;
  if (now !== state) {
    setText("announcement", `The organism: ${now}.`);
  } else if (count > 0) {
    setText("announcement", `New in the inbox: ${count}. In all: ${waitingIds().length}.`);
  }
}

// Ends the pause before the next refresh.
let refreshNow = () => {};

async function keepLive() {
  document.addEventListener("visibilitychange", () => refreshNow());
  for (;;) {
    await new Promise((resolve) => setTimeout((refreshNow = resolve), LIVE_INTERVAL_MS));
    // Hidden pages of intents would keep the nodes busy, and take connections that a stop needs.
    if (!document.hidden || location.pathname === "/") {
      await refresh();
    }
  }
}

// Asks for the brain's parts until it has answered. The strip says if the console does not answer.
async function awaitPending() {
  while (document.querySelector("[data-pending]")) {
    await new Promise((resolve) => setTimeout(resolve, PENDING_INTERVAL_MS));
    for (const part of document.hidden ? [] : document.querySelectorAll("[data-pending]")) {
      (await getElements(part.dataset.pending, LIVE_TIMEOUT_MS).catch(() => [])).forEach(replace);
    }
  }
}

// ---- Parts that load on demand.

async function load(button) {
  const loader = button.closest(".loader");
  if (loader.ariaBusy) {
    return;
  }
  loader.ariaBusy = "true";
  loader.querySelector("[role=alert]")?.remove();
  try {
    const part = Object.assign(document.createElement("div"), { tabIndex: -1 });
    part.append(...(await getElements(button.dataset.load, POST_TIMEOUT_MS)));
    const hasFocus = document.activeElement === button;
    loader.replaceWith(part);
    if (hasFocus) {
      part.focus({ preventScroll: true });
    }
    // The end of a log says how the check has ended.
    const log = part.querySelector("pre");
    Object.assign(log ?? {}, { tabIndex: 0, scrollTop: log?.scrollHeight });
    rendered();
  } catch (error) {
    loader.append(
      Object.assign(document.createElement("p"), { role: "alert", className: "warning", textContent: error.message }),
    );
    loader.ariaBusy = null;
  }
}

document.addEventListener("click", ({ target }) => {
  const inLog = target.closest(".log:not([open])")?.querySelector("[data-load]");
  const button = inLog ?? target.closest("[data-load]");
  if (button) {
    load(button);
  }
});

// ---- Forms. The content policy lets no form send itself.

// The first and the last moment of a day.
const DAY_EDGES = { from: "T00:00", until: "T23:59:59.999" };

function search(form) {
  const given = [...new FormData(form)].filter(([, value]) => value);
  const values = given.map(([name, value]) => [
    name,
    DAY_EDGES[name] ? Math.max(0, Date.parse(value + DAY_EDGES[name])) : value,
  ]);
  location.assign(`/history?${new URLSearchParams(values)}`);
}

async function propose(form) {
  const button = form.querySelector("button:enabled");
  if (!button) {
    return;
  }
  button.disabled = true;
  try {
    const chosen = [...form.querySelectorAll(":checked")].map((it) => it.value);
    const answer = await postJson(form.dataset.propose, { chosen, cause: form.querySelector("[type=text]")?.value });
    if (answer.page) {
      location.assign(answer.page);
    } else {
      showOutcome(answer.outcome);
    }
  } catch (error) {
    showProblem(error);
  } finally {
    button.disabled = false;
  }
}

async function logOut() {
  try {
    await postJson("/logout");
    location.replace("/");
  } catch (error) {
    setText("stop-outcome", error.message);
  }
}

// ---- RED.

// The latest order without an answer. Some browsers store nothing, and a stop must work there too.
let latestOrder = null;

function earlierOrder() {
  try {
    return JSON.parse(sessionStorage.getItem(ORDER_KEY)) ?? latestOrder;
  } catch {
    return latestOrder;
  }
}

function keepOrder(order) {
  latestOrder = order;
  try {
    sessionStorage.setItem(ORDER_KEY, JSON.stringify(order));
  } catch {
    // The page still has it.
  }
}

// The order of an earlier attempt whose outcome is unknown, or a new one. A repeat with the same id raises no second RED.
function orderFor(scope, reason) {
  const earlier = earlierOrder();
  const isRecent = earlier && Date.now() - earlier.at < ORDER_REPEAT_MS;
  if (isRecent && earlier.order.scope === scope && earlier.order.reason === reason) {
    return earlier.order;
  }
  const bytes = crypto.getRandomValues(new Uint8Array(32));
  const orderId = Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
  const order = { order_id: orderId, scope, reason };
  keepOrder({ at: Date.now(), order });
  return order;
}

async function raiseRed() {
  reading.abort();
  reading = new AbortController();
  const button = document.getElementById("raise-red");
  const reason = document.getElementById("red-reason");
  const order = orderFor(document.getElementById("red-scope").value, reason.value.trim());
  button.disabled = true;
  setText("stop-problem", "");
  setText("stop-outcome", "Stopping…");
  try {
    const answer = await postJson("/red", order);
    keepOrder(null);
    reason.value = "";
    closeRed();
    setText("stop-outcome", answer.outcome);
  } catch (error) {
    document.getElementById("red").open = true;
    setText("stop-outcome", "");
    setText("stop-problem", error.message);
  } finally {
    button.disabled = false;
  }
}

function closeRed() {
  const red = document.getElementById("red");
  red.open = false;
  red.firstElementChild.focus();
}

function prepareRed(red) {
  red.addEventListener("toggle", () => red.open && document.getElementById("red-reason").focus());
  red.addEventListener("keydown", (event) => event.key === "Escape" && closeRed());
}

document.addEventListener("submit", (event) => {
  event.preventDefault();
  const send = { "red-form": raiseRed, "logout-form": logOut, search }[event.target.id] ?? propose;
  send(event.target);
});
document.querySelectorAll("#red").forEach(prepareRed);
for (const field of document.querySelectorAll("[data-ms]")) {
  const ms = Number(field.dataset.ms);
  field.valueAsNumber = ms - new Date(ms).getTimezoneOffset() * 60 * 1000;
}
rendered();
if (document.getElementById("strip")) {
  keepLive();
  awaitPending();
}
