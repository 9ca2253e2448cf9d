// The desk's handling of docstrings, schemas, user input and tables.
import assert from "node:assert/strict";

globalThis.document = { hidden: true };
globalThis.addEventListener = () => {};
const { parseDocstring } = await import("./docstring.js");
const { toField, fieldHints, encodeInput } = await import("./desk/text.js");
const { toCSV, toText } = await import("./desk/values.js");

for (const docstring of [
  "Adds up.\n\nArgs:\n    sales (File): the export\n        of the shop\n    month: a day\n\nReturns:\n    a table",
  "Adds up.\n\nParameters\n----------\nsales : File\n    the export\n    of the shop\nmonth : date\n    a day\n\nReturns\n-------\nlist\n    a table",
  "Adds up.\n\n:param File sales: the export of the shop\n:param month: a day\n:type month: date\n:returns: a table",
  "Adds up.\n\nsales: the export of the shop\nmonth: a day",
]) {
  const { text, fields } = parseDocstring(docstring, ["sales", "month"]);
  assert.deepEqual(
    [text, ...fields],
    ["Adds up.", ["sales", "the export of the shop"], ["month", "a day"]],
    docstring,
  );
}
assert.equal(parseDocstring("Note: it takes a while.", ["sales"]).text, "Note: it takes a while.");

const number = toField({
  anyOf: [{ type: "number" }, { type: "null" }],
  exclusiveMinimum: 0,
  maximum: 9,
  examples: ["2.5"],
});
assert.equal(fieldHints(number), "A number, at most 9 and more than 0. For example: 2.5.");
assert.equal(encodeInput(number, " 1,5 "), "1.5");
assert.throws(() => encodeInput(number, "1,500"), /is ambiguous/);
assert.equal(encodeInput(toField({ title: "a decimal number" }), "1.000,50"), "1000.50");
assert.throws(() => encodeInput(toField({ title: "a decimal number" }), "1.200"), /is ambiguous/);
assert.equal(
  encodeInput(toField({ type: "array", items: { type: "number" } }), "1.125\n2,5", "1.125"),
  "[1.125,2.5]",
);
assert.equal(
  encodeInput(
    toField({ type: "array", items: { type: "string", format: "date" } }),
    "31.12.2026\n2027-01-02",
  ),
  '["2026-12-31","2027-01-02"]',
);
assert.equal(
  encodeInput(toField({ type: "array", items: { type: "string" } }), "a, b\n\n c \n"),
  '["a, b","c"]',
);
assert.equal(encodeInput(toField({ type: "array", items: { enum: [1, "x"] } }), "1\nx"), '[1,"x"]');

assert.equal(toCSV([["=1+1", 'a;"b"', -1.5, null]], [], ";"), '\ufeff\'=1+1;"a;""b""";-1,5;\r\n');
assert.deepEqual(
  [0.1 + 0.2, 1234567.1 * 3, 2 ** 53 - 1, 1e-9].map((sum) => toText(sum)),
  ["0.3", "3703701.3", "9007199254740991", "1e-9"],
);

process.stdout.write("passed");
process.exit();
