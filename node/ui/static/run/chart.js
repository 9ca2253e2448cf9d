// Draws the timeline's canvas.

import { duration } from "../format.js";
import { withoutGaps } from "./idle-gaps.js";
import { setIfChanged } from "./pool.js";

const ROW_HEIGHT = 28;
const NARROW_WIDTH = 560; // below this width, only a thin bar fits under each name

const STATE_COLORS = {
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

/** Returns the area of the bars within the scroller. */
export function chartArea({ clientWidth: width, clientHeight: height }) {
  const narrow = width < NARROW_WIDTH;
  const left = narrow ? 12 : Math.min(410, Math.round(width * 0.46));
  return { width, height, narrow, left, right: width - (narrow ? 12 : 24) };
}

/** @returns {Record<string, string>} */
function themeColors() {
  const style = getComputedStyle(document.documentElement);
  const color = (name) => style.getPropertyValue(name).trim();
  return {
    line: color("--line"),
    idle: color("--idle"),
    ...Object.fromEntries(
      Object.entries(STATE_COLORS).map(([state, name]) => [state, color(name)]),
    ),
  };
}

/** Returns the offsets of up to five axis ticks, at round times before the first gap. */
function tickOffsets({ from, to, gaps }) {
  const min = (withoutGaps(gaps, to) - from) / 5;
  const units = [
    1, 2, 5, 10, 20, 50, 100, 200, 500, 1000, 2000, 5000, 10_000, 15_000, 30_000, 60_000, 120_000,
    300_000, 600_000, 1_800_000, 3_600_000, 7_200_000, 21_600_000, 43_200_000,
  ];
  const unit = units.find((u) => u >= min) ?? Math.ceil(min / 86_400_000) * 86_400_000;
  // Leave room for the label of the gap.
  const end = gaps.length > 0 ? Math.max(from, gaps[0].from - min) : to;
  return Array.from({ length: Math.floor((end - from) / unit) + 1 }, (_, i) => i * unit);
}

function scale({ left, right }, { from, to, gaps }) {
  const factor = (right - left) / Math.max(1, withoutGaps(gaps, to) - from);
  return (at) => left + (withoutGaps(gaps, at) - from) * factor;
}

/** Renders the time labels above the chart. */
export function drawAxis(axis, area, time) {
  const x = scale(area, time);
  const round = (ms) =>
    duration(ms).replace(".0 s", " s").replace(" 0 s", "").replace(" 0 min", "");
  const labels = tickOffsets(time).map((ms) => [x(time.from + ms), ms === 0 ? "0" : round(ms)]);
  if (time.gaps.length > 0) {
    const [{ from, to, isWait }] = time.gaps;
    const left = Math.min(Math.max(x(from), area.left + 60), area.right - 30);
    labels.push([left, `${round(to - from)} ${isWait ? "wait" : "later"}`]);
  }
  while (axis.childElementCount < labels.length) axis.append(document.createElement("span"));
  [...axis.children].forEach((element, i) => {
    element.hidden = area.narrow || i >= labels.length;
    if (element.hidden) return;
    const [left, text] = labels[i];
    setIfChanged(element, "textContent", text);
    setIfChanged(element.style, "left", `${Math.round(left)}px`);
  });
}

/** Draws the bars of the rows from first to last. */
export function drawChart(canvas, area, time, rows, first, last, top) {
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
  const pen = { context, x: scale(area, time), color: themeColors(), now: time.now, narrow };
  if (!narrow) {
    context.fillStyle = pen.color.line;
    for (const offset of tickOffsets(time)) {
      context.fillRect(Math.round(pen.x(time.from + offset)), 0, 1, height);
    }
  }
  context.fillStyle = pen.color.cancelled;
  for (const { from } of time.gaps) {
    for (let y = 0; y < height; y += 6) context.fillRect(Math.round(pen.x(from)), y, 1, 3);
  }
  context.save();
  context.beginPath();
  // Clips the attempts from before a rerun.
  context.rect(area.left, 0, width - area.left, height);
  context.clip();
  for (let i = first; i < last; i++) {
    const y = i * ROW_HEIGHT - top;
    if (rows[i].item.steps) drawGroup(pen, rows[i].item, y);
    else drawStep(pen, rows[i].item, y);
  }
  context.restore();
}

/** Draws a step: a thin line while it was queued, and a bar for each attempt. */
function drawStep({ context, x, color, now, narrow }, step, y) {
  const [top, barHeight] = narrow ? [24, 3] : [8, 12];
  for (const attempt of step.attempts) {
    const startX = x(attempt.assignedAt ?? now);
    const createdX = x(attempt.createdAt);
    context.fillStyle = color.idle;
    if (startX > createdX && !(attempt.completedAt && !attempt.assignedAt)) {
      context.fillRect(createdX, y + top + barHeight / 2 - 1, startX - createdX, 2);
    }
    if (!attempt.assignedAt) continue;
    const last = attempt === step.last;
    context.fillStyle = color[last ? step.state : attempt.status];
    context.globalAlpha = last ? 1 : 0.5;
    context.beginPath();
    context.roundRect(
      startX,
      y + top,
      Math.max(2, x(attempt.completedAt ?? now) - startX),
      barHeight,
      narrow ? 1 : 3,
    );
    context.fill();
    context.globalAlpha = 1;
  }
}

/** Draws a group of steps in miniature, skipping bars that would cover the same pixels. */
function drawGroup({ context, x, color, now, narrow }, group, y) {
  const [top, available] = narrow ? [23, 4] : [4, 20];
  const pitch = Math.min(available / group.lanes, 6);
  const offset = y + top + (available - pitch * group.lanes) / 2;
  const drawn = {}; // rightmost x drawn, by status and pixel row
  // Draw failures last, so that a few stand out among thousands.
  for (const failed of [false, true]) {
    for (const { lane, attempt } of group.bars) {
      if ((attempt.status === "failed") !== failed) continue;
      const from = x(attempt.assignedAt);
      const to = Math.max(from + (failed ? 2 : 1), x(attempt.completedAt ?? now) - 0.5);
      const row = Math.round(lane * pitch);
      const drawnUpTo = (drawn[attempt.status] ??= []);
      if (to <= drawnUpTo[row]) continue;
      drawnUpTo[row] = to;
      context.fillStyle = color[attempt.status];
      context.fillRect(
        from,
        offset + lane * pitch,
        to - from,
        Math.max(0.8, pitch - (pitch > 2 ? 1 : 0)),
      );
    }
  }
}
