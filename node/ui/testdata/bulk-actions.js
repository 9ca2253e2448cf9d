// A run is not rerun separately if rerunning its selected parent calls it again.
import assert from "node:assert/strict";

globalThis.document = { hidden: true };
globalThis.location = { hash: "" };
globalThis.addEventListener = () => {};
const { rerunnable } = await import("./pages/bulk-actions.js");
const ids = (...runs) =>
  rerunnable(runs.map(([runId, status, parent]) => ({ runId, status, parent }))).map(
    (r) => r.runId,
  );
assert.deepEqual(ids(["C", "failed", "P"], ["P", "failed"], ["X", "completed"]), ["P", "X"]);
assert.deepEqual(ids(["C", "failed", "P"], ["P", "running"]), ["C"]);
assert.deepEqual(ids(["C", "failed", "P"]), ["C"]);
process.stdout.write("passed");
process.exit();
