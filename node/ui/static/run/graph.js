// The graph of a run: its steps from left to right, inside the steps that called them.

import { now } from "../connection.js";
import { count, duration } from "../format.js";
import { html, useEffect, useMemo, useRef, useState } from "../view.js";
import { countCalls, stateCountsText } from "./calls.js";
import { BOX_HEIGHT, curve, edgeId, layOut, layoutKey } from "./graph-layout.js";
import { buildGraph, outcomeTime } from "./graph-model.js";
import { withoutGaps } from "./idle-gaps.js";
import { Viewport } from "./viewport.js";

const NARROW_WIDTH = 560; // below this width, the graph flows from top to bottom
const DURATION_WIDTH = 76; // px for a duration such as "59 min 59 s"
const MAX_CAPTION = 24; // characters; longer counts by state use icons instead of words
const SHARE_ORDER = [
  "completed",
  "failed",
  "abandoned",
  "cancelled",
  "waiting",
  "running",
  "queued",
];

const EDGE_KINDS = {
  data: {
    label: "handle or stream passed",
    help: "The step received a handle or a stream from the other step as an argument",
    phrase: "Receives the result of",
  },
  order: {
    label: "called after (may use the result)",
    help: "Order only. A run does not record whether a result was passed on as a plain value",
    phrase: "Called after",
  },
};

/** Whether a node represents several calls. */
const isFolded = ({ steps }) => steps.length > 1 || steps[0].items > 0;

/** Returns the text that follows a node's name: its number of calls, or its arguments. */
function suffix(node) {
  if (isFolded(node)) return ` × ${countCalls(node.steps).toLocaleString("en")}`;
  const [{ argumentsText, name }] = node.steps;
  return argumentsText && name === node.name ? `(${argumentsText})` : "";
}

/** Estimates the width of a node's text. It ignores states, so that the layout of a live graph stays stable. */
function boxWidth(node) {
  const name = 48 + 8.5 * node.name.length;
  if (isFolded(node)) {
    return Math.max(190, Math.min(260, name) + 7.5 * suffix(node).length + DURATION_WIDTH);
  }
  const minWidth = node.steps[0].resultProvided ? 140 : 120;
  return Math.min(300, Math.max(minWidth, name + 7 * Math.min(14, suffix(node).length)));
}

/**
 * version changes with the model. select(item) receives a step, or a node with several steps, which
 * acts like a group in the timeline.
 */
export function Graph({ model, version, tabs, selected, select }) {
  const pane = useRef(null);
  const [{ dagre, failed }, setLibrary] = useState({});
  const [vertical, setVertical] = useState(false);
  useEffect(() => {
    import("../vendor/dagre.js").then(
      (module) => setLibrary({ dagre: module }),
      () => setLibrary({ failed: true }),
    );
    const element = pane.current;
    const observer = new ResizeObserver(() => setVertical(element.clientWidth < NARROW_WIDTH));
    observer.observe(element);
    return () => observer.disconnect();
  }, []);
  const graph = useMemo(() => buildGraph(model.current), [model, version]);
  const layout = useMemo(
    () => dagre && layOut(dagre, graph.root, boxWidth, vertical),
    [dagre, vertical, layoutKey(graph, boxWidth)],
  );
  const selectedStep = selected?.steps?.find((step) => model.current.has(step)) ?? selected;
  const active = graph.nodes.find((node) => node.steps.includes(selectedStep));
  const selectNode = (node) => select(node.steps.length > 1 ? node : node.steps[0]);
  // Nodes are rebuilt on every change, and a group from the timeline may be only part of a node.
  useEffect(() => {
    if (active && selected.steps && selected !== active) selectNode(active);
  }, [active, selected]);
  const drawnKinds = new Set(graph.nodes.flatMap((node) => node.edges.map((edge) => edge.kind)));
  const omitted = model.steps.size - model.current.size;
  return html`
    <div class="timeline graph" ref=${pane}>
      <div class="strip">${tabs}</div>
      ${
        layout
          ? html`
            <${Viewport} width=${layout.width} height=${layout.height} label="Graph">
              <${Nodes}
                model=${model}
                graph=${graph}
                layout=${layout}
                active=${active}
                selectNode=${selectNode}
              />
              <${Edges} graph=${graph} layout=${layout} vertical=${vertical} active=${active} />
            <//>
          `
          : failed
            ? html`<p class="problem page">The graph could not be loaded. Reload the page.</p>`
            : html`<p class="muted page">Loading…</p>`
      }
      <p class="legend muted">
        ${Object.entries(EDGE_KINDS).map(
          ([kind, { label, help }]) =>
            drawnKinds.has(kind) &&
            html`<span key=${kind} title=${help}><i class=${kind}></i>${label}</span>`,
        )}
        ${graph.level === "module" && html`<span>Grouped by module</span>`}
        ${omitted > 0 && html`<span>${count(omitted, "superseded step")} not shown</span>`}
      </p>
    </div>
  `;
}

function Edges({ graph, layout, vertical, active }) {
  return html`
    <svg width=${layout.width} height=${layout.height} aria-hidden="true">
      <marker id="arrow" viewBox="0 0 8 8" refX="7" refY="4" markerWidth="7" markerHeight="7"
        markerUnits="userSpaceOnUse" orient="auto">
        <path d="M0 0L8 4L0 8z" />
      </marker>
      ${graph.nodes
        .flatMap((node) => node.edges)
        .map(
          (edge) => html`
            <path
              key=${edgeId(edge)}
              class=${`${edge.kind} ${edge.from === active || edge.to === active ? "active" : ""}`}
              d=${curve(layout.paths.get(edgeId(edge)), vertical)}
              marker-end="url(#arrow)"
            />
          `,
        )}
    </svg>
  `;
}

/** The nodes are one tab stop. The arrow keys move through them in call order. */
function Nodes({ model, graph: { nodes, root }, layout, active, selectNode }) {
  const onKeyDown = (event) => {
    if (event.ctrlKey || event.metaKey || event.altKey) return;
    const boxes = [...event.currentTarget.querySelectorAll(".box")];
    const index = boxes.indexOf(event.target);
    const to = {
      ArrowRight: index + 1,
      ArrowDown: index + 1,
      j: index + 1,
      ArrowLeft: index - 1,
      ArrowUp: index - 1,
      k: index - 1,
      Home: 0,
      End: nodes.length - 1,
    }[event.key];
    if (to === undefined) return;
    event.preventDefault();
    if (!nodes[to]) return;
    boxes[to].focus({ preventScroll: true });
    boxes[to].scrollIntoView({ block: "nearest", inline: "nearest" });
    selectNode(nodes[to]);
  };
  const time = model.end(now.value);
  return html`
    <div onKeyDown=${onKeyDown}>
      ${nodes.map((node) => {
        const { x, y, width, height } = layout.rects.get(node.id);
        return html`
          <div
            key=${node.id}
            class=${`graph-node ${node.children.length > 0 ? "caller" : node.state} ${isFolded(node) ? "folded" : ""}`}
            style=${{ left: `${x}px`, top: `${y}px`, width: `${width}px`, height: `${height}px` }}
          >
            <${Box}
              node=${node}
              elapsed=${elapsedText(model, node, time)}
              pressed=${node === active}
              tabStop=${node === (active ?? root)}
              onClick=${() => selectNode(node)}
            />
          </div>
        `;
      })}
    </div>
  `;
}

/** Formats the duration of a node, or returns "" if it has not started. */
function elapsedText(model, { steps, sequential }, time) {
  // A called workflow runs elsewhere, so its step is never assigned to a node.
  const startTime = (step) => step.from || (step.last.resultAt ? step.last.createdAt : Infinity);
  const from = steps.reduce((min, step) => Math.min(min, startTime(step)), Infinity);
  if (from === Infinity) return "";
  // Other tasks of a loop run between sequential calls, so the call durations are summed.
  if ((steps.length === 1 || sequential) && steps[0].from) {
    return duration(steps.reduce((sum, step) => sum + model.elapsed(step, time), 0));
  }
  const last = steps.reduce((max, step) => Math.max(max, outcomeTime(step.last)), 0);
  const to = last === Infinity ? time : last;
  const start = to > model.from ? Math.max(from, model.from) : from;
  return duration(withoutGaps(model.gaps, to) - withoutGaps(model.gaps, start));
}

/** Describes the edges that lead to a node, for tooltips and screen readers. */
function describeInputs(node) {
  return Object.entries(EDGE_KINDS).flatMap(([kind, { phrase }]) => {
    const edges = node.parent?.edges.filter((edge) => edge.to === node && edge.kind === kind) ?? [];
    return edges.length > 0 ? `${phrase} ${edges.map((edge) => edge.from.name).join(", ")}` : [];
  });
}

function Box({ node, elapsed, pressed, tabStop, onClick }) {
  const { name, steps, counts, state } = node;
  const folded = isFolded(node);
  const retried = steps.filter((step) => step.retried).length;
  const provided = steps.filter((step) => step.resultProvided).length;
  const notes = [
    Object.keys(counts).length > 1
      ? stateCountsText(counts)
      : (folded || state !== "completed") && state,
    !folded && !provided && elapsed,
    provided > 0 && (folded ? `${provided.toLocaleString("en")} provided` : "result provided"),
    retried > 0 && (folded ? `${retried.toLocaleString("en")} retried` : "retried"),
    node.recursive && "recursive",
    node.chained ? "chained" : node.sequential && "sequential",
  ].filter(Boolean);
  const caption = notes.join(" · ") || state;
  const shares = SHARE_ORDER.filter((s) => counts[s]);
  const label = `${name}${suffix(node)}`;
  const description = [
    `${label}: ${caption}`,
    ...describeInputs(node),
    node.chained && "Its steps pass results to each other",
    node.sequential && "Each call was made after the previous one had finished",
    node.parent && `Called by ${node.parent.name}`,
  ];
  return html`
    <button
      class="box"
      style=${{ height: `${BOX_HEIGHT - 2}px` }}
      aria-pressed=${pressed}
      tabindex=${tabStop ? 0 : -1}
      title=${description.filter(Boolean).join("\n")}
      onClick=${onClick}
    >
      <i class=${`state ${state}`} role="img" aria-label=${state}></i>
      <span class="label"><b>${name}</b>${suffix(node)}</span>
      <small>${folded && elapsed}</small>
      <span class="caption">
        ${
          shares.length > 1 && caption.length > MAX_CAPTION
            ? shares.map(
                (s) => html`
                  <span key=${s}>
                    <i class=${`state ${s}`} role="img" aria-label=${s}></i>
                    ${counts[s].toLocaleString("en")}
                  </span>
                `,
              )
            : caption
        }
      </span>
      ${
        folded &&
        html`
          <span class="shares">
            ${shares.map((s) => html`<i key=${s} class=${s} style=${{ flexGrow: counts[s] }}></i>`)}
          </span>
        `
      }
    </button>
  `;
}
