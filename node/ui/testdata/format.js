import assert from "node:assert/strict";
import { escapeInvisible } from "./format.js";

assert.equal(
  escapeInvisible("a\u202eb\u2066\x1b[2J\n\t\u00ad\u2028\u{e0001}é漢"),
  "a\\u{202e}b\\u{2066}\\x1b[2J\n\t\\xad\\u{2028}\\u{e0001}é漢",
);
process.stdout.write("passed");
