// The graph of a run: data dependencies and calls between steps.

import { now } from "../connection.js";
import { duration } from "../format.js";
import { html, useEffect, useMemo, useRef, useState } from "../view.js";
import { callCountText, countCalls } from "./model.js";

/**
 * Levels of detail, each with its maximum number of boxes: one box per step, per target or per
 * module.
 */
const LEVELS = [
  { max: 12, key: (s) => `step ${s.number}`, name: (s) => s.name },
  { max: 40, key: (s) => `${s.module}/${s.name}`, name: (s) => s.name },
  { max: Infinity, key: (s) => s.module, name: (s) => s.module },
];
const STATE_PRIORITY = ["waiting", "failed", "abandoned", "running", "queued", "cancelled"];

/**
 * Returns boxes, { key, name, steps } by key, and edges, { from, to, calls }. An edge leads from a
 * result to the step that received it. Steps that received no result get an edge from their caller,
 * so that a chain is drawn as a chain.
 */
export function buildGraph(steps) {
  const { key, name } = LEVELS.find(
    (level) => new Set([...steps.values()].map(level.key)).size <= level.max,
  );
  const boxes = new Map();
  const dataEdges = new Map();
  const callEdges = new Map();
  const add = (edges, source, to, isCall) => {
    const from = source && key(source);
    if (from && from !== to) edges.set(`${from} → ${to}`, { from, to, calls: isCall });
  };
  for (const step of steps.values()) {
    const to = key(step);
    if (!boxes.has(to)) boxes.set(to, { key: to, name: name(step), steps: [] });
    boxes.get(to).steps.push(step);
    for (const number of step.uses) add(dataEdges, steps.get(number), to, false);
    add(callEdges, steps.get(step.parent), to, true);
  }
  const hasInput = new Set([...dataEdges.values()].map((edge) => edge.to));
  for (const [id, edge] of callEdges) if (!hasInput.has(edge.to)) dataEdges.set(id, edge);
  return { boxes, edges: [...dataEdges.values()] };
}

/** Returns the state and caption of a box. */
function summarize({ steps }, time) {
  const counts = {};
  for (const s of steps) counts[s.state] = (counts[s.state] ?? 0) + 1;
  const state = STATE_PRIORITY.find((s) => counts[s]) ?? "completed";
  const from = Math.min(...steps.map((s) => s.from || Infinity));
  const to = steps.some((s) => !s.to) ? time : Math.max(...steps.map((s) => s.to));
  const elapsed = Number.isFinite(from) ? duration(to - from) : "";
  if (steps.length === 1) {
    return {
      state,
      text: [steps[0].items && callCountText(steps), elapsed].filter(Boolean).join(" · "),
    };
  }
  return {
    state,
    elapsed,
    text: `× ${countCalls(steps).toLocaleString("en")}${state === "completed" ? "" : ` · ${counts[state].toLocaleString("en")} ${state}`}`,
  };
}

const HEIGHT = 46;
const boxWidth = (name) => Math.min(280, Math.max(162, 86 + 7.5 * name.length));

/** Positions the boxes with dagre, which is loaded on first use. */
function layOut({ Graph: Layout, layout }, { boxes, edges }, vertical) {
  const graph = new Layout()
    .setGraph({
      rankdir: vertical ? "TB" : "LR",
      nodesep: 18,
      ranksep: 36,
      marginx: 20,
      marginy: 20,
    })
    .setDefaultEdgeLabel(() => ({}));
  for (const { key, name } of boxes.values()) {
    graph.setNode(key, { width: boxWidth(name), height: HEIGHT });
  }
  for (const { from, to } of edges) graph.setEdge(from, to);
  layout(graph);
  return graph;
}

/** Returns a smooth SVG path through the points. */
function smoothPath([first, ...rest]) {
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

/**
 * version changes with the model. select(item) receives the clicked box, which has steps like a
 * group in the timeline.
 */
export function Graph({ model, version, tabs, selected, select }) {
  const area = useRef(null);
  const [dagre, setDagre] = useState(null);
  const [vertical, setVertical] = useState(false);
  useEffect(() => {
    import("../vendor/dagre.js").then(setDagre, () => {});
    setVertical(area.current.clientWidth < 560);
  }, []);
  const graph = useMemo(() => buildGraph(model.steps), [model, version]);
  const shape = [
    ...graph.boxes.keys(),
    ...graph.edges.map((e) => `${e.from} ${e.to}`),
    vertical,
  ].join("\n");
  const positions = useMemo(() => dagre && layOut(dagre, graph, vertical), [dagre, shape]);
  const { width, height } = positions?.graph() ?? {};
  const root = positions?.node([...graph.boxes.keys()][0]);
  // Center a wide graph on the workflow.
  useEffect(() => {
    if (root) area.current.scrollLeft = root.x - area.current.clientWidth / 2;
  }, [positions]);
  const time = model.end(now.value);
  return html`
    <div class="timeline">
      <div class="strip">
        ${tabs}
        <span class="muted legend"><i></i> result <i class="calls"></i> call</span>
      </div>
      <div class="graph" ref=${area}>
        ${
          positions &&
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
                      d=${smoothPath(positions.edge(e.from, e.to).points)}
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
                    rect=${positions.node(box.key)}
                    time=${time}
                    selected=${box.steps.includes(selected?.steps?.[0] ?? selected)}
                    select=${select}
                  />
                `,
              )}
            </div>
          `
        }
        ${!positions && html`<p class="muted page">Loading…</p>`}
      </div>
    </div>
  `;
}

function Box({ box, rect, time, selected, select }) {
  const { state, elapsed, text } = summarize(box, time);
  return html`
    <button
      class="box"
      aria-pressed=${selected}
      title=${box.name}
      onClick=${() => select(box)}
      style=${{
        left: `${rect.x - rect.width / 2}px`,
        top: `${rect.y - rect.height / 2}px`,
        width: `${rect.width}px`,
        height: `${rect.height}px`,
      }}
    >
      <i class=${`state ${state}`} title=${state}></i>
      <b>${box.name}</b>
      <small>${elapsed}</small>
      <span>${text}</span>
    </button>
  `;
}
