// A browser with a wrong clock can start runs, and a retry after a lost response reuses the request
// ID.
import assert from "node:assert/strict";

globalThis.document = { hidden: true };
const DIGITS = "0123456789ABCDEFGHJKMNPQRSTVWXYZ";
const timeOf = (id) => [...id.slice(0, 10)].reduce((time, c) => time * 32 + DIGITS.indexOf(c), 0);
const meshTime = Date.now() + 3 * 3600_000;
const sent = [];
let lost = 1;
globalThis.fetch = async (_, { body }) => {
  const request = JSON.parse(body);
  sent.push(request);
  if (Math.abs(timeOf(request.requestId) - meshTime) > 600_000) {
    return Response.json(
      { error: "expired", message: "too old", details: { logTime: String(meshTime) } },
      { status: 409 },
    );
  }
  if (lost-- > 0) throw new TypeError("no reply");
  return Response.json({ runId: "R1" });
};
const { postIdempotent } = await import("./api.js");

assert.deepEqual(await postIdempotent("/api/x", { name: "a" }), { runId: "R1" });
assert.deepEqual(
  sent.map((r) => r.name),
  ["a", "a", "a"],
);
assert.notEqual(sent[0].requestId, sent[1].requestId);
assert.equal(sent[1].requestId, sent[2].requestId);

// An equal call shares the request only while that is in flight.
const send = () => postIdempotent("/api/x", { name: "b" });
const accepted = () => sent.filter((r) => r.name === "b" && timeOf(r.requestId) === meshTime);
await Promise.all([send(), send()]);
assert.equal(accepted().length, 1);
await send();
assert.equal(accepted().length, 2);
process.stdout.write("passed");
process.exit();
