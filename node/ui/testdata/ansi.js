// Color codes are applied, and all other terminal escape sequences have no effect.
import assert from "node:assert/strict";

const { parseColors, stripColors } = await import("./log/ansi.js");

const classes = (text, before) =>
  parseColors(text, before).parts.map(({ text: part, className }) => [part, className]);
assert.deepEqual(classes("\x1b[36msales\x1b[0m low"), [
  ["sales", "fore-6"],
  [" low", ""],
]);
assert.deepEqual(classes("\x1b[1;91;44mx\x1b[39my\x1b[22;49mz"), [
  ["x", "bold fore-1 back-4"],
  ["y", "bold back-4"],
  ["z", ""],
]);
assert.deepEqual(classes("\x1b[38;5;34mgreen\x1b[38;2;90;90;95mgrey\x1b[48;5;9mback"), [
  ["green", "fore-2"],
  ["grey", "fore-7"],
  ["back", "fore-7 back-1"],
]);
assert.deepEqual(classes("second line", parseColors("\x1b[31mfirst").style), [
  ["second line", "fore-1"],
]);
assert.deepEqual(classes("\x1b[2J\x1b[38mend"), [
  ["\x1b[2J", ""],
  ["end", "fore-7"],
]);
assert.deepEqual(classes("c", parseColors("\x1b[1ma\x1b[0mb\x1b[32mc\x1b[4m").style), [
  ["c", "fore-2 underline"],
]);
assert.deepEqual(classes("b", parseColors("\x1b[1ma\x1b[m").style), [["b", ""]]);
let style; // the carried-over style must not grow over thousands of lines
for (let i = 0; i < 1000; i++) {
  ({ style } = parseColors(`\x1b[38;2;${i % 255};0;0mx\x1b[39m`, style));
}
assert.ok(JSON.stringify(style).length < 100);
assert.equal(stripColors("\x1b[36msales\x1b[0m low \x1b[2J"), "sales low \x1b[2J");
process.stdout.write("passed");
