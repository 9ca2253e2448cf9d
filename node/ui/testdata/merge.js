// Ordering of lines that arrive while a log is open.
import assert from "node:assert/strict";

globalThis.document = { hidden: true };
globalThis.addEventListener = () => {};
const { merge } = await import("./log/source.js");

/** Returns the lines after merging the batches. A line is written as its step and time: "a5". */
function after(...batches) {
  const lines = [];
  for (const batch of batches) {
    merge(
      lines,
      batch.split(" ").map((text, i) => ({
        n: 7 + lines.length + i,
        step: text[0],
        at: parseInt(text.slice(1)),
        text,
      })),
    );
  }
  assert.deepEqual(
    lines.map((line) => line.n),
    lines.map((_, i) => 7 + i),
    "the numbers have no gaps",
  );
  return lines.map((line) => line.text).join(" ");
}

assert.equal(after("a1 a5 b6", "c2 c5 c9", "d0"), "d0 a1 c2 a5 c5 b6 c9");
assert.equal(after("a5 b6", "a1"), "a5 a1 b6", "a clock that is set back does not reorder a step");
assert.equal(after("a5x a5y", "b1x b1y"), "b1x b1y a5x a5y", "the lines of an entry stay together");
assert.equal(
  after("a9 ".repeat(600).trim(), "b1").split(" ").indexOf("b1"),
  100,
  "a late line moves back only a limited distance",
);
process.stdout.write("passed");
process.exit();
