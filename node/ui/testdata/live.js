// A view with more documents than the cache holds, such as a hundred questions, loads all of them.
import assert from "node:assert/strict";

globalThis.document = { hidden: true };
globalThis.addEventListener = () => {};
globalThis.fetch = async (path) => Response.json({ path: `/${path}` });
const { live } = await import("./live.js");

const paths = Array.from({ length: 100 }, (_, i) => `/${i}`);
const rendered = paths.map(live); // components render first and subscribe afterward
for (const document of rendered) document.subscribe(1000);
await new Promise((resolve) => setTimeout(resolve, 50));
assert.deepEqual(
  paths.map((path) => live(path).value.value?.path),
  paths,
);
process.stdout.write("passed");
process.exit();
