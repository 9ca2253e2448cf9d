// Grouping similar failures.
import assert from "node:assert/strict";

globalThis.document = { hidden: true };
globalThis.addEventListener = () => {};
const { groupFailures } = await import("./pages/failures.js");

const run = (runId, createdAt, error, call) => ({
  runId,
  createdAt,
  error,
  call,
  module: "m",
  target: "year",
  status: "failed",
});
const list = [
  run("A", 9, "KeyError: 7", "read(7)"),
  run("B", 8, "OSError"),
  run("C", 7, "KeyError: 8", "read(8)"),
  run("D", 6, "KeyError: 9"),
  run("E", 5, "KeyError: 7", "read(7)"),
  run("F", 4, "OSError: no"),
];
assert.deepEqual(
  groupFailures(list).map((group) => group.runs.map((r) => r.runId).join("")),
  ["ACE", "B", "D", "F"],
);
process.stdout.write("passed");
process.exit();
