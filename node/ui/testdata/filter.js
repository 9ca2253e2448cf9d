// Parsing and editing the run filter.
import assert from "node:assert/strict";
import { getTerm, parseFilter, toParams, toggleState, withTerm, withTimeRange } from "./filter.js";

const read = (query) => toParams(parseFilter(query, 100 * 86_400_000));
assert.deepEqual(read(""), {});
assert.deepEqual(read("failed workflow:forecast since:2d"), {
  status: "failed",
  workflow: "forecast",
  since: 98 * 86_400_000,
});
assert.deepEqual(read('4711 by:"Ann Lee" waiting http://shop'), {
  status: "waiting",
  search: '4711 by:"Ann Lee" http://shop',
});
assert.throws(() => read("since:soon"), /is not a valid time/);
assert.throws(() => read("status:done"), /Unknown state "done"/);
assert.equal(toggleState('failed by:"Ann Lee"', "failed"), 'by:"Ann Lee"');
assert.equal(toggleState('failed by:"Ann Lee"', "running"), 'running by:"Ann Lee"');
assert.equal(withTimeRange('4711 since:2d "no store"', 0, 0), '4711 "no store"');

const noon = new Date(2026, 11, 24, 12, 0).getTime();
const since = (text) => new Date(toParams(parseFilter(`since:${text}`, noon)).since);
for (const [text, day, hour, minute] of [
  ["today", 24, 0, 0],
  ["yesterday", 23, 0, 0],
  ["9:05", 24, 9, 5],
  ["18:30", 23, 18, 30],
  ['"yesterday 18:30"', 23, 18, 30],
  ["2026-12-20", 20, 0, 0],
  ["2026-12-20T07:10", 20, 7, 10],
]) {
  assert.equal(since(text).getTime(), new Date(2026, 11, day, hour, minute).getTime(), text);
}
assert.throws(() => since("25:00"), /is not a valid time/);

assert.equal(getTerm('failed by:"Ann Lee"', "by"), "Ann Lee");
assert.equal(getTerm("standby:3", "by"), "");
assert.equal(withTerm("4711 by:ann", "by", "Ann Lee"), '4711 by:"Ann Lee"');
assert.equal(withTerm("4711 by:ann", "by", ""), "4711");
process.stdout.write("passed");
