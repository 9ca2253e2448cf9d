// The versions that the failures page offers to roll back to.
import assert from "node:assert/strict";

globalThis.document = { hidden: true };
globalThis.location = { hash: "" };
globalThis.addEventListener = () => {};
const { suspectVersions } = await import("./pages/failures.js");

const began = (version, deployment = "shop") => ({ firstVersion: { deployment, version } });
const v = (version, bundle, from = null) => ({ version, bundle, from });
const offers = (groups, ...versions) =>
  suspectVersions(groups, { shop: { versions } }).map((s) => [s.began, s.version]);

assert.deepEqual(offers([began(2), began(2), began(1), {}], v(2, "b"), v(1, "a")), [[2, 1]]);
assert.deepEqual(offers([began(3)], v(3, "b"), v(2, "b"), v(1, "a")), [[1, 1]]);
assert.deepEqual(offers([began(1), began(2, "other")], v(2, "b"), v(1, "a")), []);
assert.deepEqual(offers([began(1)], v(1, "a")), []);
// The version before a rollback is the bad one.
assert.deepEqual(offers([began(2), began(3)], v(3, "a", 1), v(2, "b"), v(1, "a")), []);
process.stdout.write("passed");
process.exit();
