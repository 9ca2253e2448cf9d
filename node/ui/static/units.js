// Parses durations, sizes and counts in the formats of the CLI. Invalid text throws an Error.

const TIME_UNITS = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };
const TIME_PART = /(\d+(?:\.\d+)?)\s*(ms|[smhd])\s*/g;

/** Parses a duration such as "90d" or "1h30m" into milliseconds. */
export function parseDuration(text) {
  const parts = [...text.matchAll(TIME_PART)];
  if (parts.length === 0 || text.replace(TIME_PART, "").trim() !== "") {
    throw new Error(`"${text}" is not a valid duration: use a format like 90d, 36h, 5m or 30s`);
  }
  return Math.round(parts.reduce((ms, [, number, unit]) => ms + number * TIME_UNITS[unit], 0));
}

/** Parses a size such as "20G" into bytes. The units are powers of 1024. */
export function parseSize(text) {
  const [, number, unit] = text.match(/^\s*(\d+(?:\.\d+)?)\s*(?:([KMGT])i?)?B?\s*$/i) ?? [];
  if (!number) throw new Error(`"${text}" is not a valid size: use a value such as 500M or 20G`);
  return Math.floor(number * 1024 ** (unit ? "KMGT".indexOf(unit.toUpperCase()) + 1 : 0));
}

/** Parses a non-negative integer, which may have commas between groups of three digits. */
export function parseCount(text) {
  if (!/^\s*(\d{1,15}|[1-9]\d{0,2}(,\d{3}){1,4})\s*$/.test(text)) {
    throw new Error(`"${text}" is not a valid number: use a whole number, such as 1000`);
  }
  return Number(text.replaceAll(",", ""));
}
