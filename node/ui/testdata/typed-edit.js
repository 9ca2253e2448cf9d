// Editing a value's JSON keeps its Python types.
import assert from "node:assert/strict";

globalThis.document = { hidden: true };
const { withTypes } = await import("./typed-edit.js");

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
]) {
  assert.deepEqual(withTypes(edited, original), expected);
}
assert.throws(() => withTypes("2027-02-30", day), /is not a date/);
assert.throws(() => withTypes([1, [2]], set(1)), /cannot contain/);
process.stdout.write("passed");
process.exit();
