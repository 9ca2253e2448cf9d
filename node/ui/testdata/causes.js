// Which step an unhandled failure refers to.
import assert from "node:assert/strict";

const { findUnhandled } = await import("./run/causes.js");

const step = (name, label, message) => ({
  name,
  call: `${name}(${label})`,
  state: "failed",
  last: { error: { message } },
});
const steps = [
  step("send", "1", "down"),
  step("send", "lo…ng", "full"),
  step("send", "2", "down"),
  step("resend", "1", "down"),
];
const find = (unhandledError) => findUnhandled(steps, { unhandledError });
assert.equal(find("OSError: down in send(1)"), steps[0]);
assert.equal(find("OSError: full in send(looooong)"), steps[1]);
assert.equal(find("OSError: down in other()"), undefined);
assert.equal(find(undefined), undefined);
process.stdout.write("passed");
