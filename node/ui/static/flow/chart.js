// One chart of the flow of work, with a dashed line for each deploy.

import { clockTime, interval, isoDate } from "../format.js";
import { AXIS, color, usePlot } from "../plot.js";
import { html, useRef } from "../view.js";

const MINUTE = 60_000;
const DAY = 1440 * MINUTE;
const COUNT_STEPS = Array.from({ length: 9 }, (_, i) => [1, 2, 5].map((n) => n * 10 ** i)).flat();
const DURATION_STEPS = [
  ...COUNT_STEPS.filter((ms) => ms <= 20_000),
  ...[1, 2, 5, 10, 20, 60, 120, 360, 720].map((n) => n * MINUTE),
  ...COUNT_STEPS.map((n) => n * DAY),
];
const compact = new Intl.NumberFormat("en", { notation: "compact" }).format;

/**
 * series is a list of { values, color, bars }, drawn in that order. onHover receives the index of
 * the interval under the pointer, or null.
 * @param {Props<{ flow: API["Flow"] | API["FailureGroupDetails"] }>} props
 */
export function FlowChart({ flow, series, isDuration, label, onHover }) {
  const { start, stepMs, failed } = flow;
  const deploys = useRef([]);
  deploys.current = flow.deploys ?? [];
  const tick = failed.length * stepMs > 2 * DAY ? (ms) => isoDate(ms).slice(5) : clockTime;
  const box = usePlot({
    shape: stepMs,
    version: flow,
    data: () => [failed.map((_, i) => start + (i + 0.5) * stepMs), ...series.map((s) => s.values)],
    options: (Plot) => ({
      height: 132,
      ms: 1,
      padding: [16, 14, 0, 0],
      legend: { show: false },
      cursor: {
        y: false,
        drag: { x: false, y: false },
        points: { show: false },
        sync: { key: "flow" },
      },
      scales: {
        x: { range: (_, from, to) => [from - stepMs / 2, to + stepMs / 2] },
        y: { range: (_, __, max) => [0, Math.max(1, 1.05 * max)] },
      },
      axes: [
        {
          ...AXIS,
          size: 22,
          space: 56,
          grid: { show: false },
          values: (_, ticks) => ticks.map(tick),
          incrs: tick === clockTime ? undefined : [DAY, 2 * DAY, 4 * DAY],
        },
        {
          ...AXIS,
          size: isDuration ? 50 : 38,
          space: 24,
          incrs: isDuration ? DURATION_STEPS : COUNT_STEPS,
          values: (_, ticks) => ticks.map((n) => (isDuration && n ? interval(n) : compact(n))),
        },
      ],
      series: [{}, ...series.map((s) => seriesOptions(Plot, s))],
      hooks: {
        draw: [(plot) => drawDeploys(plot, deploys.current)],
        setCursor: [(plot) => onHover(plot.cursor.idx ?? null)],
      },
    }),
  });
  return html`<div ref=${box} class="flow-chart" role="img" aria-label=${label}></div>`;
}

function seriesOptions(Plot, series) {
  const stroke = color(series.color);
  const style = series.bars
    ? { width: 0, fill: stroke, paths: Plot.paths.bars({ size: [0.8, Infinity, 1] }) }
    : { width: 1.5, stroke, fill: () => `${stroke()}26` };
  return { ...style, points: { show: false } };
}

/** Where labels would overlap, only the later deploy has one. */
function drawDeploys(plot, deploys) {
  const { ctx, bbox } = plot;
  const px = devicePixelRatio;
  ctx.save();
  ctx.strokeStyle = ctx.fillStyle = color("--muted")();
  Object.assign(ctx, {
    lineWidth: px,
    font: `${10 * px}px system-ui`,
    textAlign: "center",
    textBaseline: "bottom",
  });
  ctx.setLineDash([3 * px, 3 * px]);
  let labelsStart = Infinity;
  for (const { at, version } of [...deploys].reverse()) {
    const x = Math.round(plot.valToPos(at, "x", true)) + 0.5;
    ctx.beginPath();
    ctx.moveTo(x, bbox.top);
    ctx.lineTo(x, bbox.top + bbox.height);
    ctx.stroke();
    const half = ctx.measureText(`v${version}`).width / 2 + px;
    if (x + half > labelsStart) continue;
    ctx.fillText(`v${version}`, x, bbox.top - 2 * px);
    labelsStart = x - half;
  }
  ctx.restore();
}
