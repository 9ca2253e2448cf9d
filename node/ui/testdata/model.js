// The rows and times of a run.
import assert from "node:assert/strict";
import { Model } from "./run/model.js";

const attempt = (number, assignedAt, completedAt) => ({
  number,
  status: completedAt ? "completed" : "running",
  createdAt: assignedAt,
  assignedAt,
  completedAt,
});
const again = new Model();
again.merge({
  run: { createdAt: 1000 },
  steps: { 1: { module: "m", target: "flow", attempts: [attempt(1, 1001, 1500)] } },
});
assert.deepEqual([again.from, again.took(again.root, 0)], [1000, 499]);
again.merge({
  steps: {
    1: {
      module: "m",
      target: "flow",
      rerunAt: 9000,
      attempts: [attempt(1, 1001, 1500), attempt(2, 9002)],
    },
  },
});
assert.deepEqual([again.from, again.took(again.root, 9500), again.end(0)], [9000, 500, 9001]);
assert.equal(again.took({ from: 1100, to: 1300 }, 9500), 200, "a step that ended before");

const alike = new Model(); // two modules have a function of the same name
const steps = { 1: { module: "m", target: "flow", attempts: [attempt(1, 1001)] } };
for (let i = 2; i < 10; i++) {
  steps[i] = {
    module: i % 2 ? "a" : "b",
    target: "fetch",
    parent: 1,
    attempts: [attempt(1, 1001 + i, 2000)],
  };
}
alike.merge({ run: { createdAt: 1000 }, steps });
assert.equal(new Set(alike.rows().map((row) => row.item.key)).size, 3);

const differing = (...calls) => {
  // the rows of equal steps begin with the argument in which they differ
  const model = new Model();
  model.merge({
    run: { createdAt: 0 },
    steps: {
      1: steps[1],
      ...Object.fromEntries(calls.map((given, i) => [i + 2, { ...steps[2], arguments: given }])),
    },
  });
  return model.rows()[1].item.steps.map((step) => step.differs);
};
assert.deepEqual(differing('"db", 10', '"db", 11', '"db", 12', '"db", 1'), [
  "…, 10",
  "…, 11",
  "…, 12",
  "…, 1",
]);
assert.deepEqual(differing("10, 1", "11, 1", "12, 1", undefined), [
  "10, 1",
  "11, 1",
  "12, 1",
  undefined,
]);

const slow = new Model(); // only what still goes on can take too long
const usually = (ms) => {
  slow.usual = { "m/load": { medianMs: ms } };
};
slow.merge({
  run: { createdAt: 0 },
  steps: { 1: { module: "m", target: "load", attempts: [attempt(1, 1000, null)] } },
});
usually(2000);
assert.equal(slow.slowness(slow.root, 20_000), 10);
assert.equal(slow.slowness(slow.root, 5000), 0);
usually(10);
assert.equal(slow.slowness(slow.root, 4000), 0); // nobody minds some seconds
slow.usual = null;
assert.equal(slow.slowness(slow.root, 20_000), 0);

slow.merge({
  steps: {
    2: {
      module: "m",
      target: "read",
      parent: 1,
      attempts: [attempt(1, 1000, 2000), attempt(2, 60_000, 60_500)],
    },
  },
});
assert.equal(slow.took(slow.steps.get(2), 90_000), 1500); // without the time between its attempts

process.stdout.write("passed");
