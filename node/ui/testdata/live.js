// A page that shows more documents than are kept, as with a hundred questions, shows all of them.
import assert from "node:assert/strict";

globalThis.document = { hidden: true };
globalThis.addEventListener = () => {};
globalThis.fetch = async (path) => Response.json({ path: `/${path}` });
const { live } = await import("./live.js");

const paths = Array.from({ length: 100 }, (_, i) => `/${i}`);
const drawn = paths.map(live); // components are drawn first, and hold their documents afterwards
for (const document of drawn) document.hold(1000);
await new Promise((resolve) => setTimeout(resolve, 50));
assert.deepEqual(
  paths.map((path) => live(path).value.value?.path),
  paths,
);
process.stdout.write("passed");
process.exit();
