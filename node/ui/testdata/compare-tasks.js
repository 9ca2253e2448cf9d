// Comparing two runs task by task.
import assert from "node:assert/strict";
import { compareTasks } from "./run/compare-tasks.js";

const run = (...steps) => ({
  steps: new Map(
    steps.map(([name, ms, state = "completed"], i) => [
      i,
      { module: "m", name, state, last: { assignedAt: 1000, completedAt: ms && 1000 + ms } },
    ]),
  ),
});
const rows = compareTasks(
  run(["load", 2000], ["read", 100], ["read", 300], ["read", 200], ["old", 5]),
  run(["load", 9000], ["read", 260], ["read", 0, "running"], ["new", 7, "failed"]),
);
assert.deepEqual(
  rows.map((r) => [r.name, r.sides.map((s) => s && [s.steps, s.failed, s.median]), r.factor]),
  [
    [
      "load",
      [
        [1, 0, 2000],
        [1, 0, 9000],
      ],
      4.5,
    ],
    [
      "read",
      [
        [3, 0, 200],
        [2, 0, 260],
      ],
      null,
    ],
    ["old", [[1, 0, 5], undefined], null],
    ["new", [undefined, [1, 1, 7]], null],
  ],
);
process.stdout.write("passed");
