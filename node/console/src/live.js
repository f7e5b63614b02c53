// Shared by all pages of the console: posts JSON, keeps the overview current, and raises RED.
"use strict";

const LIVE_INTERVAL_MS = 2000;
// Longer than the console waits for any answer.
const POST_TIMEOUT_MS = 90 * 1000;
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

// Posts JSON to the console and returns its answer. Throws an Error with the console's text and hint. The error's
// `status` is the HTTP status, or 0 if there was no answer.
async function postJson(path, body) {
  const token = document.querySelector('meta[name="redlatch-token"]')?.content ?? "";
  let response;
  try {
    response = await fetch(path, {
      method: "POST",
      headers: { "content-type": "application/json", "x-redlatch-token": token },
      body: JSON.stringify(body ?? {}),
      signal: AbortSignal.timeout(POST_TIMEOUT_MS),
    });
  } catch {
    const text = "The console does not answer. See whether it still runs in your terminal, then try again.";
    throw Object.assign(new Error(text), { status: 0 });
  }
  const answer = await response.json().catch(() => ({}));
  if (!response.ok) {
    const texts = [answer.error ?? `The console answered with ${response.status}`, answer.hint];
    const sentences = texts.filter(Boolean).map((text) => text[0].toUpperCase() + text.slice(1));
    throw Object.assign(new Error(sentences.join(". ")), { status: response.status });
  }
  return answer;
}

// ---- The overview.

const waitingIds = () => [...document.querySelectorAll("[data-waiting]")].map((it) => it.dataset.waiting);

// Replaces the content, and keeps the focus on the same link.
function replaceLive(live, html) {
  const focused = live.contains(document.activeElement) ? document.activeElement : null;
  const [href, label] = [focused?.getAttribute("href"), focused?.getAttribute("aria-label")];
  const fresh = new DOMParser().parseFromString(html, "text/html").body;
  if (fresh.innerHTML === live.innerHTML) {
    return;
  }
  const scroll = [window.scrollX, window.scrollY];
  live.replaceChildren(...fresh.childNodes);
  window.scrollTo(...scroll);
  const candidates = [...live.querySelectorAll("a[href], [tabindex]")];
  const same = (it) => (href ? it.getAttribute("href") === href : it.getAttribute("aria-label") === label);
  if (focused) {
    candidates.find(same)?.focus({ preventScroll: true });
  }
}

function announceNew(before) {
  const ids = waitingIds();
  const count = ids.filter((id) => !before.includes(id)).length;
  document.title = document.title.replace(/^(\(\d+\) )?/, ids.length ? `(${ids.length}) ` : "");
  if (count > 0) {
    setText("announcement", count === 1 ? "A new decision waits." : `${count} new decisions wait.`);
  }
}

async function refresh(live) {
  try {
    const response = await fetch("/live", { signal: AbortSignal.timeout(5000) });
    if (!response.ok) {
      const text = "The console was started again. Open the new address that it printed in your terminal.";
      throw new Error(response.status === 403 ? text : `The console answered with ${response.status}.`);
    }
    const before = waitingIds();
    replaceLive(live, await response.text());
    announceNew(before);
    live.classList.remove("stale");
    setText("stale", "");
  } catch (error) {
    const text = error instanceof TypeError || error.name === "TimeoutError" ? "The console does not answer." : error.message;
    live.classList.add("stale");
    // An element of its own, so that the outcome of a stop stays on the page.
    setText("stale", `${text} What you see is old.`);
  }
}

async function keepLive(live) {
  for (;;) {
    await new Promise((resolve) => setTimeout(resolve, LIVE_INTERVAL_MS));
    await refresh(live);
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

async function raiseRed(event) {
  event.preventDefault();
  const button = document.getElementById("raise-red");
  const reason = document.getElementById("red-reason");
  const order = orderFor(document.getElementById("red-scope").value, reason.value.trim());
  button.disabled = true;
  showOutcome("Stopping…");
  try {
    const answer = await postJson("/red", order);
    keepOrder(null);
    reason.value = "";
    document.getElementById("red").open = false;
    showOutcome(answer.outcome);
  } catch (error) {
    showProblem(error);
  } finally {
    button.disabled = false;
  }
}

function prepareRed(form) {
  const [, kind, id] = location.pathname.match(/^\/(intent|mission)s\/([0-9a-z]+)$/) ?? [];
  if (kind) {
    document.getElementById("red-scope").add(new Option(`Only this ${kind}`, `${kind}:${id}`));
  }
  form.addEventListener("submit", raiseRed);
}

const liveElement = document.getElementById("live");
if (liveElement) {
  announceNew(waitingIds());
  keepLive(liveElement);
}
const redForm = document.getElementById("red-form");
if (redForm) {
  prepareRed(redForm);
}
