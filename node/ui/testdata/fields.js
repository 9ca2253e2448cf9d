// Deriving, prefilling and reading form fields. The time zone is Asia/Tokyo.
import assert from "node:assert/strict";

const inputs = new Map(); // by ID
globalThis.document = { hidden: true, getElementById: (id) => inputs.get(id) };
globalThis.addEventListener = () => {};
const { fieldHints } = await import("./form/hints.js");
const { readEntries } = await import("./form/read.js");
const { canShow, fieldForSchema, memberEntries, parameterEntry, withQuotedDecimals } =
  await import("./form/schema.js");
const { encode, toText } = await import("./form/text.js");

const nullable = (schema) => ({ anyOf: [schema, { type: "null" }] });
const listOf = (items) => ({ type: "array", items });
const STRING = { type: "string" };
const NUMBER = { type: "number" };
const INTEGER = { type: "integer" };
const DECIMAL = { type: ["number", "string"], title: "a decimal number" };
const DATETIME = { type: "string", title: "a date and time like 2026-12-31T10:00" };
const LEVEL = { enum: [1, 2, "LOW", "HIGH"], choices: ["LOW", "HIGH"] };

const instant = fieldForSchema({ type: "string", format: "date-time" });
for (const [value, shown, sent] of [
  ["2026-12-24T10:00:00Z", "2026-12-24T19:00:00.000", "2026-12-24T10:00:00Z"],
  ["2026-12-24T10:00:00.5+01:00", "2026-12-24T18:00:00.500", "2026-12-24T09:00:00.500Z"],
  ["2026-12-24T10:00:00", "2026-12-24T10:00:00", "2026-12-24T01:00:00Z"],
]) {
  assert.equal(toText(instant, value), shown);
  assert.equal(await encode(instant, shown), JSON.stringify(sent));
}

for (const [schema, text, expected] of [
  [NUMBER, "+5.", "5"],
  [NUMBER, "1,5", "1.5"],
  [NUMBER, "1.125", /is ambiguous/],
  [INTEGER, "007", "7"],
  [INTEGER, ".5", /is not a whole number/],
  [INTEGER, "False", /is not a number/],
  [{ anyOf: [NUMBER, { ...STRING, pattern: "^[0-9.]+$" }] }, "1.200", /is ambiguous/],
  [{ anyOf: [NUMBER, STRING], title: "Total" }, "1.200", /is ambiguous/],
  [{ anyOf: [NUMBER, STRING], title: "Total" }, '"n/a"', '"n/a"'],
  [DECIMAL, "1.000,50", "1000.50"],
  [{ ...INTEGER, limits: { minimum: 1, maximum: 5 } }, "9", /must be from 1 to 5, not 9/],
  [nullable({ ...NUMBER, exclusiveMinimum: 0 }), "0", /must be more than 0/],
  [{ ...STRING, maxLength: 2 }, "abc", /must have at most 2 characters/],
  [STRING, "False", '"False"'],
  [nullable(STRING), "None", "null"],
  [nullable(DATETIME), "2026-12-31T10:00", '"2026-12-31T10:00"'],
  [listOf({ ...STRING, format: "date" }), "31.12.2026\n2027-01-02", '["2026-12-31","2027-01-02"]'],
  [listOf(STRING), "a, b\n\n c \n", '["a, b","c"]'],
  [listOf(STRING), '["a", "b"]', '["a", "b"]'],
  [listOf(STRING), "['a', 'b']", /one item per line/],
  [listOf({ enum: [1, "x"] }), "1\nx", '[1,"x"]'],
  [listOf(LEVEL), "MEDIUM", /not one of the allowed values/],
  [{ type: "object" }, "[1]", /Enter JSON/],
  [{ ...STRING, format: "date" }, "0027-01-05", /year 0027/],
  [DATETIME, "20270-01-05T10:00", /year 20270/],
  [listOf({ ...STRING, format: "date" }), "31.12.0027", /year 0027/],
  [listOf({ enum: ["n", "s"], labels: { n: "NORTH", s: "SOUTH" } }), "NORTH\ns", '["n","s"]'],
]) {
  const result = encode(fieldForSchema(schema), text);
  if (expected instanceof RegExp) await assert.rejects(result, expected);
  else assert.equal(await result, expected);
}

assert.equal(fieldForSchema(nullable(DATETIME)).type, "datetime-local");
assert.deepEqual(fieldForSchema(nullable(LEVEL)).choices, ['"LOW"', '"HIGH"']);
assert.equal(toText(fieldForSchema(LEVEL), 2), '"HIGH"');
assert.equal(toText(fieldForSchema(listOf(STRING)), ["a\nb"]), '["a\\nb"]');
// Without a type, a string has quotes if it could be mistaken for another value.
assert.deepEqual(
  ["Joe", "7", "False", "null"].map((value) => toText(fieldForSchema(), value)),
  ["Joe", '"7"', '"False"', '"null"'],
);
assert.equal(
  fieldHints(
    fieldForSchema({ ...nullable(NUMBER), exclusiveMinimum: 0, maximum: 9, examples: ["2.5"] }),
  ),
  "A number, at most 9 and more than 0. For example: 2.5.",
);

/** Returns the JSON or the errors of an entry with the ID "o", after typing into its inputs. */
async function read(entry, typed = {}) {
  const mount = (part) => {
    const initial = toText(part.field, part.value);
    inputs.set(part.id, { value: typed[part.id] ?? initial, validity: {}, dataset: { initial } });
    memberEntries(part).forEach(mount);
  };
  const root = { ...entry, id: "o", name: "o" };
  mount(root);
  const { values, errors } = await readEntries([root]);
  return Object.keys(errors).length > 0 ? errors : values.o;
}

const withDefault = (schema, json) => parameterEntry({ name: "o", schema, default: json });
assert.deepEqual(await read({ field: fieldForSchema(STRING) }, { o: " " }), { o: "Fill this in." });
assert.equal(await read(withDefault(NUMBER, "1.125")), undefined);
assert.equal(await read({ field: fieldForSchema(NUMBER), value: 1.125 }), "1.125");
assert.equal(
  await read(withDefault(listOf(NUMBER), "[1.125]"), { o: "1.125\n2,5" }),
  "[1.125,2.5]",
);
assert.equal(await read(withDefault(nullable(INTEGER), "100"), { o: "" }), "null");
assert.equal(await read(withDefault(STRING, '"a"'), { o: "" }), '""');
assert.deepEqual(await read(withDefault(INTEGER, "1"), { o: "" }), { o: "Fill this in." });
// Without an annotation, a default gives the field its type.
assert.deepEqual(withDefault(undefined, "true").field.choices, ["true", "false"]);
assert.equal(await read(withDefault(undefined, "3"), { o: "1,5" }), "1.5");
assert.match((await read(withDefault(undefined, "3"), { o: "1.000" })).o, /is ambiguous/);
assert.equal(withDefault(undefined, "null").field.kind, "json");
// A default that JSON cannot express behaves like any other.
const fee = { name: "o", schema: nullable(DECIMAL), optional: true, formDefault: '"1.000"' };
assert.equal(parameterEntry(fee).value, "1.000");
assert.equal(await read(parameterEntry(fee)), undefined);
assert.equal(await read(parameterEntry(fee), { o: "" }), "null");
assert.ok(parameterEntry({ name: "o", optional: true }).hasHiddenDefault);
assert.equal(await encode(withQuotedDecimals(fieldForSchema(listOf(DECIMAL))), "1,10"), '["1.10"]');

const address = {
  type: "object",
  properties: { city: STRING, zip: INTEGER },
  required: ["city"],
  additionalProperties: false,
};
const field = fieldForSchema({
  properties: {
    id: { field: INTEGER },
    note: { field: { ...STRING, optional: true } },
    to: { field: nullable(address) },
    alias: { title: "a decimal number" },
  },
});
assert.equal(
  await read({ field }, { "o-0": "12345678901234567890" }),
  '{"id":12345678901234567890,"to":null}',
);
assert.equal(
  await read({ field }, { "o-0": "1", "o-1": "7", "o-2-0": "Rome" }),
  '{"id":1,"note":"7","to":{"city":"Rome"}}',
);
assert.equal(await read({ field, optional: true }), undefined);
assert.deepEqual(Object.keys(await read({ field }, { "o-2-1": "5" })), ["o-0", "o-2-0"]);
// Values from an earlier run are kept, even those that look blank.
const value = { id: 1, note: "", to: { city: "" } };
assert.deepEqual(JSON.parse(await read({ field, value }, { "o-0": "2" })), { ...value, id: 2 });
assert.ok(canShow(field, value));
for (const other of [{ extra: 1 }, { to: "Rome" }, [1]]) assert.ok(!canShow(field, other));
for (const schema of [
  { type: "object" },
  { type: "object", properties: { total: DECIMAL } },
  { anyOf: [address, STRING] },
]) {
  assert.equal(parameterEntry({ name: "o", schema }).field.kind, "json");
}

const tree = { type: "object", properties: { next: nullable({ $ref: "#/$defs/Tree" }) } };
const recursive = fieldForSchema({ $defs: { Tree: tree }, $ref: "#/$defs/Tree" });
assert.equal(recursive.members[0].field.kind, "json");
process.stdout.write("passed");
process.exit();
