// Parsing and editing the run filter.
import assert from "node:assert/strict";
import {
  getTerm,
  parseFilter,
  toParams,
  toURLParams,
  toggleState,
  withTerm,
  withTimeRange,
} from "./filter.js";

const read = (query) => toParams(parseFilter(query, 100 * 86_400_000));
assert.deepEqual(read(""), {});
assert.deepEqual(read("failed workflow:forecast since:2d"), {
  status: "failed",
  workflow: "forecast",
  since: 98 * 86_400_000,
});
assert.deepEqual(read('4711 by:"Ann Lee" waiting http://shop'), {
  status: "waiting",
  search: '4711 http://shop by:"Ann Lee"',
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
for (const text of ["25:00", "5", "", "2026", "2026-02-30", "2026-12-20T25:00", "1/2/2026"]) {
  assert.throws(() => since(text), /is not a valid time/, text);
}
assert.equal(read('"no store" "by:x"').search, '"no store" "by:x"');

// A URL selects the same runs in every time zone.
const instant = Date.parse("2027-03-28T10:00Z"); // daylight saving time begins in Berlin on this day
const zones = ["UTC", "America/New_York", "Asia/Kathmandu", "Europe/Berlin"];
for (const [text, want] of [
  ["today", "2027-03-27T23:00Z"],
  ["9:30", "2027-03-28T07:30Z"],
  ["18:30", "2027-03-27T17:30Z"],
  ["2027-07-01", "2027-06-30T22:00Z"],
]) {
  const { q, tz } = toURLParams(`since:${text}`, "Europe/Berlin");
  assert.equal(parseFilter(q, instant, tz).since, Date.parse(want), text);
}
const range = withTimeRange("acme", instant, instant + 60_000);
assert.equal(toURLParams(`${range} since:2d`).tz, "");
for (const zone of zones) assert.equal(parseFilter(range, 0, zone).since, instant);

assert.equal(getTerm('failed by:"Ann Lee"', "by"), "Ann Lee");
assert.equal(getTerm("standby:3", "by"), "");
assert.equal(withTerm("4711 by:ann", "by", "Ann Lee"), '4711 by:"Ann Lee"');
assert.equal(withTerm("4711 by:ann", "by", ""), "4711");
process.stdout.write("passed");
