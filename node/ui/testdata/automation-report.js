// The report of a change is shown as sentences, and its failure does not fail the change.
import assert from "node:assert/strict";

globalThis.document = { hidden: true };
globalThis.location = { hash: "" };
globalThis.addEventListener = () => {};
const { prepareReport } = await import("./pages/automation-report.js");

const lines = [{ text: "added" }, { text: "changed." }, { text: "blocked", warning: true }];
let status = 200;
let sent;
globalThis.fetch = async (_, { body }) => {
  sent = JSON.parse(body);
  return new Response(JSON.stringify({ snapshot: "S", lines }), { status });
};
const report = await prepareReport("W");
const texts = (await report({ schedules: ["a"] })).map((line) => line.text ?? line);
assert.deepEqual(texts, ["Added.", "Changed.", "Warning: blocked."]);
assert.deepEqual(sent, { workspaceId: "W", snapshot: "S", resumedSchedules: ["a"] });

status = 404;
assert.match((await report())[0].text, /could not be compared/);
const withoutSnapshot = await prepareReport("W");
status = 200;
assert.match((await withoutSnapshot())[0].text, /could not be compared/);
process.stdout.write("passed");
process.exit();
