// The boxes and edges of a run's graph.
import assert from "node:assert/strict";

globalThis.document = { hidden: true };
globalThis.addEventListener = () => {};
const { buildGraph } = await import("./run/graph.js");

const step = (number, name, parent, uses = [], module = "m") => [
  number,
  { number, name, module, parent, uses },
];
const edges = (graph) => graph.edges.map((e) => `${e.from} ${e.calls ? "calls" : "feeds"} ${e.to}`);

// A small run has one box per step. A step that received a result has no edge from its caller.
const small = buildGraph(
  new Map([step(1, "flow", 0), step(2, "load", 1), step(3, "load", 1), step(4, "join", 1, [2, 3])]),
);
assert.deepEqual([...small.boxes.keys()], ["step 1", "step 2", "step 3", "step 4"]);
assert.deepEqual(edges(small).sort(), [
  "step 1 calls step 2",
  "step 1 calls step 3",
  "step 2 feeds step 4",
  "step 3 feeds step 4",
]);

// A large run has one box per target, without self-edges.
const many = buildGraph(
  new Map([
    step(1, "flow", 0),
    ...Array.from({ length: 500 }, (_, i) => step(i + 2, "walk", i + 1)),
  ]),
);
assert.deepEqual(
  [...many.boxes.values()].map((b) => [b.name, b.steps.length]),
  [
    ["flow", 1],
    ["walk", 500],
  ],
);
assert.deepEqual(edges(many), ["m/flow calls m/walk"]);

// With more than 40 targets, there is one box per module.
const wide = buildGraph(
  new Map([
    step(1, "flow", 0),
    ...Array.from({ length: 50 }, (_, i) => step(i + 2, `task${i}`, 1, [], "tasks")),
  ]),
);
assert.deepEqual([...wide.boxes.keys()], ["m", "tasks"]);
process.stdout.write("passed");
process.exit();
