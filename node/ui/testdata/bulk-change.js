// A bulk change continues through an outage and a reload, and can be stopped and resumed.
import assert from "node:assert/strict";

globalThis.document = { hidden: true };
globalThis.addEventListener = () => {};
let stored = null;
globalThis.sessionStorage = { getItem: () => stored, setItem: (_, text) => (stored = text) };
let clock = Date.now();
Date.now = () => clock;
globalThis.setTimeout = (callback, ms) => setImmediate(callback, (clock += ms));
const bulk = await import("./bulk/change.js");
const { parseFilter } = await import("./filter.js");
const { matchingActions } = await import("./pages/matching-runs.js");

let sent;
/** Answers the next requests. A number is an error status, and the last reply repeats. */
function serve(...replies) {
  sent = [];
  globalThis.fetch = async (_, { body }) => {
    sent.push(JSON.parse(body));
    const reply = replies.length > 1 ? replies.shift() : replies[0];
    if (reply === 0) throw new TypeError("connection refused");
    const ok = typeof reply !== "number";
    const text = async () => JSON.stringify(ok ? reply : { message: "refused" });
    return { ok, status: ok ? 200 : reply, headers: new Map(), text };
  };
}
const batch = (cursor) => ({
  changed: 2,
  cursor,
  skipped: [{ code: "repeats_steps", count: 1, runId: `R${cursor}` }],
});
const cursors = () => sent.map((request) => request.cursor).join("");
const current = () => bulk.bulkChanges.value[0];
const summary = () => `${current().state} ${current().changed}`;
const start = () => {
  bulk.closeChange(current());
  return bulk.startChange({ action: "retry" }, "", { total: 6, cursor: "a" });
};

serve(batch("b"), 503, 0, batch(null));
await start();
assert.deepEqual([cursors(), summary(), current().problem], ["abbb", "done 4", ""]);
assert.deepEqual(current().skipped, [{ code: "repeats_steps", count: 2, runId: "Rb" }]);
serve({ changed: 2, cursor: null, skipped: [] });
await bulk.repeatSteps(current());
assert.deepEqual(sent, [{ action: "retry", cursor: "a", repeatSteps: true }]);
assert.deepEqual([summary(), current().skipped], ["done 6", []]);

serve({ changed: 0, skipped: ["a", "b", "a"].map((reason) => ({ code: "c", reason, count: 1 })) });
await start();
assert.equal(
  current()
    .skipped.map((entry) => entry.reason + entry.count)
    .join(),
  "a2,b1",
);

serve(403);
await start();
assert.deepEqual([cursors(), summary(), current().problem], ["a", "stopped 0", "refused."]);
serve(503);
await start();
assert.ok(sent.length > 100 && summary() === "stopped 0");

serve(batch("b"), batch(null));
const running = start();
const whileRunning = stored;
bulk.stopChange(current());
await running;
bulk.restoreChanges();
assert.deepEqual([cursors(), summary()], ["a", "stopped 2"]);
await bulk.resumeChange(current());
assert.deepEqual([cursors(), summary()], ["ab", "done 4"]);

for (const [delay, want] of [
  [1000, "done 2"],
  [3_600_000, "stopped 0"],
]) {
  serve(batch(null));
  [stored, clock] = [whileRunning, clock + delay];
  bulk.restoreChanges();
  await new Promise(setImmediate);
  assert.equal(summary(), want);
}

// A link carries an unfinished change to another node, but not the consent to repeat steps.
const request = {
  workspaceId: "W",
  action: "retry",
  filter: { failure: "open" },
  repeatSteps: true,
};
bulk.closeChange(current());
assert.equal(bulk.exportChanges(), "");
serve(batch("b"), 403);
await bulk.startChange(request, "", { total: 6, cursor: "a" });
assert.deepEqual(bulk.importChanges(bulk.exportChanges()), [
  { workspace: "W", action: "retry", filter: request.filter, cursor: "a", subject: "failure:open" },
]);
assert.deepEqual([undefined, "{}", "[1]"].flatMap(bulk.importChanges), []);

// An action keeps every term of the filter, and never retries a run that has succeeded.
const actions = (query) =>
  Object.fromEntries(matchingActions(parseFilter(query, 0)).map((a) => [a.action, a.filter]));
assert.deepEqual(actions("completed"), {});
assert.deepEqual(actions("status:failed,completed 47").retry, { status: "failed", search: "47" });
assert.deepEqual(actions("workflow:mail").retry, { failure: "open", workflow: "mail" });
assert.deepEqual(actions("failure:f1"), { retry: { failure: "f1" }, dismiss: { failure: "f1" } });
assert.deepEqual(actions("queued"), { cancel: { status: "queued" }, move: { status: "queued" } });
assert.deepEqual(actions("retrying failure:f1").retry, { status: "retrying", failure: "f1" });
process.stdout.write("passed");
process.exit();
