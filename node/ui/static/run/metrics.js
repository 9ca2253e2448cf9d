// The metrics that a run's steps record: a chart for each metric or metric group, and progress
// bars.

import { get, getText, subscribe } from "../api.js";
import { now } from "../connection.js";
import { count } from "../format.js";
import { AXIS, color, usePlot } from "../plot.js";
import { Truncated, useTruncated } from "../truncated.js";
import { html, useEffect, useMemo, useState } from "../view.js";

const MAX_LINES = 50; // per chart
const MAX_PROGRESS_BARS = 8;
const GRACE_PERIOD = 5000; // ms after a run ends during which points may still arrive
const RETRY_DELAY = 3000; // ms

/** A run's recorded points, with a line for each metric of each execution. */
export class Points {
  lines = new Map(); // by execution and key: { step, attempt, key, x, y }
  complete = false; // whether all points of a finished run are loaded
  definitions = new Map(); // by target and key; null until loaded

  /**
   * loadDefinition(step, attempt, key) fetches a metric's display options. name(step) returns the
   * name of a step's target.
   */
  constructor(loadDefinition, name) {
    this.loadDefinition = loadDefinition;
    this.name = name;
  }

  clear() {
    this.lines.clear();
  }

  /** Adds points, and returns promises for any definitions that it starts to load. */
  add(points) {
    const pending = [];
    for (const { executionId, key, value, at } of points) {
      const id = `${executionId} ${key}`;
      let line = this.lines.get(id);
      if (!line) {
        const [step, attempt] = executionId.split(":").slice(1).map(Number);
        this.lines.set(id, (line = { id, step, attempt, key, x: [], y: [] }));
        const definitionKey = `${this.name(step)} ${key}`;
        if (!this.definitions.has(definitionKey)) {
          this.definitions.set(definitionKey, null);
          pending.push(
            this.loadDefinition(step, attempt, key)
              .catch(() => null)
              .then((definition) => this.definitions.set(definitionKey, definition ?? {})),
          );
        }
      }
      // Points are almost always in order, but replicas from other nodes may arrive late.
      let i = line.x.length;
      while (i > 0 && line.x[i - 1] > at) i--;
      line.x.splice(i, 0, at);
      line.y.splice(i, 0, value);
    }
    return pending;
  }

  /** Returns the charts, { title, lines }, and the progress bars, { line, name, done, total }. */
  charts() {
    const charts = new Map();
    const bars = [];
    for (const line of this.lines.values()) {
      const name = this.name(line.step);
      const definition = this.definitions.get(`${name} ${line.key}`);
      if (!definition) continue;
      if (definition.progress) {
        bars.push({ line, name, done: line.y.at(-1), total: definition.upper ?? 1 });
        continue;
      }
      const title = `${name} · ${definition.group ?? line.key}`;
      if (!charts.has(title)) charts.set(title, { title, lines: [] });
      charts.get(title).lines.push({ ...line, definition });
    }
    return { charts: [...charts.values()], bars };
  }
}

/**
 * Returns whether no more points can arrive for a run. Subscribes to the clock only during the
 * grace period.
 */
function isSettled(model) {
  if (!model.complete || model.summary.open) return false;
  const deadline = model.summary.end + GRACE_PERIOD;
  return now.peek() > deadline || now.value > deadline;
}

/** Fetches all points that a run has recorded. */
async function fetchPoints(run) {
  const points = [];
  for (let cursor = ""; cursor !== null;) {
    const page = JSON.parse(
      await getText(`/metrics?${new URLSearchParams({ run, after: cursor })}`),
    );
    points.push(...page.metrics);
    cursor = page.cursor;
  }
  return points;
}

/** Returns a run's points, and keeps them up to date while the component is mounted. */
export function usePoints(run, path, model) {
  const [, redraw] = useState(0);
  const finished = isSettled(model);
  const points = useMemo(
    () =>
      new Points(
        (step, attempt, key) =>
          get(`${path}/${step}`).then((doc) => doc.executions[attempt]?.metrics[key]),
        (step) => model.steps.get(step)?.name ?? `step ${step}`,
      ),
    [model, path],
  );
  useEffect(() => {
    let timer = 0;
    const scheduleDraw = () => {
      timer ||= setTimeout(() => {
        timer = 0;
        redraw((n) => n + 1);
      }, 250);
    };
    const addPoints = (batch) => {
      points.add(batch).forEach((pending) => pending.then(scheduleDraw));
      scheduleDraw();
    };
    let cancelled = false;
    const loadAll = () => {
      timer = 0;
      fetchPoints(run).then(
        (all) => {
          if (cancelled) return;
          points.clear();
          points.complete = true;
          addPoints(all);
        },
        () => {
          if (!cancelled) timer = setTimeout(loadAll, RETRY_DELAY);
        },
      );
    };
    if (finished) loadAll();
    const stop = finished
      ? () => {}
      : subscribe(`/metrics?run=${encodeURIComponent(run)}`, {
          decode: JSON.parse,
          onOpen: () => points.clear(), // a new connection replays all points
          onEvent: addPoints,
        });
    return () => {
      cancelled = true;
      stop();
      clearTimeout(timer);
    };
  }, [run, points, finished]);
  return points;
}

export function Metrics({ run, path, model, tabs }) {
  const points = usePoints(run, path, model);
  const { charts, bars } = points.charts();
  const inProgress = bars
    .filter(({ line }) => !model.steps.get(line.step)?.finished)
    .sort((a, b) => a.line.step - b.line.step);
  return html`
    <div class="timeline">
      <div class="strip">${tabs}</div>
      <div class="metrics">
        ${
          charts.length + inProgress.length === 0 &&
          html`
            <p class="muted">
              ${
                (points.lines.size > 0 && bars.length < points.lines.size) ||
                (isSettled(model) && !points.complete)
                  ? "Loading…"
                  : "No metrics recorded."
              }${" "}
              Steps record numbers with <code>Metric(NAME).record(NUMBER)</code>.
            </p>
          `
        }
        ${
          inProgress.length > 0 &&
          html`
            <section class="in-progress">
              <${Truncated}
                items=${inProgress}
                limit=${MAX_PROGRESS_BARS}
                noun="step"
                row=${({ line, name, done, total }) => html`
                  <p key=${line.id}>
                    <span>${name} <span class="muted">step ${line.step}</span></span>
                    <progress max=${total} value=${done} aria-label=${name}></progress>
                    <span class="muted">
                      ${done.toLocaleString("en")} of ${total.toLocaleString("en")}
                    </span>
                  </p>
                `}
              />
            </section>
          `
        }
        <${Charts} charts=${charts} />
      </div>
    </div>
  `;
}

export function Charts({ charts }) {
  return charts.map((chart) => html`<${Chart} key=${chart.title} ...${chart} />`);
}

const STROKES = ["--accent", "--text", "--faint"]; // for the metrics of a group
/**
 * Returns the uPlot options for the lines. Metrics with the same scale share an axis, and those
 * without a scale share the first.
 */
function plotOptions(lines) {
  const scales = [...new Set(lines.map((line) => line.definition.scale ?? "y"))];
  const keys = [...new Set(lines.map((line) => line.key))];
  const scaleDefinition = (scale) =>
    lines.find((line) => (line.definition.scale ?? "y") === scale).definition;
  const { groupLower, groupUpper, groupUnits } = lines[0].definition;
  const range = (lower, upper) => (_, from, to) => {
    const [low, high] = [lower ?? Math.min(from, upper ?? from), Math.max(upper ?? to, to)];
    return low < high
      ? [low, high + (upper === undefined || upper === null ? (high - low) * 0.05 : 0)]
      : [low - 1, low + 1];
  };
  return {
    // Focus highlights the line under the cursor.
    height: 190,
    legend: { show: false },
    focus: { alpha: 0.25 },
    cursor: { drag: { x: false, y: false }, focus: { prox: 30 } },
    scales: {
      x: {
        time: false,
        range: (_, from, to) => {
          const [a, b] = [groupLower ?? from, groupUpper ?? to];
          return a < b ? [a, b] : [a - 1, a + 1];
        },
      },
      ...Object.fromEntries(
        scales.map((scale) => [
          scale,
          { range: range(scaleDefinition(scale).lower, scaleDefinition(scale).upper) },
        ]),
      ),
    },
    axes: [
      { ...AXIS, label: groupUnits ?? undefined, labelSize: 16, size: 26 },
      ...scales.slice(0, 2).map((scale, i) => ({
        ...AXIS,
        scale,
        side: i ? 1 : 3,
        size: 62,
        grid: { ...AXIS.grid, show: i === 0 },
        values: (_, ticks) =>
          ticks.map(
            (n) =>
              `${n.toLocaleString("en")}${scaleDefinition(scale).units ? ` ${scaleDefinition(scale).units}` : ""}`,
          ),
      })),
    ],
    series: [
      { label: groupUnits ?? "at" },
      ...lines.map((line) => ({
        label: `${keys.length > 1 ? `${line.key}, ` : ""}step ${line.step}${line.attempt > 1 ? ` #${line.attempt}` : ""}`,
        scale: line.definition.scale ?? "y",
        width: 1.5,
        stroke: color(STROKES[keys.indexOf(line.key) % STROKES.length]),
        points: { show: line.x.length === 1 },
        spanGaps: true,
      })),
    ],
  };
}

/** Returns uPlot hooks that report the point under the cursor. */
function hoverHooks(onHover) {
  let focused = null; // the highlighted line
  const report = (plot) => {
    const { idx } = plot.cursor;
    const value = focused && plot.data[focused][idx];
    onHover(
      typeof value === "number"
        ? `${plot.series[focused].label}: ${value.toLocaleString("en", { maximumSignificantDigits: 5 })} at ${plot.data[0][idx].toLocaleString("en")}`
        : "",
    );
  };
  return {
    setCursor: [report],
    setSeries: [
      (plot, line) => {
        focused = line;
        report(plot);
      },
    ],
  };
}

function Chart({ title, lines: allLines }) {
  const [lines, more] = useTruncated(allLines, MAX_LINES, "line");
  const keys = [...new Set(lines.map((line) => line.key))];
  const [hovered, setHovered] = useState("");
  const box = usePlot({
    options: () => ({ ...plotOptions(lines), hooks: hoverHooks(setHovered) }),
    shape: lines.map((line) => line.id).join(),
    data: (Plot) => Plot.join(lines.map((line) => [line.x, line.y])),
    version: lines.reduce((sum, line) => sum + line.x.length, 0),
  });
  const caption = !more && lines.length > keys.length ? count(lines.length, "line") : "";
  return html`
    <section>
      <h3>
        ${title}
        ${
          (keys.length > 1 || !title.endsWith(keys[0])) &&
          keys.map(
            (key, i) => html`
              <span key=${key} class="key">
                <i style=${{ background: `var(${STROKES[i % STROKES.length]})` }}></i>${key}
              </span>
            `,
          )
        }
        <span class="muted">${hovered || caption}</span>
      </h3>
      <div ref=${box}></div>
      ${more}
    </section>
  `;
}
