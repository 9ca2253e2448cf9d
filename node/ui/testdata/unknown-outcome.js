// A write with an unknown outcome says so, and repeating it reuses its request ID.
import assert from "node:assert/strict";

globalThis.document = { hidden: true };
let replies = [];
let id;
globalThis.fetch = async (_, { body }) => {
  id = JSON.parse(body).requestId;
  const [status, reply] = replies.shift() ?? [200, {}];
  return Response.json(reply, { status });
};
const { errorMessage, postIdempotent } = await import("./api.js");

async function send(route, ...responses) {
  replies = responses;
  const result = await postIdempotent(`/api/${route}`, { name: "a" }).catch((error) => error);
  return Object.assign(result, { id });
}

const refused = [507, { error: "disk_full", outcome: "not_applied" }];
assert.doesNotMatch(errorMessage(await send("send_event", refused)), /may have been/);

let first = await send("send_event", [503, { error: "no_quorum" }], refused);
assert.match(errorMessage(first), /may have been applied.*To retry safely/);
assert.equal((await send("send_event", refused)).outcome, "unknown");
assert.equal((await send("send_event")).id, first.id);
assert.notEqual((await send("send_event")).id, first.id);

first = await send("send_event", [502, {}]);
const expired = await send("send_event", [409, { error: "expired", details: { logTime: "1" } }]);
assert.equal(expired.id, first.id);
assert.match(errorMessage(expired), /Check whether it was applied/);

first = await send("pause_schedule", [502, {}]);
await send("resume_schedule");
assert.notEqual((await send("pause_schedule")).id, first.id);
process.stdout.write("passed");
process.exit();
