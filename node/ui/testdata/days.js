// What a day of a workflow looks like.
import assert from "node:assert/strict";

globalThis.document = { hidden: true };
globalThis.location = { hash: "" };
globalThis.addEventListener = () => {};
const { dayOf } = await import("./pages/days.js");

assert.deepEqual(dayOf(null), { kind: "", text: "no runs" });
assert.deepEqual(dayOf({ completed: 3, failed: 1 }), {
  kind: "failed",
  share: 0.25,
  text: "3 completed, 1 failed",
});
assert.deepEqual(dayOf({ running: 1, completed: 2000 }), {
  kind: "completed",
  share: 1,
  text: "2,000 completed, 1 running",
});
assert.deepEqual(dayOf({ abandoned: 1 }).kind, "failed");
process.stdout.write("passed");
process.exit();
