// Decoding and parsing files for previews.
import assert from "node:assert/strict";

globalThis.document = { hidden: true };
globalThis.addEventListener = () => {};
const { parseDelimited, decodeText, indentJSON, detectDelimiter } =
  await import("./run/preview.js");

assert.deepEqual(parseDelimited('a,b\n1,"x, ""y""\nz"\r\n,\n3,', ","), [
  ["a", "b"],
  ["1", 'x, "y"\nz'],
  ["", ""],
  ["3", ""],
]);
assert.deepEqual(parseDelimited("a\tb,c\n", "\t"), [["a", "b,c"]]);
assert.deepEqual(parseDelimited("a\nb\nc", ",", 2), [["a"], ["b"]]);
assert.deepEqual(parseDelimited("", ","), []);
assert.deepEqual(parseDelimited('"a"b,c', ","), [['"a"b', "c"]]);
assert.equal(parseDelimited("a\rb", ","), null);
assert.equal(indentJSON('{"a":[1]}'), '{\n  "a": [\n    1\n  ]\n}');
assert.equal(indentJSON('{"a":'), '{"a":');
assert.deepEqual(
  ["a.csv", "a.CSV", "a.tsv", "a.txt"].map((path) => detectDelimiter(path, "x;y,z;1\n,,,,")),
  [";", ";", "\t", ""],
);
const read = (path, bytes, complete = true) => decodeText(path, new Uint8Array(bytes), complete);
assert.equal(read("a", [0xc3, 0xbc]), "ü");
assert.equal(read("a", [0x61, 0xc3], false), "a"); // truncated in the middle of a character
assert.equal(read("a.csv", [0xfc]), "\ufffd"); // not a guess
assert.equal(read("a.csv", [0xff, 0xfe, 0xfc, 0]), "ü");
assert.equal(read("a.bin", [0xfc]), null);
assert.equal(read("a.txt", [0x61, 0]), null);
process.stdout.write("passed");
process.exit();
