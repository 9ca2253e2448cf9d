// Which streams a tab keeps open.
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
let looked;
globalThis.document = {
  hidden: true,
  addEventListener: (_, f) => {
    looked = f;
  },
  removeEventListener() {},
};
const turn = (hidden) => {
  document.hidden = hidden;
  looked();
};
const { follow } = await import("./api.js");

const end = follow("/x", { event() {} });
mock.timers.tick(3000);
assert.equal(open.size, 0, "a tab that was opened in the background keeps its stream");
turn(false);
assert.equal(open.size, 1, "a tab that is looked at has no stream");

[...open][0].refuse();
turn(true);
mock.timers.tick(100);
turn(false);
assert.equal(open.size, 1, "after a refusal and a look elsewhere there is no stream");

[...open][0].refuse();
mock.timers.tick(5000);
assert.equal(open.size, 1, "a refused stream is not opened again");

turn(true);
[...open][0].refuse();
mock.timers.tick(60_000);
assert.equal(open.size, 0, "a tab out of sight opens a refused stream again");
turn(false);
assert.equal(open.size, 1, "a tab that is looked at again has no stream");
end();
assert.equal(open.size, 0);
process.stdout.write("passed");
process.exit();
