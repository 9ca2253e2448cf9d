// The report of a rollback names every schedule and trigger that it affects.
import assert from "node:assert/strict";

globalThis.document = { hidden: true };
globalThis.location = { hash: "" };
globalThis.addEventListener = () => {};
const { activationReport } = await import("./pages/activation.js");

const schedule = (fields) => ({ declared: true, cron: "0 2 * * *", timezone: "UTC", ...fields });
const trigger = (source) => ({
  watches: "/in",
  source: { kind: "files", what: ["/in"], ...source },
});
const before = {
  schedules: { same: schedule(), gone: schedule(), moved: schedule(), manual: { declared: false } },
  triggers: { same: trigger(), gone: trigger(), moved: trigger() },
};
const after = {
  schedules: {
    same: schedule({ blocked: "no calendar" }),
    moved: schedule({ cron: null, every: 5000 }),
    new: schedule(),
    back: schedule({ paused: true }),
  },
  triggers: {
    same: trigger({ expect: "0 8 * * *" }),
    moved: trigger({ exclude: ["*.tmp"] }),
    new: trigger({ kind: "finished", what: ["shop/missing"] }),
    back: trigger(),
  },
  alerts: [{ on: ["missed"], workflow: "other" }],
  manifests: {},
};
const lines = activationReport(before, after, { schedules: ["back"], triggers: ["back"] });
const want = [
  /^Schedule changed: moved, every 5/,
  /^Schedule added: new, 0 2/,
  /^Schedule resumed: back.*It is paused/,
  /^Schedule removed: gone/,
  /^Trigger changed: moved.*including old ones/,
  /^Trigger added: new/,
  /^Trigger resumed: back/,
  /^Trigger removed: gone/,
  /^Warning: schedule same cannot start: no calendar/,
  /^Warning: trigger same has expect=/,
  /^Warning: trigger new depends on shop\/missing/,
];
assert.equal(lines.length, want.length);
lines.forEach((line, i) => assert.match(line.text ?? line, want[i]));
assert.match(activationReport(null, after)[0].text, /could not be compared/);
const only = (schedules) => ({ schedules, triggers: {} });
assert.deepEqual(
  activationReport(
    only({ a: schedule(), c: schedule({ arguments: [] }) }),
    only({ b: schedule({ renamedFrom: "a" }), c: schedule({ arguments: [{ data: 1 }] }) }),
  ),
  ["Schedule renamed: a to b, 0 2 * * * (UTC).", "Schedule changed: c has new arguments."],
);
const blocked = { declared: false, blocked: "no parameter" };
assert.deepEqual(
  activationReport(
    only({ a: schedule({ paused: true }) }),
    only({ b: schedule(), c: blocked, d: blocked }),
  ).flatMap((line) => line.text ?? []),
  [
    "Warning: a was paused. If b replaces it, pause that under Automation.",
    "Warning: schedule c and 1 more cannot start: no parameter.",
  ],
);
process.stdout.write("passed");
process.exit();
