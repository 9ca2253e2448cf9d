// Durations follow the node's clock, even if the browser's clock is wrong.
import assert from "node:assert/strict";

globalThis.document = { hidden: false };
const { markReachable, now } = await import("./connection.js");
const skew = () => Math.round((Date.now() - now.value) / 60_000); // minutes
const respond = (minutes) => markReachable(new Date(Date.now() - minutes * 60_000).toUTCString());

respond(0);
assert.equal(skew(), 0);
respond(10);
assert.equal(skew(), 10);
markReachable(null); // a proxy removed the Date header
assert.equal(skew(), 10);
respond(-60);
assert.equal(skew(), -60);
respond(0);
assert.equal(skew(), 0);
process.stdout.write("passed");
process.exit();
