// The desk's handling of docstrings and tables.
import assert from "node:assert/strict";

globalThis.document = { hidden: true };
globalThis.addEventListener = () => {};
const { parseDocstring } = await import("./docstring.js");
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

const csvCell = (value, references = []) => toCSV([[value]], references, ";").slice(1, -2);
for (const text of ["+49 30 1", "+1 (555) 123-4567", "-5", "-1.5", "-"]) {
  assert.equal(csvCell(text), text);
}
for (const text of ["-2+3", "+1-2", "+1 2+A1", "-A1", "@SUM(1)", "=5", "\t5"]) {
  assert.equal(csvCell(text), `'${text}`);
}
assert.equal(csvCell({ type: "ref", index: 0 }, [{ files: [], text: "NaN" }]), "NaN");
assert.equal(toCSV([["=1+1", 'a;"b"', -1.5, null]], [], ";"), '\ufeff\'=1+1;"a;""b""";-1,5;\r\n');
assert.deepEqual(
  [0.1 + 0.2, 1234567.1 * 3, 2 ** 53 - 1, 1e-9].map((sum) => toText(sum)),
  ["0.3", "3703701.3", "9007199254740991", "1e-9"],
);

process.stdout.write("passed");
process.exit();
