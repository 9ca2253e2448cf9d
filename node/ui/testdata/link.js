// Opening a desk link removes its token from the URL.
import assert from "node:assert/strict";

const TOKEN = "cflx_T1_secret";
const listeners = {};
let reloads = 0;
let loads = 0;
globalThis.document = { hidden: true };
globalThis.addEventListener = (type, listener) => {
  listeners[type] = listener;
};

function setLocation(url) {
  globalThis.location = Object.assign(new URL(url, globalThis.location), {
    reload: () => {
      reloads++;
    },
  });
}
globalThis.history = { replaceState: (_state, _title, url) => setLocation(url) };

/** Loads the desk at a URL. The node responds to open_link with the given status. */
async function load(url, status = 200) {
  setLocation(`https://node/flows/do/${url}`);
  const sent = [];
  globalThis.fetch = async (_path, { body }) => {
    sent.push(JSON.parse(body).token);
    return new Response('{"link":"T1"}', { status });
  };
  const desk = await import(`./desk/router.js?${loads++}`);
  await desk.openLink().catch(() => {});
  return { desk, sent, shown: location.href.replace("https://node/flows/do/", "") };
}

for (const [opened, want, tokens] of [
  [`report#${TOKEN}`, "report?link=T1", [TOKEN]],
  [`report?workspace=w&run=R1#${TOKEN}`, "report?workspace=w&run=R1&link=T1", [TOKEN]],
  [`report?link=T0#${TOKEN}`, "report?link=T1", [TOKEN]],
  ["report?link=T1", "report?link=T1", []], // a reload
]) {
  const { desk, sent, shown } = await load(opened);
  assert.deepEqual([shown, sent, desk.viaLink], [want, tokens, true], opened);
  assert.equal(desk.viewURL("report", { run: "R2" }), "./report?run=R2&link=T1", opened);
  assert.equal(
    desk.apiPath("/api/desk/file", { key: "k" }),
    "/api/desk/file?key=k&link=T1",
    opened,
  );
}

// Going back within one link does not reload the page; going back to another link or a login does.
for (const [url, want] of [
  ["?run=R1&link=T1", 0],
  ["?link=T0", 1],
  ["report", 2],
]) {
  setLocation(url);
  listeners.popstate();
  assert.equal(reloads, want, url);
}

// If the node is unavailable, the URL is left unchanged, so that a reload can retry.
assert.equal((await load(`report#${TOKEN}`, 503)).shown, `report#${TOKEN}`);

process.stdout.write("passed");
process.exit();
