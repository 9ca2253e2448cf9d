// What the steps of a run record while they work: a chart for each metric or group of metrics, and a bar for progress.

import { follow, get, read } from "../api.js";
import { now } from "../connection.js";
import { count } from "../format.js";
import { html, useEffect, useMemo, useRef, useState } from "../view.js";

const DRAWN = 50; // lines of one chart
const LISTED = 8; // progress bars
const LATE = 5000; // ms after the end of a run in which its last points arrive
const AGAIN = 3000; // ms until what could not be read is tried again

/** The recorded points of a run: a line for each metric of each execution. */
export class Points {
  lines = new Map(); // by execution and key: { step, attempt, key, x, y }
  whole = false; // whether all of a run that is over are there
  definitions = new Map(); // by target and key; null until it is read

  /** define(step, attempt, key) reads how a metric is drawn, name(step) gives the name of a step's target. */
  constructor(define, name) {
    Object.assign(this, { define, name });
  }

  clear() {
    this.lines.clear();
  }

  /** Takes points, and gives promises for the definitions that are read because of them. */
  add(points) {
    const reading = [];
    for (const { executionId, key, value, at } of points) {
      const id = `${executionId} ${key}`;
      let line = this.lines.get(id);
      if (!line) {
        const [step, attempt] = executionId.split(":").slice(1).map(Number);
        this.lines.set(id, (line = { id, step, attempt, key, x: [], y: [] }));
        const kind = `${this.name(step)} ${key}`;
        if (!this.definitions.has(kind)) {
          this.definitions.set(kind, null);
          reading.push(
            this.define(step, attempt, key)
              .catch(() => null)
              .then((found) => this.definitions.set(kind, found ?? {})),
          );
        }
      }
      let i = line.x.length; // nearly always in order, but copies of other nodes may arrive late
      while (i > 0 && line.x[i - 1] > at) i--;
      line.x.splice(i, 0, at);
      line.y.splice(i, 0, value);
    }
    return reading;
  }

  /** The charts, { title, lines }, and what is under way, { line, share }. */
  charts() {
    const charts = new Map();
    const bars = [];
    for (const line of this.lines.values()) {
      const name = this.name(line.step);
      const definition = this.definitions.get(`${name} ${line.key}`);
      if (!definition) continue;
      if (definition.progress) {
        bars.push({ line, name, done: line.y.at(-1), all: definition.upper ?? 1 });
        continue;
      }
      const title = `${name} · ${definition.group ?? line.key}`;
      if (!charts.has(title)) charts.set(title, { title, lines: [] });
      charts.get(title).lines.push({ ...line, definition });
    }
    return { charts: [...charts.values()], bars };
  }
}

/** Whether nothing new of a run can arrive any more, so that there is nothing to follow. Only a component that waits for that reads the time. */
function ended(model) {
  if (!model.complete || model.summary.open) return false;
  const since = model.summary.end + LATE;
  return now.peek() > since || now.value > since;
}

/** All points that a run has recorded. */
async function recorded(run) {
  const all = [];
  for (let cursor = ""; cursor !== null;) {
    const page = JSON.parse(await read(`/metrics?${new URLSearchParams({ run, after: cursor })}`));
    all.push(...page.metrics);
    cursor = page.cursor;
  }
  return all;
}

/** The points of a run, which arrive while a component shows them. */
export function usePoints(run, path, model) {
  const [, redraw] = useState(0);
  const over = ended(model);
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
    const soon = () => {
      timer ||= setTimeout(() => {
        timer = 0;
        redraw((n) => n + 1);
      }, 250);
    };
    const take = (some) => {
      points.add(some).forEach((reading) => reading.then(soon));
      soon();
    };
    let left = false;
    const once = () => {
      timer = 0;
      recorded(run).then(
        (all) => {
          if (left) return;
          points.clear();
          points.whole = true;
          take(all);
        },
        () => {
          if (!left) timer = setTimeout(once, AGAIN);
        },
      );
    };
    if (over) once();
    const stop = over
      ? () => {}
      : follow(`/metrics?run=${encodeURIComponent(run)}`, {
          read: JSON.parse,
          opened: () => points.clear(), // a new connection begins with everything again
          event: take,
        });
    return () => {
      left = true;
      stop();
      clearTimeout(timer);
    };
  }, [run, points, over]);
  return points;
}

export function Metrics({ run, path, model, tabs }) {
  const points = usePoints(run, path, model);
  const { charts, bars } = points.charts();
  const going = bars
    .filter(({ line }) => !model.steps.get(line.step)?.over)
    .sort((a, b) => a.line.step - b.line.step);
  return html`
    <div class="timeline">
      <div class="strip">${tabs}</div>
      <div class="metrics">
        ${
          charts.length + going.length === 0 &&
          html`
            <p class="quiet">
              ${
                (points.lines.size > 0 && bars.length < points.lines.size) ||
                (ended(model) && !points.whole)
                  ? "Loading…"
                  : "Nothing is recorded."
              }${" "}
              Steps record numbers with <code>Metric(NAME).record(NUMBER)</code>.
            </p>
          `
        }
        ${
          going.length > 0 &&
          html`
            <section class="going">
              ${going.slice(0, LISTED).map(
                ({ line, name, done, all }) => html`
                  <p key=${line.id}>
                    <span>${name} <span class="quiet">step ${line.step}</span></span>
                    <progress max=${all} value=${done} aria-label=${name}></progress>
                    <span class="quiet">
                      ${done.toLocaleString("en")} of ${all.toLocaleString("en")}
                    </span>
                  </p>
                `,
              )}
              ${
                going.length > LISTED &&
                html`<p class="quiet">and ${count(going.length - LISTED, "step")} more</p>`
              }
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

const STROKES = ["--accent", "--text", "--faint"]; // of the metrics of a group
const colour = (name) => () => getComputedStyle(document.documentElement).getPropertyValue(name);

/** What the library needs to know of the lines. Metrics that name the same scale share an axis; those without a name share the first. */
function options(lines, width) {
  const scales = [...new Set(lines.map((line) => line.definition.scale ?? "y"))];
  const keys = [...new Set(lines.map((line) => line.key))];
  const of = (scale) => lines.find((line) => (line.definition.scale ?? "y") === scale).definition;
  const { groupLower, groupUpper, groupUnits } = lines[0].definition;
  const axis = {
    stroke: colour("--quiet"),
    grid: { stroke: colour("--line"), width: 1 },
    ticks: { show: false },
    font: "11px system-ui",
  };
  const range = (lower, upper) => (_, from, to) => {
    const [low, high] = [lower ?? Math.min(from, upper ?? from), Math.max(upper ?? to, to)];
    return low < high
      ? [low, high + (upper === undefined || upper === null ? (high - low) * 0.05 : 0)]
      : [low - 1, low + 1];
  };
  return {
    width,
    height: 190,
    legend: { show: false },
    focus: { alpha: 0.25 },
    cursor: { drag: { x: false, y: false }, focus: { prox: 30 } }, // the line under the mouse stands out
    scales: {
      x: {
        time: false,
        range: (_, from, to) => {
          const [a, b] = [groupLower ?? from, groupUpper ?? to];
          return a < b ? [a, b] : [a - 1, a + 1];
        },
      },
      ...Object.fromEntries(
        scales.map((scale) => [scale, { range: range(of(scale).lower, of(scale).upper) }]),
      ),
    },
    axes: [
      { ...axis, label: groupUnits ?? undefined, labelSize: 16, size: 26 },
      ...scales.slice(0, 2).map((scale, i) => ({
        ...axis,
        scale,
        side: i ? 1 : 3,
        size: 62,
        grid: { ...axis.grid, show: i === 0 },
        values: (_, marks) =>
          marks.map(
            (n) => `${n.toLocaleString("en")}${of(scale).units ? ` ${of(scale).units}` : ""}`,
          ),
      })),
    ],
    series: [
      { label: groupUnits ?? "at" },
      ...lines.map((line) => ({
        label: `${keys.length > 1 ? `${line.key}, ` : ""}step ${line.step}${line.attempt > 1 ? ` #${line.attempt}` : ""}`,
        scale: line.definition.scale ?? "y",
        width: 1.5,
        stroke: colour(STROKES[keys.indexOf(line.key) % STROKES.length]),
        points: { show: line.x.length === 1 },
        spanGaps: true,
      })),
    ],
  };
}

/** Hooks that tell what the mouse points at. */
function pointing(tell) {
  let at = null; // the line that stands out
  const say = (plot) => {
    const { idx } = plot.cursor;
    const value = at && plot.data[at][idx];
    tell(
      typeof value === "number"
        ? `${plot.series[at].label}: ${value.toLocaleString("en", { maximumSignificantDigits: 5 })} at ${plot.data[0][idx].toLocaleString("en")}`
        : "",
    );
  };
  return {
    setCursor: [say],
    setSeries: [
      (plot, line) => {
        at = line;
        say(plot);
      },
    ],
  };
}

function Chart({ title, lines: all }) {
  const box = useRef(null);
  const plot = useRef(null);
  const [library, setLibrary] = useState(null);
  const lines = all.slice(0, DRAWN);
  const keys = [...new Set(lines.map((line) => line.key))];
  const [pointed, point] = useState("");
  const shape = lines.map((line) => line.id).join();
  useEffect(() => {
    import("../vendor/uplot.js").then(setLibrary, () => {});
  }, []);
  const data = () => library.default.join(lines.map((line) => [line.x, line.y]));
  useEffect(() => {
    if (!library) return undefined;
    plot.current = new library.default(
      { ...options(lines, box.current.clientWidth), hooks: pointing(point) },
      data(),
      box.current,
    );
    const sizes = new ResizeObserver(() =>
      plot.current.setSize({ width: box.current.clientWidth, height: 190 }),
    );
    sizes.observe(box.current);
    const scheme = matchMedia("(prefers-color-scheme: dark)");
    const redraw = () => plot.current.redraw();
    scheme.addEventListener("change", redraw);
    return () => {
      scheme.removeEventListener("change", redraw);
      sizes.disconnect();
      plot.current.destroy();
      plot.current = null;
    };
  }, [library, shape]);
  const size = lines.reduce((sum, line) => sum + line.x.length, 0);
  useEffect(() => {
    plot.current?.setData(data());
  }, [size]);
  const about =
    all.length > DRAWN
      ? `the first ${DRAWN} of ${count(all.length, "line")}`
      : all.length > keys.length
        ? count(all.length, "line")
        : "";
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
        <span class="quiet">${pointed || about}</span>
      </h3>
      <div ref=${box}></div>
    </section>
  `;
}
