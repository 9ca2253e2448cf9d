// Event streams are closed in hidden tabs and reopened in visible ones.
import assert from "node:assert/strict";
import { mock } from "node:test";

mock.timers.enable({ apis: ["setTimeout", "setInterval"] });
const open = new Set();
globalThis.EventSource = class {
  static CLOSED = 2;
  readyState = 1;
  constructor() {
    open.add(this);
  }
  close() {
    this.readyState = 2;
    open.delete(this);
  }
  refuse() {
    this.close();
    this.onerror();
  }
};
let onVisibilityChange;
globalThis.document = {
  hidden: true,
  addEventListener: (_, f) => {
    onVisibilityChange = f;
  },
  removeEventListener() {},
};
const setHidden = (hidden) => {
  document.hidden = hidden;
  onVisibilityChange();
};
const { subscribe } = await import("./api.js");

const unsubscribe = subscribe("/x", { onEvent() {} });
mock.timers.tick(3000);
assert.equal(open.size, 0, "a tab that was opened in the background keeps its stream");
setHidden(false);
assert.equal(open.size, 1, "a visible tab has no stream");

[...open][0].refuse();
setHidden(true);
mock.timers.tick(100);
setHidden(false);
assert.equal(open.size, 1, "no stream after a rejection and a tab switch");

[...open][0].refuse();
mock.timers.tick(5000);
assert.equal(open.size, 1, "a rejected stream is not reopened");

setHidden(true);
[...open][0].refuse();
mock.timers.tick(60_000);
assert.equal(open.size, 0, "a hidden tab reopens a rejected stream");
setHidden(false);
assert.equal(open.size, 1, "a tab that became visible again has no stream");
unsubscribe();
assert.equal(open.size, 0);
process.stdout.write("passed");
process.exit();
