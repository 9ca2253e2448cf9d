// Retention deletes data, so text that could mean something else is refused.
import assert from "node:assert/strict";
import { parseCount, parseDuration, parseSize } from "./units.js";

assert.deepEqual(
  ["90d", "1.5h", "1h30m", " 30 s ", "500ms"].map(parseDuration),
  [7_776_000_000, 5_400_000, 5_400_000, 30_000, 500],
);
for (const text of ["", "30", "-1d", "1,5d", "3 months", "2M", "1e3s"]) {
  assert.throws(() => parseDuration(text), /not a valid duration/, text);
}
assert.deepEqual(["12", "1.5k", "500M", "20 GiB"].map(parseSize), [
  12,
  1536,
  500 << 20,
  20 * 2 ** 30,
]);
for (const text of ["", "G", "-1G", "1,000M", "5P"]) {
  assert.throws(() => parseSize(text), /not a valid size/, text);
}
assert.deepEqual(["0", "1,000", "1,000,000"].map(parseCount), [0, 1000, 1_000_000]);
for (const text of ["", "-1", "1.000", "1,5", "0,500", "1,0000", "1e3"]) {
  assert.throws(() => parseCount(text), /not a valid number/, text);
}
process.stdout.write("passed");
