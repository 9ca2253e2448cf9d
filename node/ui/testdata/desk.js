// What the desk makes of docstrings, schemas, typed texts and tables.
import assert from "node:assert/strict";

globalThis.document = { hidden: true };
globalThis.addEventListener = () => {};
const { fieldOf, helpOf, hintsOf, read } = await import("./desk/words.js");
const { csvOf } = await import("./desk/values.js");

for (const docstring of [
  "Adds up.\n\nArgs:\n    sales (File): the export\n        of the shop\n    month: a day\n\nReturns:\n    a table",
  "Adds up.\n\nParameters\n----------\nsales : File\n    the export\n    of the shop\nmonth : date\n    a day\n\nReturns\n-------\nlist\n    a table",
  "Adds up.\n\n:param File sales: the export of the shop\n:param month: a day\n:type month: date\n:returns: a table",
  "Adds up.\n\nsales: the export of the shop\nmonth: a day",
]) {
  const { text, fields } = helpOf(docstring, ["sales", "month"]);
  assert.deepEqual([text, ...fields], ["Adds up.", ["sales", "the export of the shop"], ["month", "a day"]], docstring);
}
assert.equal(helpOf("Note: it takes a while.", ["sales"]).text, "Note: it takes a while.");

const number = fieldOf({ anyOf: [{ type: "number" }, { type: "null" }], exclusiveMinimum: 0, maximum: 9, examples: ["2.5"] });
assert.equal(hintsOf(number), "A number, at most 9 and more than 0. For example: 2.5.");
assert.equal(read(number, " 1,5 "), "1.5");
assert.throws(() => read(number, "1,500"), /two ways/);
assert.throws(() => read(number, "1.000,5"), /not a number/);
assert.equal(read(fieldOf({ type: "array", items: { type: "string" } }), "a, b\n\n c \n"), '["a, b","c"]');
assert.equal(read(fieldOf({ type: "array", items: { enum: [1, "x"] } }), "1\nx"), '[1,"x"]');

assert.equal(csvOf([["=1+1", 'a;"b"', -1.5, null]], [], ";"), '\ufeff\'=1+1;"a;""b""";-1,5;\r\n');

process.stdout.write("passed");
process.exit();
