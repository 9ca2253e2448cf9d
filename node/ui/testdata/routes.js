// Search finds every page of the route table, and the URLs of earlier versions still resolve.
import assert from "node:assert/strict";

globalThis.document = { hidden: true };
globalThis.location = { hash: "#/?workspace=prod" };
globalThis.addEventListener = () => {};
const { pageEntries, rank } = await import("./search.js");
const { resolveView, sections } = await import("./routes.js");

const find = (text) => rank(pageEntries(), text).map((entry) => entry.to);
for (const section of sections) {
  for (const { name, title, url } of section.pages) {
    const to = `${url ?? `#/${name}`}?workspace=prod`;
    assert.equal(find(title)[0], to);
    assert.ok(find(name).includes(to) && find(section.title).includes(to), name);
  }
}
for (const [text, want] of Object.entries({
  webhook: "#/webhooks",
  calendar: "#/calendars",
  deploy: "#/deployments",
  token: "#/tokens",
  cron: "#/schedules",
  doctor: "#/home",
  desk: "do/",
  docs: "docs/",
})) {
  assert.equal(find(text)[0].split("?")[0], want);
}
const fallback = { name: "All runs matching cron", isFallback: true };
assert.equal(rank([fallback, ...pageEntries()], "cron").at(-1), fallback);

const earlierViews =
  "runs workflows schedules questions nodes costs run compare days state triggers events log";
for (const name of earlierViews.split(" ")) assert.equal(resolveView(name, {}), name);
assert.equal(resolveView("deployments", {}), "deployments");
assert.equal(resolveView("settings", {}), "alerts");
assert.equal(resolveView("", { q: "failed" }), "runs");
assert.equal(resolveView("", { workspace: "prod" }), "home");
assert.equal(resolveView("desk", {}), "home");
process.stdout.write("passed");
process.exit();
