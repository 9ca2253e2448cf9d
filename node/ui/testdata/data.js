// Table detection and number formatting.
import assert from "node:assert/strict";

globalThis.document = { hidden: true };
globalThis.addEventListener = () => {};
const { formatNumber, asTable } = await import("./run/data.js");

const dict = (...items) => ({ type: "dict", items });
assert.deepEqual(asTable([dict("name", "Ann", "age", 7), dict("name", "Joe", "age", null)]), {
  columns: ["name", "age"],
  rows: [
    ["Ann", 7],
    ["Joe", null],
  ],
  total: 2,
  width: 2,
});
assert.deepEqual(asTable([dict("a", 1, "b", 2), dict("b", 3)]).rows, [
  [1, 2],
  [undefined, 3],
]);
assert.equal(asTable(Array(1000).fill(dict("a", 1))).rows.length, 200);
const wide = dict(...Array.from({ length: 150 }, (_, i) => [`column ${i}`, i]).flat());
const withTotal = [wide, wide, dict("column 0", "Total")];
assert.deepEqual([asTable(withTotal).columns.length, asTable(withTotal).width], [100, 150]);
assert.equal(asTable(withTotal, true).rows[0].length, 150);
const none = [
  null,
  "text",
  [],
  [1, 2],
  [dict()],
  [dict("a", 1), 2],
  [dict(1, 2)],
  dict("a", 1),
  Array.from({ length: 30 }, (_, i) => dict(`key ${i}`, 1)),
  { type: "ref", index: 0 },
];
for (const data of none) assert.equal(asTable(data), null, JSON.stringify(data));
assert.equal(asTable({ type: "ref", index: 0, table: "t" }), "t");

const numbers = [
  [3, "3"],
  [1234567.891, "1234567.89"],
  [0.1 + 0.2, "0.3"],
  [12.3456789, "12.3457"],
  [0.000123456, "0.0001235"],
  [-1.5, "-1.5"],
  [1e20, "100000000000000000000"],
];
for (const [number, text] of numbers) assert.equal(formatNumber(number), text);
process.stdout.write("passed");
process.exit();
