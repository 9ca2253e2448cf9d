// Editing a value's JSON keeps its Python types.
import assert from "node:assert/strict";

globalThis.document = { hidden: true };
const { toJSON } = await import("./plain-json.js");
const { plainText, replacedTypes, withTypes } = await import("./typed-edit.js");

const dict = (...items) => ({ type: "dict", items });
const set = (...items) => ({ type: "set", items });
const tuple = (...items) => ({ type: "tuple", items });
const date = (value) => ({ type: "date", value });
const decimal = (value) => ({ type: "decimal", value });
const day = date("2027-01-05");

for (const [original, edited, expected] of [
  [
    dict("day", day, "seen", set(1, 2), "7", 1),
    { day: "2027-01-05", seen: [1, 2], 7: 5 },
    dict("day", day, "seen", set(1, 2), "7", 5),
  ],
  [day, "2027-02-01", date("2027-02-01")],
  [day, null, null],
  [decimal("1.10"), 2.5, decimal("2.5")],
  [set(day), ["2027-01-05", "2027-01-06"], set(day, date("2027-01-06"))],
  [tuple("a", day), ["new", "a", "2027-01-05"], tuple("new", "a", day)],
  [dict("a", 1, "b", day), { c: { type: "date" } }, dict("c", dict("type", "date"))],
  [undefined, [{}], [dict()]],
  [dict(1, day), { 1: "2027-01-05", 2: "2027-01-06" }, dict(1, day, 2, date("2027-01-06"))],
  [dict(day, 1), { "2027-01-06": 1 }, dict(date("2027-01-06"), 1)],
  [dict(tuple(1, 2), 1), { "[1,2]": 2, "[3,4]": 5 }, dict(tuple(1, 2), 2, tuple(3, 4), 5)],
  [dict(null, 1, true, 2), { null: 3, true: 2 }, dict(null, 3, true, 2)],
]) {
  assert.deepEqual(withTypes(edited, original), expected);
}
assert.throws(() => withTypes("2027-02-30", day), /is not a date/);
assert.throws(() => withTypes([1, [2]], set(1)), /cannot contain/);
assert.throws(() => withTypes({ x: 1 }, dict(1, 1)), /like the other keys/);
assert.equal(toJSON(withTypes(2, 1.5)), "2.0");

assert.equal(plainText(dict("byid", dict(1, day))), '{"byid":{"1":"2027-01-05"}}');
const ref = { type: "ref", index: 0 };
for (const data of [dict(1, "a", "1", "b"), dict(ref, 1), [ref], { type: "stream" }]) {
  assert.equal(plainText(data), "");
}

const zoned = { type: "datetime", value: "2027-01-05T10:00:00+01:00", zone: "Europe/Rome" };
for (const [original, edited, expected] of [
  [dict("day", day, "n", 1), { day: "2027-01-06", n: 2, note: "new" }, []],
  [dict("day", day, "n", 1), { n: 1 }, []],
  [dict("day", day), { renamed: "2027-01-05" }, ["date"]],
  [dict("a", dict(1, 2)), { b: { 1: 2 } }, ["keys that are not strings"]],
  [zoned, "2027-01-06T10:00:00+01:00", ["datetime in Europe/Rome"]],
]) {
  assert.deepEqual(replacedTypes(original, withTypes(edited, original)), expected);
}
process.stdout.write("passed");
process.exit();
