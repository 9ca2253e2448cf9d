// Numbers and dates in local spellings.
import assert from "node:assert/strict";

const { readDate, readNumber } = await import("./locale-input.js");

for (const [typed, number] of Object.entries({
  "1.234,56": "1234.56",
  "1,234.56": "1234.56",
  "1 234,5": "1234.5",
  "1\u202f234,5": "1234.5",
  "1,200,300": "1200300",
  "1.200.300": "1200300",
  "1'234.50": "1234.50",
  "1’234": "1234",
  "−5": "-5",
  "12,34,567.8": "1234567.8",
  "１２．５": "12.5",
  0.125: "0.125",
  "1234,567": "1234.567",
  "1.200e3": "1.200e3",
})) {
  assert.equal(readNumber(typed), number);
}
for (const typed of [
  "1.2.3",
  "12 34",
  "1,234.567,8",
  "1.234 567",
  "5 €",
  "2²",
  "-",
  "31.12.2026",
]) {
  assert.throws(() => readNumber(typed), /not a number\. Write/, typed);
}
assert.equal(readNumber("1.200.300", true), "1200300");
assert.equal(readNumber("12,00", true), "12");
assert.throws(() => readNumber("1,5", true), /not a whole number/);

// Both spellings that a question offers are accepted.
for (const [typed, large, small] of [
  ["1.200", "1200", "1.2"],
  ["1,200", "1200", "1,2"],
  ["25.000", "25000", "25"],
  ["100.000", "100000", "100"],
  ["-1,125", "-1125", "-1,1250"],
]) {
  assert.throws(() => readNumber(typed), {
    message: `"${typed}" can be read in two ways. Write ${large} or ${small}.`,
  });
  assert.equal(readNumber(large) / readNumber(small), 1000);
}
assert.throws(() => readNumber("1.200", true), /Write 1200\.$/);

for (const typed of [
  "2026-12-31",
  "31.12.2026",
  "31. 12. 2026",
  "31/12/2026",
  "12/31/2026",
  "2026/12/31",
]) {
  assert.equal(readDate(typed), "2026-12-31");
}
assert.equal(readDate("1.2.2026"), "2026-02-01");
assert.equal(readDate("2/2/2026"), "2026-02-02");
assert.throws(
  () => readDate("01/02/2026"),
  /2026-02-01 for 1 February, or 2026-01-02 for 2 January/,
);
for (const typed of ["30.02.2026", "31.12.26", "2026-13-01", "soon"]) {
  assert.throws(() => readDate(typed), /not a date/, typed);
}

process.stdout.write("passed");
process.exit();
