// Finding the differences between two values.
import assert from "node:assert/strict";
import { differences, pairArguments, splitChange } from "./run/compare-values.js";

const side = (data, ...references) => ({ data, references });
const dict = (...items) => ({ type: "dict", items });
const found = (a, b) => differences("x", a, b).map(({ path, texts }) => [path, ...texts]);

assert.deepEqual(found(side(dict("a", 1, "b", 2)), side(dict("b", 2, "a", 1))), []);
assert.deepEqual(found(side(dict("rate", 0.001, "n", 1)), side(dict("rate", 0.1, "new", 1))), [
  ['x["rate"]', "0.001", "0.1"],
  ['x["n"]', "1", null],
  ['x["new"]', null, "1"],
]);
const customers = Array.from({ length: 30 }, (_, i) => i);
assert.deepEqual(found(side(customers), side(customers.with(29, 7))), [["x[29]", "29", "7"]]);
assert.deepEqual(found(side([1]), side({ type: "tuple", items: [1] })), [["x", "[1]", "(1,)"]]);
const set = (...items) => side({ type: "set", items });
assert.deepEqual(found(set(1, 2), set(3, 1)), [
  ["x has 2", "2", null],
  ["x has 3", null, "3"],
]);

// Values that are displayed alike.
const decimal = { type: "decimal", value: "1" };
assert.deepEqual(found(side(1), side(decimal)), [["x", "1 (number)", "1 (decimal)"]]);
assert.equal(found(side(dict(1, "a", decimal, "b")), side(dict(1, "c", decimal, "b"))).length, 1);
const object = (blobKey) =>
  side({ type: "ref", index: 0, text: "sales.csv" }, { type: "fragment", blobKey });
assert.deepEqual(found(object("aa"), object("aa")), []);
assert.deepEqual(found(object("aa"), object("bb")), [
  ["x", "sales.csv (content aa)", "sales.csv (content bb)"],
]);

assert.deepEqual(splitChange("2026-11/a", "2026-12/a"), ["2026-1", "1", "/a"]);
assert.deepEqual(splitChange("aa", "aaa"), ["aa", "", ""]);
assert.deepEqual(splitChange("😀", "😁"), ["", "😀", ""]);
assert.equal(splitChange(`${"a".repeat(500)}b`, `${"a".repeat(500)}c`)[0].length, 81);

const [one, two, absent] = [{ data: 1 }, { data: 2 }, { data: { type: "default" } }];
assert.deepEqual(
  pairArguments(
    { parameters: ["a", "b"], arguments: [one, two] },
    { parameters: ["b", "c", "a"], arguments: [two, one, absent] },
  ),
  [
    { name: "a", values: [one, undefined] },
    { name: "b", values: [two, two] },
    { name: "c", values: [undefined, one] },
  ],
);
process.stdout.write("passed");
process.exit(0);
