// Finding and formatting the streams of values and runs.
import assert from "node:assert/strict";

globalThis.document = { hidden: true, addEventListener() {} };
globalThis.location = { hash: "" };
globalThis.addEventListener = () => {};
const { pretty, findStreams } = await import("./values.js");
const { listStreams } = await import("./run/streams.js");

const rows = { type: "stream", id: "R:1_0" };
const part = { type: "stream", id: "R:2_1", stride: { start: 1, stop: null, step: 3 } };
const value = [
  1,
  { type: "dict", items: ["a", rows, "b", { type: "tuple", items: [part, rows, null, "stream"] }] },
];
assert.deepEqual(findStreams(value), ["R:1_0", "R:2_1"]);
assert.deepEqual(findStreams(null), []);
assert.equal(pretty([rows, part]), "[<stream R:1_0>, <stream R:2_1[1::3]>]");

const steps = new Map([
  [1, { number: 1, streams: {} }],
  [2, { number: 2, streams: { "R:2_0": "open", "R:2_1": "complete" } }],
  [3, { number: 3, streams: { "R:3_0": "paused" } }],
]);
assert.deepEqual(
  listStreams(steps).map(({ id, step, state }) => `${id} ${step.number} ${state}`),
  ["R:3_0 3 paused", "R:2_0 2 open", "R:2_1 2 complete"],
);
process.stdout.write("passed");
process.exit();
