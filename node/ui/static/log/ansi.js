// ANSI color codes (SGR). The web UI has eight colors that are legible in both the light and dark
// themes, and maps every color to the nearest one.

const SGR = /\x1b\[([0-9;:]*)m/;

/** Removes the color codes from text. */
export function stripColors(text) {
  return text.includes("\x1b[") ? text.replace(new RegExp(SGR, "g"), "") : text;
}

/**
 * Splits text into parts with CSS classes, and returns the style that carries over to the next
 * line. initialStyle is the style carried over from the previous line.
 */
export function parseColors(text, initialStyle) {
  const parts = [];
  const style = { ...initialStyle };
  // The parts alternate between text and codes.
  text.split(SGR).forEach((part, i) => {
    if (i % 2) applyCodes(style, part);
    else if (part)
      parts.push({ text: part, className: Object.values(style).filter(Boolean).join(" ") });
  });
  return { parts, style };
}

const ATTRIBUTES = {
  1: ["weight", "bold"],
  2: ["weight", "dim"],
  3: ["slant", "italic"],
  4: ["line", "underline"],
  7: ["inverse", "inverse"],
  9: ["line", "strikethrough"],
  22: ["weight"],
  23: ["slant"],
  24: ["line"],
  27: ["inverse"],
  29: ["line"],
  39: ["foreground"],
  49: ["background"],
};

function applyCodes(style, codes) {
  const numbers = codes.split(/[;:]/).map(Number);
  while (numbers.length > 0) {
    const n = numbers.shift();
    const [attribute, name] = ATTRIBUTES[n] ?? [];
    if (n === 0) {
      for (const key of Object.keys(style)) style[key] = "";
    } else if (attribute) {
      style[attribute] = name;
    } else if (n === 38 || n === 48) {
      style[n === 38 ? "foreground" : "background"] =
        `${n === 38 ? "fore" : "back"}-${extendedColor(numbers)}`;
    } else if ((n >= 30 && n < 38) || (n >= 90 && n < 98)) {
      style.foreground = `fore-${n % 10}`;
    } else if ((n >= 40 && n < 48) || (n >= 100 && n < 108)) {
      style.background = `back-${n % 10}`;
    }
  }
}

/** Consumes a 256-color index or an RGB triple. */
function extendedColor(numbers) {
  if (numbers.shift() === 2) return nearestColor(...numbers.splice(0, 3));
  const n = numbers.shift() ?? 7;
  if (n < 16) return n % 8;
  return n < 232
    ? nearestColor(...[36, 6, 1].map((divisor) => (Math.floor((n - 16) / divisor) % 6) * 51))
    : 7;
}

/** Returns a color number, which has one bit each for red, green and blue. */
function nearestColor(red = 0, green = 0, blue = 0) {
  const max = Math.max(red, green, blue);
  const min = Math.min(red, green, blue);
  if (max - min < 40) return 7;
  return [red, green, blue].reduce(
    (sum, channel, bit) => sum + (channel > (max + min) / 2 ? 1 << bit : 0),
    0,
  );
}
