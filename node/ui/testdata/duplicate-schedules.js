// Which schedules a new one duplicates.
import assert from "node:assert/strict";

globalThis.document = { hidden: true };
globalThis.addEventListener = () => {};
const { duplicateQuestion } = await import("./pages/duplicate-schedules.js");

const workflow = { module: "shop", target: "report" };
const parameters = [
  { name: "city", default: '"oslo"' },
  { name: "options", default: null, optional: true },
];
const schedule = (values, fields) => ({
  ...workflow,
  cron: "0 2 * * *",
  timezone: "UTC",
  arguments: values.map((data) => ({ type: "raw", data })),
  ...fields,
});
const ask = (schedules, named) => duplicateQuestion(schedules, { ...workflow, parameters, named });
const dict = { type: "dict", items: ["a", 1, "b", 2] };

for (const [existing, named, isDuplicate] of [
  [schedule([]), {}, true],
  [schedule([]), { city: '"oslo"' }, true],
  [schedule(["oslo", { type: "default" }]), {}, true],
  [schedule(["oslo", dict]), { options: '{"b": 2.0, "a": 1}' }, true],
  [schedule([{ type: "default" }, 1]), { city: '"oslo"', options: "1" }, true],
  [schedule(["oslo", dict]), {}, false],
  [schedule(["oslo", null]), {}, false],
  [schedule([]), { city: '"bergen"' }, false],
  [schedule([], { target: "other" }), {}, false],
  [schedule([], { each: {} }), {}, false],
]) {
  assert.equal(ask({ existing }, named) !== "", isDuplicate, JSON.stringify([existing, named]));
}
const many = Object.fromEntries(
  Array.from({ length: 900 }, (_, i) => [`s${i}`, schedule([], { paused: true })]),
);
assert.match(ask(many, {}), /s4: Every day at 02:00 UTC \(paused\)\nand 895 more/);
assert.match(ask({ old: schedule([], { blocked: "no parameter" }) }, {}), /UTC \(cannot start\)/);
process.stdout.write("passed");
process.exit();
