// Schedule timings in words.
import assert from "node:assert/strict";

const { describeTiming, formatTiming, parseTiming } = await import("./cron.js");

for (const [cron, want] of [
  ["0 2 * * *", "Every day at 02:00"],
  ["@daily", "Every day at 00:00"],
  ["*/30 * * * *", "Every 30 minutes"],
  ["30 8 * * mon-fri", "At 08:30, Monday through Friday"],
  ["0 9 * * 7", "At 09:00, only on Sunday"],
  ["last working day at 18:00", "last working day at 18:00"],
  ["3rd working day at 18:00", "3rd working day at 18:00"],
  ["61 * * * *", "61 * * * *"],
]) {
  assert.equal(describeTiming({ cron }), want);
}
assert.equal(describeTiming({ cron: null, every: 3 * 3_600_000 }), "Every 3 h");
assert.equal(describeTiming({ cron: null, every: 5000 }), "Every 5 s");
process.stdout.write("passed");
for (const cron of ["*/45 * * * *", "0 */7 * * *", "0 0 */2 * mon", "0 0 1 * mon"]) {
  assert.equal(describeTiming({ cron }), cron);
}
assert.equal(describeTiming({ cron: "0 0 15W * *", calendar: "bank" }), "0 0 15W * *");

// Every timing that a schedule can have survives the Edit form.
for (const every of [1000, 1500, 90_000, 5_400_000, 3_600_000, 90_061_000, 366 * 86_400_000]) {
  assert.deepEqual(parseTiming(formatTiming({ cron: null, every })), { every });
}
assert.deepEqual(parseTiming(" 1h 30m "), { every: 5_400_000 });
assert.deepEqual(parseTiming(formatTiming({ cron: "5 4 * * *" })), { cron: "5 4 * * *" });
