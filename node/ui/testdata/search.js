// Search matching and ranking.
import assert from "node:assert/strict";

globalThis.document = { hidden: true };
globalThis.location = { hash: "" };
globalThis.addEventListener = () => {};
const { rank } = await import("./search.js");

const entries = [
  { name: "Runs" },
  { name: "RdhZZgq", keywords: "forecast 30 failed" },
  { name: "send_report", keywords: "shop daily" },
  { name: "resend", keywords: "shop" },
  { name: "report", keywords: "etl" },
];
const names = (text) => rank(entries, text).map((e) => e.name);
assert.deepEqual(
  names(""),
  entries.map((e) => e.name),
);
assert.deepEqual(names("report"), ["report", "send_report"]);
assert.deepEqual(names("SEND"), ["send_report", "resend"]);
assert.deepEqual(names("shop re"), ["resend", "send_report"]); // both words, in any order
assert.deepEqual(names("rdhz"), ["RdhZZgq"]);
assert.deepEqual(names("failed forecast"), ["RdhZZgq"]);
assert.deepEqual(names("(.*"), []);
process.stdout.write("passed");
process.exit();
