// Reading the fields of a model or a dataclass.
import assert from "node:assert/strict";

let typed = {}; // by input ID
globalThis.document = {
  hidden: true,
  getElementById: (id) => ({
    value: typed[id] ?? "",
    validity: {},
    dataset: { edited: Object.keys(typed).some((key) => key.startsWith(id)) },
  }),
};
const { canShow, objectMembers, readObject } = await import("./object-field.js");

const address = {
  type: "object",
  properties: { city: { type: "string" }, zip: { type: "integer" } },
  required: ["city"],
  additionalProperties: false,
};
const members = objectMembers({
  properties: {
    id: { field: { type: "integer" } },
    note: { field: { type: "string", optional: true } },
    to: { field: { anyOf: [address, { type: "null" }] } },
    alias: { title: "a decimal number" },
  },
});
const read = (inputs, { optional, initial } = {}) => {
  typed = inputs;
  return readObject({ members, optional, field: {} }, "o", initial);
};

assert.equal(read({ "o-0": "12345678901234567890" }), '{"id":12345678901234567890,"to":null}');
assert.equal(
  read({ "o-0": "1", "o-1": "7", "o-2-0": "Rome" }),
  '{"id":1,"note":"7","to":{"city":"Rome"}}',
);
assert.equal(read({}, { optional: true }), undefined);
assert.throws(() => read({}), { message: "id: This field is required.", inputId: "o-0" });
assert.throws(() => read({ "o-0": "1", "o-2-1": "5" }), {
  message: /^to\.city: /,
  inputId: "o-2-0",
});
// Values from an earlier run are kept, even those that look blank.
const initial = { id: 1, note: "", to: { city: "" } };
assert.deepEqual(JSON.parse(read({ "o-0": "2" }, { initial })), { ...initial, id: 2 });

assert.ok(canShow(members, initial) && canShow(members, undefined));
for (const value of [{ extra: 1 }, { to: "Rome" }, [1], null]) assert.ok(!canShow(members, value));
for (const schema of [
  undefined,
  { type: "object" },
  { properties: { total: { title: "a decimal number" } } },
  { anyOf: [address, { type: "string" }] },
  { ...address, title: "a file" },
]) {
  assert.equal(objectMembers(schema), null);
}
process.stdout.write("passed");
process.exit();
