// Describes what a field accepts, and checks its limits.

/** @typedef {import("./schema.js").Field} Field */

/** @param {any} value a number or an ExactNumber */
const numberText = (value) => value?.text ?? value;

/** @param {string} text */
export const capitalize = (text) => text.charAt(0).toUpperCase() + text.slice(1);

/** @param {Field} field */
function limitsOf({ schema }) {
  return {
    min: numberText(schema.minimum ?? schema.minLength ?? schema.minItems),
    max: numberText(schema.maximum ?? schema.maxLength ?? schema.maxItems),
    above: numberText(schema.exclusiveMinimum),
    below: numberText(schema.exclusiveMaximum),
  };
}

const UNITS = { text: " characters", lines: " lines", files: " files" };

/**
 * Returns a phrase such as "from 1 to 5" or "at most 3 files", or "" if there are no limits.
 * @param {Field} field
 */
function describeLimits(field) {
  const { min, max, above, below } = limitsOf(field);
  const inclusive =
    min !== undefined && max !== undefined
      ? [`from ${min} to ${max}`]
      : [min !== undefined && `at least ${min}`, max !== undefined && `at most ${max}`];
  const parts = [
    ...inclusive,
    above !== undefined && `more than ${above}`,
    below !== undefined && `less than ${below}`,
  ].filter(Boolean);
  return parts.length > 0 ? parts.join(" and ") + (UNITS[field.kind] ?? "") : "";
}

/**
 * Throws a user-facing error if a number, or a count of characters or items, exceeds a field's limits.
 * @param {Field} field
 * @param {number} size
 */
export function checkLimits(field, size) {
  const { min, max, above, below } = limitsOf(field);
  const isTooLow = size < Number(min) || size <= Number(above);
  const isTooHigh = size > Number(max) || size >= Number(below);
  if (!isTooLow && !isTooHigh) return;
  const verb = field.kind === "number" ? "be" : "have";
  throw new Error(`This must ${verb} ${describeLimits(field)}, not ${size}.`);
}

/**
 * Returns the text by which a user knows a choice.
 * @param {Field} field
 * @param {string} json
 * @returns {string}
 */
export function choiceLabel({ schema: { labels = {} } }, json) {
  if (!json.startsWith('"')) return { true: "yes", false: "no" }[json] ?? json;
  const text = JSON.parse(json);
  return Object.hasOwn(labels, text) ? labels[text] : text;
}

/** @param {Field} field */
function kindHints(field) {
  const { schema, item, extensions = [] } = field;
  const limits = describeLimits(field);
  switch (field.kind) {
    case "number": {
      const isDuration = schema.title === "a number of seconds";
      const noun = schema.type === "integer" ? "a whole number" : "a number";
      return [[isDuration ? schema.title : noun, limits].filter(Boolean).join(", ")];
    }
    case "text":
      return [limits];
    case "files":
      return [extensions.length > 0 && `accepts ${extensions.join(", ")}`, limits];
    case "lines":
      return [
        "one per line",
        item?.choices &&
          `allowed values: ${item.choices.map((json) => choiceLabel(item, json)).join(", ")}`,
        item?.type === "date" && "write dates like 2026-12-31 or 31.12.2026",
        limits,
      ];
    case "json":
      return [JSON_EXAMPLES[schema.type] && `enter JSON, such as ${JSON_EXAMPLES[schema.type]}`];
  }
  return [];
}

export const JSON_EXAMPLES = { array: '["a", 1]', object: '{"a": 1}' };

/**
 * Returns the sentences that describe what a field accepts.
 * @param {Field} field
 */
export function fieldHints(field) {
  const { examples } = field.schema;
  return [...kindHints(field), examples?.length > 0 && `for example: ${examples.join(", ")}`]
    .filter(Boolean)
    .map((text) => `${capitalize(text)}.`)
    .join(" ");
}
