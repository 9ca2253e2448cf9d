// The rows and times of a run.
import assert from "node:assert/strict";
import { batchFailuresText } from "./run/calls.js";
import { Model } from "./run/model.js";

const attempt = (number, assignedAt, completedAt) => ({
  number,
  status: completedAt ? "completed" : "running",
  createdAt: assignedAt,
  assignedAt,
  completedAt,
});
const rerun = new Model();
rerun.merge({
  run: { createdAt: 1000 },
  steps: { 1: { module: "m", target: "flow", attempts: [attempt(1, 1001, 1500)] } },
});
assert.deepEqual([rerun.from, rerun.elapsed(rerun.root, 0)], [1000, 499]);
rerun.merge({
  steps: {
    1: {
      module: "m",
      target: "flow",
      rerunAt: 9000,
      attempts: [attempt(1, 1001, 1500), attempt(2, 9002)],
    },
  },
});
assert.deepEqual([rerun.from, rerun.elapsed(rerun.root, 9500), rerun.end(0)], [9000, 500, 9001]);
assert.equal(rerun.elapsed({ from: 1100, to: 1300 }, 9500), 200, "a step that ended before");

const sameName = new Model(); // two modules have a function of the same name
const steps = { 1: { module: "m", target: "flow", attempts: [attempt(1, 1001)] } };
for (let i = 2; i < 10; i++) {
  steps[i] = {
    module: i % 2 ? "a" : "b",
    target: "fetch",
    parent: 1,
    attempts: [attempt(1, 1001 + i, 2000)],
  };
}
sameName.merge({ run: { createdAt: 1000 }, steps });
assert.equal(new Set(sameName.rows().map((row) => row.item.key)).size, 3);

// Grouped rows start at the first argument that differs.
const distinct = (...calls) => {
  const model = new Model();
  model.merge({
    run: { createdAt: 0 },
    steps: {
      1: steps[1],
      ...Object.fromEntries(calls.map((args, i) => [i + 2, { ...steps[2], arguments: args }])),
    },
  });
  return model.rows()[1].item.steps.map((step) => step.distinctArguments);
};
assert.deepEqual(distinct('"db", 10', '"db", 11', '"db", 12', '"db", 1'), [
  "…, 10",
  "…, 11",
  "…, 12",
  "…, 1",
]);
assert.deepEqual(distinct("10, 1", "11, 1", "12, 1", undefined), [
  "10, 1",
  "11, 1",
  "12, 1",
  undefined,
]);

const slow = new Model(); // only running steps are flagged as slow
const setTypical = (ms) => {
  slow.typical = { "m/load": { medianMs: ms } };
};
slow.merge({
  run: { createdAt: 0 },
  steps: { 1: { module: "m", target: "load", attempts: [attempt(1, 1000, null)] } },
});
setTypical(2000);
assert.equal(slow.slowdownFactor(slow.root, 20_000), 10);
assert.equal(slow.slowdownFactor(slow.root, 5000), 0);
setTypical(10);
assert.equal(slow.slowdownFactor(slow.root, 4000), 0); // a few seconds are insignificant
slow.typical = null;
assert.equal(slow.slowdownFactor(slow.root, 20_000), 0);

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
assert.equal(slow.elapsed(slow.steps.get(2), 90_000), 1500); // excludes the gap between attempts

// The header, the card and the rows count the same failed calls.
const failed = (number, assignedAt, completedAt) => ({
  ...attempt(number, assignedAt, completedAt),
  status: "failed",
  error: { type: "E" },
});
const read = (attempts, fields) => ({
  module: "m",
  target: "read",
  parent: 1,
  attempts,
  ...fields,
});
const flow = (...attempts) => ({ module: "m", target: "flow", attempts });
const crawl = new Model();
const crawlCounts = () => [
  crawl.failedCalls,
  crawl.cause.similarCount,
  crawl.cause.total,
  crawl.rows()[1].item.counts,
];
crawl.merge({
  run: { createdAt: 1000 },
  steps: {
    1: flow(failed(1, 1000, 2000)),
    2: read([{ ...attempt(1, 1100, 1200), failedItems: 2 }], { items: 10 }),
    3: read([failed(1, 1100, 1200)]),
    4: read([failed(1, 1200, 1200)], { item: { batch: 2, index: 0 } }),
    5: read([failed(1, 1200, 1200)], { item: { batch: 2, index: 7 } }),
  },
});
assert.deepEqual(crawlCounts(), [3, 3, 11, { completed: 8, failed: 3 }]);
assert.equal(batchFailuresText([...crawl.current]), "3 read calls");

// A step that is rerun a week later does not stretch the timeline.
const WEEK = 7 * 86_400_000;
crawl.merge({ steps: { 3: read([failed(1, 1100, 1200), attempt(2, WEEK, WEEK + 50)]) } });
assert.deepEqual(crawlCounts(), [2, 2, 11, { completed: 9, failed: 2 }]);
assert.deepEqual(crawl.gaps, [{ from: 2000, to: WEEK }]);
assert.equal(crawl.elapsed(crawl.rows()[1].item, 0), 950);

// A retry that starts from the beginning leaves the earlier calls out of the counts.
crawl.merge({
  steps: {
    1: { ...flow(failed(1, 1000, 2000), failed(2, 2 * WEEK, 2 * WEEK + 9)), rerunAt: 2 * WEEK },
    6: read([failed(1, 2 * WEEK, 2 * WEEK + 5)], { parentAttempt: 2 }),
  },
});
assert.deepEqual(crawlCounts(), [1, 1, 1, { failed: 1 }]);
assert.deepEqual([crawl.cause.step.number, crawl.gaps], [6, []]);

// The next retry repeats the steps that succeeded before this attempt.
assert.equal(crawl.repeatableSteps, 2);

// An item's first attempt ran in its batch, so the first attempt of its own step is a retry.
const items = new Model();
items.merge({
  run: { createdAt: 1000 },
  steps: {
    1: flow(attempt(1, 1000, 2000)),
    2: read([attempt(1, 1100, 1200)], { items: 10 }),
    3: read([attempt(1, 1200, 1300)], { item: { batch: 2, index: 0, retried: true } }),
    4: read([attempt(1, 1200, 1300)], { item: { batch: 2, index: 1 } }),
    5: read([failed(1, 1100, 1200), attempt(2, 1200, 1300)]),
    // A provided result is not a retry.
    6: read([failed(1, 1100, 1200), { ...attempt(2, 1200, 1200), repair: { handedIn: true } }]),
  },
});
assert.equal(items.rows()[1].item.retried, 2);

// Revealing a step opens the groups that hide its callers.
const nested = new Model();
nested.merge({
  run: { createdAt: 1000 },
  steps: { ...steps, 10: read([failed(1, 1100, 1200)], { parent: 3 }) },
});
assert.equal(nested.reveal(nested.steps.get(10)), nested.steps.get(10));

// The timeline skips a long wait for an answer, whether it has ended or not.
const approval = new Model();
approval.merge({
  run: { createdAt: 1000 },
  steps: { 1: flow({ ...attempt(1, 1000), questions: ["i1"] }), 2: read([attempt(1, 1100, 2000)]) },
});
assert.deepEqual(approval.skippedPeriods(3000), []);
assert.deepEqual(approval.skippedPeriods(WEEK), [{ from: 2000, to: WEEK, isWait: true }]);
approval.merge({
  steps: {
    1: flow({ ...attempt(1, 1000, WEEK + 900), answered: [{ endedAt: WEEK }] }),
    3: read([attempt(1, WEEK + 10, WEEK + 800)]),
  },
});
assert.deepEqual(approval.skippedPeriods(WEEK + 900), [{ from: 2000, to: WEEK, isWait: true }]);

// The workflow has the status of its run, whatever that of its attempt.
const released = new Model();
released.merge({
  run: { createdAt: 1000 },
  steps: { 1: { ...flow({ number: 1, status: "queued" }), runStatus: "running" } },
});
assert.equal(released.root.state, "running");

// A failed item is listed once, and its batch stops reporting it once it has succeeded.
const mapped = new Model();
const item = (index, ...attempts) => read(attempts, { item: { batch: 2, index } });
mapped.merge({
  run: { createdAt: 1000 },
  steps: {
    1: flow(failed(1, 1000, 2000)),
    2: read([{ ...attempt(1, 1100, 1200), failedItems: 2 }], { items: 10 }),
    3: item(0, failed(1, 1200, 1200)),
  },
});
const listed = () => [
  mapped.failures.map((step) => step.number),
  mapped.failedCalls,
  mapped.stillFailedItems(mapped.steps.get(2)),
];
assert.deepEqual(listed(), [[2, 3], 2, 2]);
mapped.merge({ steps: { 4: item(5, failed(1, 1200, 1200)) } });
assert.deepEqual(listed(), [[3, 4], 2, 2]);
mapped.merge({ steps: { 4: item(5, failed(1, 1200, 1200), attempt(2, 1300, 1400)) } });
assert.deepEqual(listed(), [[3], 1, 1]);

// The cause of a run that was stopped at an unknown outcome is the call, not the workflow.
const stopped = new Model();
stopped.merge({
  run: { createdAt: 1000 },
  steps: {
    1: flow({ ...failed(1, 1000, 2000), error: { type: "coflux._errors.EffectUnknown" } }),
    2: read([failed(1, 1100, 1200)]),
  },
});
assert.equal(stopped.cause.step.number, 2);

process.stdout.write("passed");
