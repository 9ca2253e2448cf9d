// The forecast for a backlog, the default period, and the time range of the run list's histogram.
import assert from "node:assert/strict";

globalThis.document = { hidden: true };
globalThis.location = { hash: "" };
globalThis.addEventListener = () => {};
const { forecast } = await import("./flow/flow.js");
const { defaultPeriod } = await import("./flow/period.js");
const { histogramRange } = await import("./pages/histogram.js");

for (const [queued, startsPerMinute, doneAt, want] of [
  [0, 50, undefined, "Nothing is queued"],
  [9, 0, undefined, "Too few runs are starting for an estimate"],
  [9, 0.25, undefined, "Not shrinking, at 0.25 starts/min"],
  [9, 50, 10_000, "Done in under a minute, at 50 starts/min"],
  [9000, 1234.5, 430_000, "Done in about 7 min, at 1,230 starts/min"],
]) {
  assert.equal(forecast({ queued, startsPerMinute, doneAt }, 0), want);
}

assert.equal(forecast({ queued: 0 }, 0, 300), "Not counting 300 retrying runs");

/** Returns the minutes of an hour, with n in each of the last ones. */
const last = (minutes, n) => Array.from({ length: 60 }, (_, i) => (i < 60 - minutes ? 0 : n));
for (const [series, want] of [
  [{}, "day"],
  [{ completed: last(60, 9) }, "hour"],
  [{ completed: last(5, 9) }, "15m"],
  [{ completed: last(60, 9), failed: last(1, 1) }, "hour"],
  [{ completed: last(60, 9), retried: last(2, 150) }, "15m"],
  [{ failed: last(40, 50) }, "hour"],
]) {
  assert.equal(defaultPeriod({ stepMs: 60_000, failed: last(0), ...series }), want);
}

const NOW = 1_800_000_000_000;
const range = (hours) => histogramRange(hours && NOW - hours * 3_600_000, NOW);
assert.deepEqual([-1, 1, 2.5].map(range), [{ minutes: 60 }, { minutes: 60 }, { minutes: 180 }]);
assert.deepEqual(
  [0, 4, 30, 720].map((hours) => range(hours).hours),
  [24, 24, 48, 168],
);
process.stdout.write("passed");
process.exit();
