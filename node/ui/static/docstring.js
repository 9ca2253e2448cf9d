// Extracts the help for form fields from a docstring.

const PARAMS_SECTION = /^(args|arguments|parameters|params):?$/i;
const SKIPPED_SECTION = /^(returns?|yields?|raises):?$/i;

/**
 * Splits a docstring into { text, fields }, where fields maps parameter names to their help.
 * Supports the Google, NumPy and Sphinx styles, and "name: help".
 */
export function parseDocstring(docstring, names) {
  const fields = new Map();
  const rest = [];
  const lines = (docstring ?? "").split("\n");
  const indent = (line) => line.search(/\S/);
  const underlined = (i) => /^\s*-{3,}\s*$/.test(lines[i + 1] ?? "");
  for (let i = 0; i < lines.length; i++) {
    const line = lines[i].trim();
    const [, name, gap, description] =
      line.match(/^(?::param +(?:[^:]* )?|[-*] +)?`?(\w+)`?(?: *\([^)]*\))?( *):(.*)$/) ?? [];
    const numpy = underlined(i);
    if (PARAMS_SECTION.test(line)) {
      if (numpy) i++;
    } else if (SKIPPED_SECTION.test(line) && numpy) {
      for (i++; i + 1 < lines.length && !underlined(i + 1);) i++;
    } else if (
      names.includes(name) ||
      SKIPPED_SECTION.test(line) ||
      /^:(type|rtype|returns?|raises)\b/.test(line)
    ) {
      const parts = [];
      for (const depth = indent(lines[i]); indent(lines[i + 1] ?? "") > depth;) {
        parts.push(lines[++i].trim());
      }
      // In NumPy style, the type follows the colon.
      if (names.includes(name)) {
        fields.set(name, [gap && parts.length > 0 ? "" : description, ...parts].join(" ").trim());
      }
    } else {
      rest.push(lines[i]);
    }
  }
  return { text: rest.join("\n").trim(), fields };
}
