// How the beginnings of files are read for their previews.
import assert from "node:assert/strict";

globalThis.document = { hidden: true };
globalThis.addEventListener = () => {};
const { cells, decoded, indented, separatorOf } = await import("./run/preview.js");

assert.deepEqual(cells('a,b\n1,"x, ""y""\nz"\r\n,\n3,', ","), [
  ["a", "b"],
  ["1", 'x, "y"\nz'],
  ["", ""],
  ["3", ""],
]);
assert.deepEqual(cells("a\tb,c\n", "\t"), [["a", "b,c"]]);
assert.deepEqual(cells("a\nb\nc", ",", 2), [["a"], ["b"]]);
assert.deepEqual(cells("", ","), []);
assert.deepEqual(cells('"a"b,c', ","), [['"a"b', "c"]]);
assert.equal(cells("a\rb", ","), null);
assert.equal(indented('{"a":[1]}'), '{\n  "a": [\n    1\n  ]\n}');
assert.equal(indented('{"a":'), '{"a":');
assert.deepEqual(
  ["a.csv", "a.CSV", "a.tsv", "a.txt"].map((path) => separatorOf(path, "x;y,z;1\n,,,,")),
  [";", ";", "\t", ""],
);
const read = (path, bytes, whole = true) => decoded(path, new Uint8Array(bytes), whole);
assert.equal(read("a", [0xc3, 0xbc]), "ü");
assert.equal(read("a", [0x61, 0xc3], false), "a"); // the rest of the letter was not read
assert.equal(read("a.csv", [0xfc]), "ü");
assert.equal(read("a.bin", [0xfc]), null);
assert.equal(read("a.txt", [0x61, 0]), null);
process.stdout.write("passed");
process.exit();
