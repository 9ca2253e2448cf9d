// Points are grouped into lines and charts according to their definitions.
import assert from "node:assert/strict";

globalThis.document = { hidden: true };
globalThis.addEventListener = () => {};
const { Points } = await import("./run/metrics.js");

const requested = [];
const definitions = {
  loss: { group: "quality" },
  score: { group: "quality" },
  progress: { progress: true, upper: 50 },
};
const points = new Points(
  async (step, attempt, key) => {
    requested.push(`${step}:${attempt} ${key}`);
    return definitions[key];
  },
  (step) => (step === 1 ? "flow" : "train"),
);
const point = (step, key, at, value) => ({ executionId: `Rx:${step}:1`, key, at, value });
const pending = points.add([
  point(2, "loss", 0, 9),
  point(2, "loss", 2, 7),
  point(3, "loss", 0, 8),
  point(2, "score", 0, 1),
  point(3, "progress", 1, 20),
  point(1, "other", 0, 5),
]);
// Empty until the definitions are loaded.
assert.deepEqual(points.charts(), { charts: [], bars: [] });
await Promise.all(pending);
points.add([point(2, "loss", 1, 8)]); // late
// Once for each target.
assert.deepEqual(requested, ["2:1 loss", "2:1 score", "3:1 progress", "1:1 other"]);
const { charts, bars } = points.charts();
assert.deepEqual(
  charts.map((c) => [c.title, c.lines.map((l) => `${l.step} ${l.key}`)]),
  [
    ["train · quality", ["2 loss", "3 loss", "2 score"]],
    ["flow · other", ["1 other"]],
  ],
);
assert.deepEqual(
  [charts[0].lines[0].x, charts[0].lines[0].y],
  [
    [0, 1, 2],
    [9, 8, 7],
  ],
);
assert.deepEqual(
  bars.map((b) => [b.name, b.done, b.total]),
  [["train", 20, 50]],
);
process.stdout.write("passed");
process.exit();
