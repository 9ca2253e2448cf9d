// The canvas of the timeline.

import { duration } from "../format.js";
import { put } from "./pool.js";

const HEIGHT = 28;
const NARROW = 560; // below, there is room for a thin bar under each name only

const STATES = {
  completed: "--good",
  failed: "--bad",
  abandoned: "--bad",
  running: "--run",
  waiting: "--wait",
  queued: "--idle",
  cancelled: "--faint",
  suspended: "--idle",
  recurred: "--good",
};

/** Where the bars are within the scroller. */
export function span({ clientWidth: width, clientHeight: height }) {
  const narrow = width < NARROW;
  const left = narrow ? 12 : Math.min(410, Math.round(width * 0.46));
  return { width, height, narrow, left, right: width - (narrow ? 12 : 24) };
}

function colours() {
  const style = getComputedStyle(document.documentElement);
  const colour = (name) => style.getPropertyValue(name).trim();
  return {
    line: colour("--line"),
    idle: colour("--idle"),
    ...Object.fromEntries(Object.entries(STATES).map(([state, name]) => [state, colour(name)])),
  };
}

/** The marks of the time axis: at most five, at round times. */
function marks({ from, to }) {
  const least = (to - from) / 5;
  const units = [
    1, 2, 5, 10, 20, 50, 100, 200, 500, 1000, 2000, 5000, 10_000, 15_000, 30_000, 60_000, 120_000,
    300_000, 600_000, 1_800_000, 3_600_000, 7_200_000, 21_600_000, 43_200_000,
  ];
  const unit = units.find((u) => u >= least) ?? Math.ceil(least / 86_400_000) * 86_400_000;
  return Array.from({ length: Math.floor((to - from) / unit) + 1 }, (_, i) => i * unit);
}

function scale({ left, right }, { from, to }) {
  const factor = (right - left) / (to - from);
  return (at) => left + (at - from) * factor;
}

/** Writes the times above the chart. */
export function ticks(axis, area, time) {
  const x = scale(area, time);
  const all = area.narrow ? [] : marks(time);
  while (axis.childElementCount < all.length) axis.append(document.createElement("span"));
  [...axis.children].forEach((element, i) => {
    element.hidden = i >= all.length;
    if (element.hidden) return;
    put(
      element,
      "textContent",
      i === 0
        ? "0"
        : duration(all[i]).replace(".0 s", " s").replace(" 0 s", "").replace(" 0 min", ""),
    );
    put(element.style, "left", `${Math.round(x(time.from + all[i]))}px`);
  });
}

/** Draws the bars of the rows from first to last. */
export function chart(canvas, area, time, rows, first, last, top) {
  const ratio = devicePixelRatio || 1;
  const { width, height, narrow } = area;
  if (canvas.width !== Math.round(width * ratio) || canvas.height !== Math.round(height * ratio)) {
    canvas.width = Math.round(width * ratio);
    canvas.height = Math.round(height * ratio);
    canvas.style.width = `${width}px`;
    canvas.style.height = `${height}px`;
  }
  const context = canvas.getContext("2d");
  context.setTransform(ratio, 0, 0, ratio, 0, 0);
  context.clearRect(0, 0, width, height);
  const pen = { context, x: scale(area, time), colour: colours(), now: time.now, narrow };
  if (!narrow) {
    context.fillStyle = pen.colour.line;
    for (const mark of marks(time)) {
      context.fillRect(Math.round(pen.x(time.from + mark)), 0, 1, height);
    }
  }
  context.save();
  context.beginPath();
  context.rect(area.left, 0, width - area.left, height); // of a run that was run again, earlier attempts are to the left of it
  context.clip();
  for (let i = first; i < last; i++) {
    const y = i * HEIGHT - top;
    if (rows[i].item.steps) folded(pen, rows[i].item, y);
    else single(pen, rows[i].item, y);
  }
  context.restore();
}

/** One step: a thin line while it waited, and a bar for each attempt. */
function single({ context, x, colour, now, narrow }, step, y) {
  const [above, high] = narrow ? [24, 3] : [8, 12];
  for (const attempt of step.attempts) {
    const begun = x(attempt.assignedAt ?? now);
    const made = x(attempt.createdAt);
    context.fillStyle = colour.idle;
    if (begun > made && !(attempt.completedAt && !attempt.assignedAt)) {
      context.fillRect(made, y + above + high / 2 - 1, begun - made, 2);
    }
    if (!attempt.assignedAt) continue;
    const last = attempt === step.last;
    context.fillStyle = colour[last ? step.state : attempt.status];
    context.globalAlpha = last ? 1 : 0.5;
    context.beginPath();
    context.roundRect(
      begun,
      y + above,
      Math.max(2, x(attempt.completedAt ?? now) - begun),
      high,
      narrow ? 1 : 3,
    );
    context.fill();
    context.globalAlpha = 1;
  }
}

/** Equal steps in miniature: what cannot be seen, as it would cover the same pixels, is not drawn. */
function folded({ context, x, colour, now, narrow }, fold, y) {
  const [above, room] = narrow ? [23, 4] : [4, 20];
  const pitch = Math.min(room / fold.lanes, 6);
  const offset = y + above + (room - pitch * fold.lanes) / 2;
  const drawn = {}; // by colour and pixel row: how far to the right it is drawn
  for (const failed of [false, true]) {
    // a few that failed are seen above thousands of others
    for (const { lane, attempt } of fold.bars) {
      if ((attempt.status === "failed") !== failed) continue;
      const from = x(attempt.assignedAt);
      const to = Math.max(from + (failed ? 2 : 1), x(attempt.completedAt ?? now) - 0.5);
      const row = Math.round(lane * pitch);
      const reached = (drawn[attempt.status] ??= []);
      if (to <= reached[row]) continue;
      reached[row] = to;
      context.fillStyle = colour[attempt.status];
      context.fillRect(
        from,
        offset + lane * pitch,
        to - from,
        Math.max(0.8, pitch - (pitch > 2 ? 1 : 0)),
      );
    }
  }
}
