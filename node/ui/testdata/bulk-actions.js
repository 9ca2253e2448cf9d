// A workflow that a selected run calls again is not run again by itself, too.
import assert from "node:assert/strict";

globalThis.document = { hidden: true };
globalThis.location = { hash: "" };
globalThis.addEventListener = () => {};
const { repeatable } = await import("./pages/bulk-actions.js");
const ids = (...runs) =>
  repeatable(runs.map(([runId, status, parent]) => ({ runId, status, parent }))).map(
    (r) => r.runId,
  );
assert.deepEqual(ids(["C", "failed", "P"], ["P", "failed"], ["X", "completed"]), ["P", "X"]);
assert.deepEqual(ids(["C", "failed", "P"], ["P", "running"]), ["C"]);
assert.deepEqual(ids(["C", "failed", "P"]), ["C"]);
process.stdout.write("passed");
process.exit();
