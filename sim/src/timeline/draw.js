// Draws the run whose data is in #run. Text of the run is only drawn on a canvas or set as text content,
// never as markup.

const run = JSON.parse(document.getElementById("run").textContent);
run.messages = run.messages.map(([from, to, sent, heard, call, caller]) => ({ from, to, sent, heard, call, caller }));
const element = (id) => document.getElementById(id);
const canvas = element("lanes"), overview = element("overview"), tip = element("tip"), filterInput = element("find");

const NAME_WIDTH = 96; // width for the names of lanes
const AXIS_HEIGHT = 26;
const WINDOW_US_MIN = 2_000; // microseconds in the window at the highest zoom
const MESSAGES_MAX = 1_500; // more arrows than this are unreadable
// Hues of consecutive terms. Red is reserved for latches and failures.
const HUES = [212, 172, 262, 190, 238, 150, 285];

// Calls that happen all the time. They are hidden by default, so that other calls can be seen.
const FREQUENT_CALLS = new Set(["Appends", "Beat", "Reading", "Heads", "Hello", "Witness", "Progress", "Cluster", "Boot"]);

const runLength = Math.max(run.end, WINDOW_US_MIN);
const view = { from: 0, to: runLength };
let matches = [];
let colour = {};

const failure = run.marks.find((it) => it.look === "failure");

const lowerCase = (text) => text.toLowerCase();
const filterText = () => lowerCase(filterInput.value.trim());
const matchesFilter = (...texts) => { const text = filterText(); return !text || texts.some((it) => lowerCase(it).includes(text)); };

// Positions.

const size = () => canvas.getBoundingClientRect();
const laneHeight = () => (size().height - AXIS_HEIGHT) / run.lanes.length;
const laneTop = (lane) => AXIS_HEIGHT + lane * laneHeight();
const x = (at) => NAME_WIDTH + ((at - view.from) / (view.to - view.from)) * (size().width - NAME_WIDTH - 8);
const time = (at) => view.from + ((at - NAME_WIDTH) / (size().width - NAME_WIDTH - 8)) * (view.to - view.from);
const isInView = (from, to) => to >= view.from && from <= view.to;
const seconds = (us, digits = 3) => `${(us / 1e6).toFixed(digits)} s`;

function show(from, to) {
  const span = Math.min(Math.max(to - from, WINDOW_US_MIN), runLength);
  const begin = Math.min(Math.max(from, 0), runLength - span);
  view.from = begin;
  view.to = begin + span;
  history.replaceState(null, "", `#${(view.from / 1e6).toFixed(4)}-${(view.to / 1e6).toFixed(4)}`);
  redraw();
}

function zoom(factor, at = (view.from + view.to) / 2) {
  const span = Math.min(Math.max((view.to - view.from) * factor, WINDOW_US_MIN), runLength);
  const share = (at - view.from) / (view.to - view.from);
  show(at - share * span, at + (1 - share) * span);
}

const move = (share) => show(view.from + share * (view.to - view.from), view.to + share * (view.to - view.from));

// Drawing.

let isRedrawPlanned = false;
function redraw() {
  if (isRedrawPlanned) return;
  isRedrawPlanned = true;
  requestAnimationFrame(() => { isRedrawPlanned = false; draw(); drawOverview(); });
}

function prepare(surface) {
  const { width, height } = surface.getBoundingClientRect();
  const scale = window.devicePixelRatio || 1;
  surface.width = Math.round(width * scale);
  surface.height = Math.round(height * scale);
  const pen = surface.getContext("2d");
  pen.scale(scale, scale);
  pen.textBaseline = "middle";
  return { pen, width, height };
}

function readColours() {
  const style = getComputedStyle(document.documentElement);
  const names = ["paper", "band", "ink", "soft", "line", "red", "green", "fault", "down", "vote", "message"];
  colour = Object.fromEntries(names.map((it) => [it, style.getPropertyValue(`--${it}`).trim()]));
  colour.isDark = matchMedia("(prefers-color-scheme: dark)").matches;
}

const termColour = (term) => `hsl(${HUES[term % HUES.length]} 62% ${colour.isDark ? 62 : 44}%)`;
const font = (pixels, weight = 400) => `${weight} ${pixels}px system-ui, -apple-system, "Segoe UI", "DejaVu Sans", sans-serif`;

const GAP = 5; // pixels between words

/** The places of all text in the picture, so that no text covers another. */
class Places {
  taken = new Map();

  take(y, from, to) {
    const line = this.taken.get(y) ?? [];
    this.taken.set(y, line);
    line.push([from, to]);
  }

  /** Finds the first free place of this width between two positions. Returns null if there is none. */
  find(y, left, right, width) {
    const line = (this.taken.get(y) ?? []).sort((one, other) => one[0] - other[0]);
    let at = left;
    for (const [from, to] of line) {
      if (from < at + width + GAP && to + GAP > at) at = to + GAP;
    }
    if (at + width > right) return null;
    this.take(y, at, at + width);
    return at;
  }
}

/** Writes the first text that fits. */
function write(pen, places, texts, left, right, y, style, tint) {
  pen.font = style;
  for (const text of texts.filter(Boolean)) {
    const at = places.find(y, left, right, pen.measureText(text).width);
    if (at === null) continue;
    pen.fillStyle = tint;
    pen.fillText(text, at, y);
    return;
  }
}

// Lines of text in a lane, from the top down.
const faultTextY = (lane) => laneTop(lane) + 10;
const markY = (lane) => laneTop(lane) + laneHeight() * 0.48;
const labelY = (lane) => laneTop(lane) + laneHeight() - 13;

function draw() {
  const { pen, width, height } = prepare(canvas);
  const places = new Places();
  const spans = run.spans.filter((it) => isInView(it.from, it.to));
  const faults = spans.filter((it) => it.kind !== "leads"), terms = spans.filter((it) => it.kind === "leads");
  const marks = run.marks.filter((it) => isInView(it.at, it.at)).sort((one, other) => rank(one) - rank(other));
  drawLanes(pen, width);
  pen.save();
  pen.beginPath();
  pen.rect(NAME_WIDTH, 0, width - NAME_WIDTH, height);
  pen.clip();
  drawAxis(pen, width, height);
  faults.forEach((it) => drawFault(pen, it));
  terms.forEach((it) => drawTerm(pen, it));
  drawMessages(pen, places);
  for (const mark of marks) drawMark(pen, mark, places, height);
  // The most important text gets its place first.
  for (const mark of marks.toReversed()) writeMark(pen, mark, places);
  terms.forEach((it) => writeTerm(pen, it, places));
  faults.forEach((it) => writeFault(pen, it, places));
  pen.restore();
  drawNames(pen);
}

function drawLanes(pen, width) {
  run.lanes.forEach((_, lane) => {
    if (lane % 2 === 0) {
      pen.fillStyle = colour.band;
      pen.fillRect(0, laneTop(lane), width, laneHeight());
    }
  });
}

function drawNames(pen) {
  pen.font = font(13, 600);
  pen.fillStyle = colour.ink;
  run.lanes.forEach((name, lane) => pen.fillText(name, 16, markY(lane), NAME_WIDTH - 22));
}

function drawAxis(pen, width, height) {
  const least = ((view.to - view.from) / (width - NAME_WIDTH)) * 90;
  const power = 10 ** Math.floor(Math.log10(least));
  const step = [1, 2, 5, 10].map((it) => it * power).find((it) => it >= least);
  const digits = Math.max(0, Math.min(6, 6 - Math.floor(Math.log10(step))));
  pen.font = font(11);
  for (let at = Math.ceil(view.from / step) * step; at <= view.to; at += step) {
    pen.fillStyle = colour.line;
    pen.fillRect(x(at), AXIS_HEIGHT - 6, 1, height);
    pen.fillStyle = colour.soft;
    pen.fillText(seconds(at, digits), x(at) + 4, AXIS_HEIGHT / 2);
  }
}

const edges = ({ from, to }) => [Math.max(x(from), NAME_WIDTH), Math.min(Math.max(x(to), x(from) + 1.5), size().width)];

function drawFault(pen, span) {
  const [left, right] = edges(span);
  const isDown = span.kind === "down";
  pen.globalAlpha = (isDown ? 0.28 : 0.17) * (matchesFilter(span.text, run.lanes[span.lane]) ? 1 : 0.3);
  pen.fillStyle = isDown ? colour.down : colour.fault;
  pen.fillRect(left, laneTop(span.lane) + 1, right - left, laneHeight() - 2);
  pen.globalAlpha = 1;
}

function writeFault(pen, span, places) {
  const [left, right] = edges(span);
  const tint = span.kind === "down" ? colour.soft : colour.fault;
  pen.globalAlpha = matchesFilter(span.text, run.lanes[span.lane]) ? 1 : 0.3;
  write(pen, places, [span.text, span.kind], left + 5, right - 3, faultTextY(span.lane), font(10.5, 600), tint);
  pen.globalAlpha = 1;
}

function drawTerm(pen, span) {
  const [left, right] = edges(span);
  const thick = Math.min(15, laneHeight() * 0.3);
  pen.fillStyle = termColour(span.term);
  pen.beginPath();
  pen.roundRect(left, markY(span.lane) - thick / 2, right - left, thick, 3);
  pen.fill();
}

function writeTerm(pen, span, places) {
  const [left, right] = edges(span);
  const texts = [span.text, `${span.term}`];
  write(pen, places, texts, left + 6, right - 4, markY(span.lane), font(10.5, 650), colour.paper);
}

const shownMessages = () => {
  if (!element("messages").checked) return [];
  const beats = element("beats").checked;
  return run.messages.filter((it) => isInView(it.sent, it.heard) && (beats || !FREQUENT_CALLS.has(it.call)));
};

function drawMessages(pen, places) {
  const all = shownMessages();
  const shown = filterText() ? all.filter((it) => matchesFilter(it.call, it.caller, run.lanes[it.to])) : all;
  if (shown.length > MESSAGES_MAX) {
    const text = `zoom in to see ${shown.length.toLocaleString("en")} messages`;
    const last = run.lanes.length - 1;
    write(pen, places, [text], size().width - 260, size().width, labelY(last), font(11), colour.soft);
    return;
  }
  pen.strokeStyle = pen.fillStyle = colour.message;
  pen.globalAlpha = shown.length > 300 ? 0.4 : 0.75;
  pen.lineWidth = 1;
  for (const it of shown) {
    const [fromX, fromY, toX, toY] = [x(it.sent), markY(it.from), x(it.heard), markY(it.to)];
    const angle = Math.atan2(toY - fromY, toX - fromX);
    const wing = (turn) => [toX - 7 * Math.cos(angle + turn), toY - 7 * Math.sin(angle + turn)];
    pen.beginPath();
    pen.moveTo(fromX, fromY);
    pen.lineTo(toX, toY);
    pen.stroke();
    pen.beginPath();
    pen.moveTo(toX, toY);
    pen.lineTo(...wing(-0.35));
    pen.lineTo(...wing(0.35));
    pen.fill();
  }
  pen.globalAlpha = 1;
}

// Later looks are drawn over earlier ones.
const LOOKS = ["note", "leaf", "life", "vote", "fault", "marker", "latch", "failure"];
const rank = (mark) => LOOKS.indexOf(mark.look);
const alpha = (mark) => (matchesFilter(mark.text, mark.label, run.lanes[mark.lane]) ? 1 : 0.12);

/** Fills a shape and draws a rim in the colour of the paper. */
function rimmed(pen, tint) {
  pen.lineWidth = 2.5;
  pen.strokeStyle = colour.paper;
  pen.stroke();
  pen.fillStyle = tint;
  pen.fill();
}

function drawMark(pen, mark, places, height) {
  const at = x(mark.at), y = markY(mark.lane), high = laneHeight();
  const circle = (radius) => { pen.beginPath(); pen.arc(at, y, radius, 0, 7); };
  const corners = (...all) => { pen.beginPath(); all.forEach(([dx, dy]) => pen.lineTo(at + dx, y + dy)); pen.closePath(); };
  pen.globalAlpha = alpha(mark);
  switch (mark.look) {
    case "note": circle(2); pen.fillStyle = colour.soft; pen.fill(); break;
    case "leaf": pen.fillStyle = colour.ink; pen.fillRect(at - 0.75, laneTop(mark.lane) + high - 6, 1.5, 5); break;
    case "vote": circle(3.5); rimmed(pen, colour.paper); pen.lineWidth = 1.75; pen.strokeStyle = colour.vote; pen.stroke(); break;
    case "life": {
      const ends = /^(is killed|exits)/.test(mark.text);
      pen.fillStyle = ends ? colour.red : colour.soft;
      pen.fillRect(at - (ends ? 1 : 0.5), laneTop(mark.lane) + 2, ends ? 2 : 1, high - 4);
      break;
    }
    case "fault": corners([-5, -4], [5, -4], [0, 5]); rimmed(pen, colour.fault); break;
    case "marker": circle(4.5); rimmed(pen, colour.green); break;
    case "latch": corners([0, -7], [7, 0], [0, 7], [-7, 0]); rimmed(pen, colour.red); break;
    case "failure": pen.fillStyle = colour.red; pen.fillRect(at - 1, AXIS_HEIGHT, 2, height); break;
  }
  pen.globalAlpha = 1;
  if (!["leaf", "life", "note"].includes(mark.look)) places.take(y, at - 5, at + 5);
}

function writeMark(pen, mark, places) {
  const at = x(mark.at), free = size().width;
  const beside = (y, left, style, tint) => {
    pen.font = style;
    write(pen, places, [mark.label], left, left + pen.measureText(mark.label).width + 1, y, style, tint);
  };
  pen.globalAlpha = alpha(mark);
  switch (mark.look) {
    case "leaf": beside(labelY(mark.lane), at - 3, font(10), colour.soft); break;
    case "marker": beside(labelY(mark.lane), at - 3, font(10, 650), colour.green); break;
    case "latch": beside(faultTextY(mark.lane), at - 6, font(11, 700), colour.red); break;
    case "fault": beside(markY(mark.lane), at + 10, font(11), colour.ink); break;
    case "failure": {
      pen.font = font(12, 700);
      const wide = pen.measureText(mark.label).width + 16, y = markY(mark.lane);
      const left = Math.max(NAME_WIDTH, Math.min(at, free - wide));
      pen.fillStyle = colour.red;
      pen.fillRect(left, y - 11, wide, 22);
      pen.fillStyle = colour.paper;
      pen.fillText(mark.label, left + 8, y + 0.5);
      places.take(y, left - 8, left + wide);
    }
  }
  pen.globalAlpha = 1;
}

function drawOverview() {
  const { pen, width, height } = prepare(overview);
  const wide = width - NAME_WIDTH - 8;
  const at = (us) => NAME_WIDTH + (us / runLength) * wide;
  pen.fillStyle = colour.band;
  pen.fillRect(NAME_WIDTH, 4, wide, height - 8);
  for (const { kind, from, to, term } of run.spans) {
    const leads = kind === "leads";
    pen.globalAlpha = leads ? 0.9 : 0.18;
    pen.fillStyle = leads ? termColour(term) : kind === "down" ? colour.down : colour.fault;
    pen.fillRect(at(from), leads ? height / 2 - 3 : 4, Math.max(at(to) - at(from), 1), leads ? 6 : height - 8);
  }
  pen.globalAlpha = 1;
  for (const mark of run.marks.filter((it) => it.look === "latch" || it.look === "failure")) {
    pen.fillStyle = colour.red;
    pen.fillRect(at(mark.at) - 1, 4, 2, height - 8);
  }
  for (const mark of matches) {
    pen.fillStyle = colour.vote;
    pen.fillRect(at(mark.at) - 0.5, height - 8, 1, 4);
  }
  pen.strokeStyle = colour.ink;
  pen.lineWidth = 1.5;
  pen.strokeRect(at(view.from), 3, Math.max(at(view.to) - at(view.from), 3), height - 6);
  pen.font = font(11);
  pen.fillStyle = colour.soft;
  pen.fillText("whole run", 16, height / 2);
}
