// Prefilling and encoding form fields. The time zone is Asia/Tokyo.
import assert from "node:assert/strict";

globalThis.document = { hidden: true };
const { Field, encode, fieldForSchema, toInputValue } = await import("./fields.js");

const time = fieldForSchema({ type: "string", format: "date-time" });
for (const [value, shown, sent] of [
  ["2026-12-24T10:00:00Z", "2026-12-24T19:00:00.000", "2026-12-24T10:00:00Z"],
  ["2026-12-24T10:00:00.5+01:00", "2026-12-24T18:00:00.500", "2026-12-24T09:00:00.500Z"],
  ["2026-12-24T10:00:00", "2026-12-24T10:00:00", "2026-12-24T01:00:00Z"],
]) {
  assert.equal(toInputValue(time, value), shown);
  assert.equal(encode(time, shown), JSON.stringify(sent));
}
for (const [type, input, sent] of [
  ["number", ".5", "0.5"],
  ["number", "+5.", "5"],
  ["number", "-1.50e3", "-1.50e3"],
  ["integer", "007", "7"],
  ["integer", "0", "0"],
  ["integer", ".5"],
  ["number", "."],
  ["number", "1,5", "1.5"],
  ["number", ""],
]) {
  if (sent) assert.equal(encode(fieldForSchema({ type }), input), sent);
  else assert.throws(() => encode(fieldForSchema({ type }), input), /is not a/);
}
for (const field of [
  fieldForSchema({ type: "number" }),
  fieldForSchema({ type: ["number", "string"], title: "a decimal number" }),
]) {
  assert.throws(() => encode(field, "1.125", "2"), /is ambiguous/);
  assert.equal(encode(field, "1.125", "1.125"), "1.125");
}
const text = fieldForSchema({ type: "string" });
const element = (initial) => Field({ id: "a", field: text, initial }).type;
assert.deepEqual([element("select 1"), element("select 1\nfrom t")], ["input", "textarea"]);
process.stdout.write("passed");
process.exit();
