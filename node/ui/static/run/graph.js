// The graph of a run: which step got the result of which other one, and which step called which.

import { now } from "../connection.js";
import { duration } from "../format.js";
import { html, useEffect, useMemo, useRef, useState } from "../view.js";
import { callsOf, times } from "./model.js";

/** The ways to make boxes, each with how many there may be: one for each step, for each target, or for each module. */
const LEVELS = [
  { most: 12, key: (s) => `step ${s.number}`, name: (s) => s.name },
  { most: 40, key: (s) => `${s.module}/${s.name}`, name: (s) => s.name },
  { most: Infinity, key: (s) => s.module, name: (s) => s.module },
];
const WORST = ["waiting", "failed", "abandoned", "running", "queued", "cancelled"];

/**
 * The graph of steps: boxes by key, { key, name, steps, state, note }, and edges, { from, to, calls }. An edge leads from a result to the step that
 * was given it. Steps that were given none have one from the step that called them, so that a chain is drawn as a chain.
 */
export function graphOf(steps) {
  const { key, name } = LEVELS.find(
    (level) => new Set([...steps.values()].map(level.key)).size <= level.most,
  );
  const boxes = new Map();
  const flows = new Map();
  const calls = new Map();
  const add = (edges, other, to, called) => {
    const from = other && key(other);
    if (from && from !== to) edges.set(`${from} → ${to}`, { from, to, calls: called });
  };
  for (const step of steps.values()) {
    const to = key(step);
    if (!boxes.has(to)) boxes.set(to, { key: to, name: name(step), steps: [] });
    boxes.get(to).steps.push(step);
    for (const number of step.uses) add(flows, steps.get(number), to, false);
    add(calls, steps.get(step.parent), to, true);
  }
  const given = new Set([...flows.values()].map((edge) => edge.to));
  for (const [id, edge] of calls) if (!given.has(edge.to)) flows.set(id, edge);
  return { boxes, edges: [...flows.values()] };
}

/** What a box says beside its name. */
function note({ steps }, time) {
  const counts = {};
  for (const s of steps) counts[s.state] = (counts[s.state] ?? 0) + 1;
  const state = WORST.find((s) => counts[s]) ?? "completed";
  const from = Math.min(...steps.map((s) => s.from || Infinity));
  const to = steps.some((s) => !s.to) ? time : Math.max(...steps.map((s) => s.to));
  const took = Number.isFinite(from) ? duration(to - from) : "";
  if (steps.length === 1) {
    return { state, text: [steps[0].items && times(steps), took].filter(Boolean).join(" · ") };
  }
  return {
    state,
    took,
    text: `× ${callsOf(steps).toLocaleString("en")}${state === "completed" ? "" : ` · ${counts[state].toLocaleString("en")} ${state}`}`,
  };
}

const HEIGHT = 46;
const widthOf = (name) => Math.min(280, Math.max(162, 86 + 7.5 * name.length));

/** Places the boxes. The library is loaded with the first graph. */
function place({ Graph: Layout, layout }, { boxes, edges }, down) {
  const graph = new Layout()
    .setGraph({ rankdir: down ? "TB" : "LR", nodesep: 18, ranksep: 36, marginx: 20, marginy: 20 })
    .setDefaultEdgeLabel(() => ({}));
  for (const { key, name } of boxes.values()) {
    graph.setNode(key, { width: widthOf(name), height: HEIGHT });
  }
  for (const { from, to } of edges) graph.setEdge(from, to);
  layout(graph);
  return graph;
}

/** A smooth line through points. */
function line([first, ...rest]) {
  const middle = (a, b) => `${(a.x + b.x) / 2} ${(a.y + b.y) / 2}`;
  const last = rest.at(-1);
  return `M${first.x} ${first.y}${rest
    .slice(0, -1)
    .map(
      (p, i) =>
        `Q${p.x} ${p.y} ${i === rest.length - 2 ? `${last.x} ${last.y}` : middle(p, rest[i + 1])}`,
    )
    .join("")}${rest.length === 1 ? `L${last.x} ${last.y}` : ""}`;
}

/** version changes with the model. select(item) is told which box a person chooses: it has steps, as a folded row of the timeline. */
export function Graph({ model, version, tabs, selected, select }) {
  const area = useRef(null);
  const [dagre, setDagre] = useState(null);
  const [down, setDown] = useState(false);
  useEffect(() => {
    import("../vendor/dagre.js").then(setDagre, () => {});
    setDown(area.current.clientWidth < 560);
  }, []);
  const graph = useMemo(() => graphOf(model.steps), [model, version]);
  const shape = [...graph.boxes.keys(), ...graph.edges.map((e) => `${e.from} ${e.to}`), down].join(
    "\n",
  );
  const placed = useMemo(() => dagre && place(dagre, graph, down), [dagre, shape]);
  const { width, height } = placed?.graph() ?? {};
  const root = placed?.node([...graph.boxes.keys()][0]);
  useEffect(() => {
    if (root) area.current.scrollLeft = root.x - area.current.clientWidth / 2;
  }, [placed]); // a wide one begins at the workflow
  const time = model.end(now.value);
  return html`
    <div class="timeline">
      <div class="strip">
        ${tabs}
        <span class="quiet legend"><i></i> result <i class="calls"></i> call</span>
      </div>
      <div class="graph" ref=${area}>
        ${
          placed &&
          html`
            <div style=${{ width: `${width}px`, height: `${height}px` }}>
              <svg width=${width} height=${height} aria-hidden="true">
                <defs>
                  <marker
                    id="arrow"
                    viewBox="0 0 8 8"
                    refX="7"
                    refY="4"
                    markerWidth="7"
                    markerHeight="7"
                    orient="auto"
                  >
                    <path d="M0 0L8 4L0 8z" />
                  </marker>
                </defs>
                ${graph.edges.map(
                  (e) => html`
                    <path
                      key=${`${e.from} ${e.to}`}
                      class=${e.calls ? "calls" : ""}
                      d=${line(placed.edge(e.from, e.to).points)}
                      marker-end="url(#arrow)"
                    />
                  `,
                )}
              </svg>
              ${[...graph.boxes.values()].map(
                (box) => html`
                  <${Box}
                    key=${box.key}
                    box=${box}
                    at=${placed.node(box.key)}
                    time=${time}
                    chosen=${box.steps.includes(selected?.steps?.[0] ?? selected)}
                    select=${select}
                  />
                `,
              )}
            </div>
          `
        }
        ${!placed && html`<p class="quiet page">Loading…</p>`}
      </div>
    </div>
  `;
}

function Box({ box, at, time, chosen, select }) {
  const { state, took, text } = note(box, time);
  return html`
    <button
      class="box"
      aria-pressed=${chosen}
      title=${box.name}
      onClick=${() => select(box)}
      style=${{
        left: `${at.x - at.width / 2}px`,
        top: `${at.y - at.height / 2}px`,
        width: `${at.width}px`,
        height: `${at.height}px`,
      }}
    >
      <i class=${`state ${state}`} title=${state}></i>
      <b>${box.name}</b>
      <small>${took}</small>
      <span>${text}</span>
    </button>
  `;
}
