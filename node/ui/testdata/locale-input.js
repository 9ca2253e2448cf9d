// Numbers and dates in the formats of different locales.
import assert from "node:assert/strict";

const { parseDate, parseNumber } = await import("./form/locale-input.js");

for (const [input, number] of Object.entries({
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
  assert.equal(parseNumber(input), number);
}
for (const input of [
  "1.2.3",
  "12 34",
  "1,234.567,8",
  "1.234 567",
  "5 €",
  "2²",
  "-",
  "31.12.2026",
]) {
  assert.throws(() => parseNumber(input), /not a number\. Enter/, input);
}
assert.equal(parseNumber("1.200.300", true), "1200300");
assert.equal(parseNumber("12,00", true), "12");
assert.throws(() => parseNumber("1,5", true), /not a whole number/);

// Both forms that the error message suggests are accepted.
for (const [input, large, small] of [
  ["1.200", "1200", "1.2"],
  ["1,200", "1200", "1,2"],
  ["25.000", "25000", "25"],
  ["100.000", "100000", "100"],
  ["-1,125", "-1125", "-1,1250"],
]) {
  assert.throws(() => parseNumber(input), {
    message: `"${input}" is ambiguous. Write ${large} or ${small}.`,
  });
  assert.equal(parseNumber(large) / parseNumber(small), 1000);
}
assert.throws(() => parseNumber("1.200", true), /Write 1200\.$/);

for (const input of [
  "2026-12-31",
  "31.12.2026",
  "31. 12. 2026",
  "31/12/2026",
  "12/31/2026",
  "2026/12/31",
]) {
  assert.equal(parseDate(input), "2026-12-31");
}
assert.equal(parseDate("1.2.2026"), "2026-02-01");
assert.equal(parseDate("2/2/2026"), "2026-02-02");
assert.throws(
  () => parseDate("01/02/2026"),
  /2026-02-01 for 1 February, or 2026-01-02 for 2 January/,
);
for (const input of ["30.02.2026", "31.12.26", "2026-13-01", "soon"]) {
  assert.throws(() => parseDate(input), /not a valid date/, input);
}

process.stdout.write("passed");
process.exit();
