// The comparison in the dialog of a rollback, and the requests that move started runs.
import assert from "node:assert/strict";

globalThis.document = { hidden: true };
globalThis.location = { hash: "" };
globalThis.addEventListener = () => {};
const { comparisonLines } = await import("./pages/rollback.js");
const { moveStarted, startedReport } = await import("./pages/started-runs.js");

assert.deepEqual(comparisonLines({ schedules: [], triggers: [] }), [
  "No schedule or trigger changes.",
]);
assert.deepEqual(
  comparisonLines({
    schedules: [
      { name: "a", after: "every 1h" },
      { name: "b", before: "every 1h", after: "every 2h" },
      { name: "c", before: "every 1h", after: "every 1h" },
    ],
    triggers: [{ name: "d", before: "*.csv" }],
  }),
  [
    "Adds schedule a: every 1h.",
    "Changes schedule b from every 1h to every 2h.",
    "Changes the options of schedule c.",
    "Removes trigger d: *.csv.",
  ],
);

const started = { versions: [6, 5], movable: 2, moving: 9, staying: [{ count: 1 }] };
assert.equal(startedReport(started)[0].text, "Warning: 3 started runs keep versions 5 and 6.");
assert.deepEqual(startedReport(undefined), []);

const skipped = (runId) => [{ runId, count: 1, reason: "it has diverged" }];
const replies = [
  { replayed: 0, skipped: [], remaining: 5, cursor: "a" },
  { replayed: 2, skipped: skipped("R1"), remaining: 2, cursor: "b" },
  { replayed: 1, skipped: skipped("R2"), remaining: 0, cursor: null, started },
];
const [cursors, progress] = [[], []];
globalThis.fetch = async (_, { body }) => {
  cursors.push(JSON.parse(body).cursor);
  const reply = JSON.stringify(replies.shift());
  return { ok: true, status: 200, headers: new Map(), text: async () => reply };
};
const lines = await moveStarted({ workspace: "W", name: "shop" }, (text) => progress.push(text));
assert.deepEqual(cursors, [undefined, "a", "b"]);
assert.match(progress.at(-1), /2 moved, 2 remaining/);
assert.match(lines[0], /except in 3 runs/);
assert.match(lines[2].text, /2 durable workflows did not move, such as R1: it has diverged/);
process.stdout.write("passed");
process.exit();

assert.deepEqual(
  comparisonLines({
    schedules: [],
    triggers: [],
    settings: [
      { kind: "variable", name: "LAKE", before: "/new", after: "" },
      { kind: "limit", name: "db", before: "2", after: null },
    ],
  }).slice(1),
  ['The variable LAKE: "/new" → "".', "The limit db: 2 → not set."],
);
