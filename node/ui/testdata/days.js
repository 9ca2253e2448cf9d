// Summarizing a workflow's runs for one day.
import assert from "node:assert/strict";

globalThis.document = { hidden: true };
globalThis.location = { hash: "" };
globalThis.addEventListener = () => {};
const { summarizeDay } = await import("./pages/days.js");

assert.deepEqual(summarizeDay(null), { kind: "", text: "no runs" });
assert.deepEqual(summarizeDay({ completed: 3, failed: 1 }), {
  kind: "failed",
  share: 0.25,
  text: "3 completed, 1 failed",
});
assert.deepEqual(summarizeDay({ running: 1, completed: 2000 }), {
  kind: "completed",
  share: 1,
  text: "2,000 completed, 1 running",
});
assert.deepEqual(summarizeDay({ abandoned: 1 }).kind, "failed");
process.stdout.write("passed");
process.exit();
