// Codes that colour a text (SGR). The page has eight colours, which can be read in its light and its dark form, so each colour becomes the nearest of them.

const CODE = /\x1b\[([0-9;:]*)m/;

/** A text without the codes. */
export function plain(text) {
  return text.includes("\x1b[") ? text.replace(new RegExp(CODE, "g"), "") : text;
}

/** The parts of a text with their classes, and the style in which the next line begins. before is that of the line above. */
export function coloured(text, before) {
  const parts = [];
  const style = { ...before };
  text.split(CODE).forEach((part, i) => {
    // text, codes, text, ...
    if (i % 2) apply(style, part);
    else if (part) parts.push({ text: part, name: Object.values(style).filter(Boolean).join(" ") });
  });
  return { parts, style };
}

const SWITCHES = {
  1: ["weight", "bold"],
  2: ["weight", "dim"],
  3: ["slant", "italic"],
  4: ["line", "under"],
  7: ["turn", "turned"],
  9: ["line", "struck"],
  22: ["weight"],
  23: ["slant"],
  24: ["line"],
  27: ["turn"],
  29: ["line"],
  39: ["colour"],
  49: ["back"],
};

function apply(style, codes) {
  const numbers = codes.split(/[;:]/).map(Number);
  while (numbers.length > 0) {
    const n = numbers.shift();
    const [part, name] = SWITCHES[n] ?? [];
    if (n === 0) {
      for (const key of Object.keys(style)) style[key] = "";
    } else if (part) {
      style[part] = name;
    } else if (n === 38 || n === 48) {
      style[n === 38 ? "colour" : "back"] = `${n === 38 ? "fore" : "back"}-${chosen(numbers)}`;
    } else if ((n >= 30 && n < 38) || (n >= 90 && n < 98)) {
      style.colour = `fore-${n % 10}`;
    } else if ((n >= 40 && n < 48) || (n >= 100 && n < 108)) {
      style.back = `back-${n % 10}`;
    }
  }
}

/** One of 256 colours, or red, green and blue. */
function chosen(numbers) {
  if (numbers.shift() === 2) return nearest(...numbers.splice(0, 3));
  const n = numbers.shift() ?? 7;
  if (n < 16) return n % 8;
  return n < 232 ? nearest(...[36, 6, 1].map((of) => (Math.floor((n - 16) / of) % 6) * 51)) : 7;
}

/** The number of a colour has a bit each for red, green and blue. */
function nearest(red = 0, green = 0, blue = 0) {
  const most = Math.max(red, green, blue);
  const least = Math.min(red, green, blue);
  if (most - least < 40) return 7;
  return [red, green, blue].reduce(
    (sum, part, bit) => sum + (part > (most + least) / 2 ? 1 << bit : 0),
    0,
  );
}
