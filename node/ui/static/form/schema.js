// Derives a form field from a JSON Schema.

import { parse } from "../api.js";
import { toJSON } from "../plain-json.js";

/**
 * @typedef {object} Field
 * @property {"text" | "number" | "choice" | "lines" | "files" | "object" | "json"} kind
 * @property {Record<string, any>} schema the keywords, without references and the null alternative
 * @property {boolean} [nullable]
 * @property {string} [type] text: the type of the input element
 * @property {boolean} [naive] text: a date and time is sent as entered, without a time zone
 * @property {boolean} [inferred] text: words such as null and False are not taken as strings
 * @property {boolean} [quoted] number: it is sent as a string, which keeps the digits of a Decimal
 * @property {string[]} [choices] choice: the values as JSON
 * @property {Field} [item] lines: the field of one line
 * @property {boolean} [multiple] files
 * @property {string[]} [extensions] files
 * @property {Entry[]} [members] object
 */

/**
 * A named field of a form, or a member of an object.
 * @typedef {object} Entry
 * @property {string} name
 * @property {Field} field
 * @property {boolean} [optional] whether it may be omitted
 * @property {any} [value] the initial value, as plain JSON data
 * @property {boolean} [isDefault] whether omitting the entry has the same effect as value
 * @property {boolean} [hasHiddenDefault] whether a blank field gets a default that cannot be shown
 * @property {any} [label] replaces the name
 * @property {string} [help]
 * @property {string} [note] a warning below the field
 * @property {string} [placeholder]
 * @property {boolean} [asJSON] whether an object is entered as JSON
 * @property {any} [footer] markup below the field
 */

/** @typedef {Entry & { id: string }} FormEntry id is the ID of the input element */

const INPUT_TYPES = { date: "date", time: "time", "date-time": "datetime-local" };

/**
 * Reports whether alternatives are those of a Decimal in a pydantic model: a number, or its text.
 * Only some versions of pydantic give the text a pattern, so a model's `float | str` matches too.
 * @param {Record<string, any>[]} options
 * @param {string} [title] that of the property, which pydantic always sets
 */
function isPydanticDecimal([number, text, other], title) {
  const isText = text?.type === "string" && !text.title && !text.format;
  return number?.type === "number" && isText && !other && Boolean(text.pattern || title);
}

/**
 * Returns the keywords of a schema, with those of its local $ref, its limits, and its only
 * alternative to null.
 * @param {any} schema
 * @param {any} root
 * @returns {Record<string, any>}
 */
function flatten(schema, root) {
  const [, group, name] = String(schema?.$ref).match(/^#\/(\$defs|definitions)\/(\w+)$/) ?? [];
  const { limits, ...s } = { ...(group && root[group]?.[name]), ...schema };
  const options = s.anyOf?.filter((option) => option.type !== "null") ?? [];
  const takesQuoted = isPydanticDecimal(options, s.title);
  const nonNull = takesQuoted ? options.slice(0, 1) : options;
  if (nonNull.length !== 1) return { ...s, ...limits };
  const { anyOf, ...outer } = s;
  const inner = flatten(nonNull[0], root);
  return { ...inner, ...outer, ...limits, takesQuoted, nullable: anyOf.length > options.length };
}

/**
 * Describes the field for a schema. Without a schema, any value is accepted.
 * @param {any} [schema]
 * @param {any} [root] the schema that references resolve against
 * @param {string[]} [refs] the references of the enclosing schemas
 * @returns {Field}
 */
export function fieldForSchema(schema, root = schema, refs = []) {
  const s = flatten(schema, root);
  const common = { schema: s, nullable: s.nullable };
  if (refs.includes(s.$ref)) return { ...common, kind: "json" };
  const describe = (part) => fieldForSchema(part, root, s.$ref ? [...refs, s.$ref] : refs);
  // An enum accepts both names and values, and its choices list each member once.
  const choices = s.choices ?? s.enum ?? (s.type === "boolean" && [true, false]);
  if (choices) return { ...common, kind: "choice", choices: choices.map(toJSON) };
  if (s.title === "a file") return { ...common, kind: "files", extensions: s.endings ?? [] };
  if (s.title === "a decimal number" || s.type === "integer" || s.type === "number") {
    return { ...common, kind: "number" };
  }
  if (s.title?.startsWith("a date and time")) {
    return { ...common, kind: "text", type: "datetime-local", naive: true };
  }
  if (s.type === "string")
    return { ...common, kind: "text", type: INPUT_TYPES[s.format] ?? "text" };
  if (s.type === "array" && s.items) {
    const item = describe(s.items);
    if (item.kind === "files" && !item.multiple) return { ...item, ...common, multiple: true };
    if (["text", "number", "choice"].includes(item.kind)) return { ...common, kind: "lines", item };
  }
  // The schema of a parameter may list only some properties. That of an answer has all.
  const isComplete = s.additionalProperties === false || schema === root || Boolean(s.$ref);
  const members = objectMembers(s, isComplete && s.type === "object", describe);
  return members.length > 0 ? { ...common, kind: "object", members } : { ...common, kind: "json" };
}

/**
 * @param {Record<string, any>} schema
 * @param {boolean} isComplete whether the schema lists all properties
 * @param {(schema: any) => Field} describe
 * @returns {Entry[]}
 */
function objectMembers(schema, isComplete, describe) {
  return Object.entries(schema.properties ?? {}).flatMap(([name, property]) => {
    // A model validates itself, so its schema describes each member in the annotation "field".
    if (property.field) {
      const { optional } = property.field;
      return { name, field: describe(property.field), optional, hasHiddenDefault: optional };
    }
    if (!isComplete) return [];
    const optional = !schema.required?.includes(name);
    const value = property.default;
    const isDataclass = schema.additionalProperties === false;
    const hasHiddenDefault = isDataclass && optional && value === undefined;
    return { name, field: describe(property), optional, value, hasHiddenDefault };
  });
}

/**
 * Returns the entry for a workflow's parameter, with its default as the initial value.
 * @param {API["Parameter"]} parameter
 * @returns {Entry}
 */
export function parameterEntry(parameter) {
  const { name, schema, annotation, optional } = parameter;
  const json = parameter.default ?? parameter.formDefault;
  const field = fieldForSchema(schema ?? (annotation ? undefined : inferSchema(json)), {});
  const isShown = Boolean(json) && !(parameter.formDefault && takesFiles(field));
  return {
    name,
    field,
    optional: optional || Boolean(json),
    value: json && isShown ? parse(json) : undefined,
    isDefault: true,
    hasHiddenDefault: optional && !isShown,
  };
}

/**
 * Returns the schema that a default implies. A whole number does not rule out fractions.
 * @param {string} [json]
 */
function inferSchema(json = "null") {
  const type = typeof JSON.parse(json);
  return type === "boolean" || type === "number" ? { type } : undefined;
}

/**
 * Makes a field send its Decimals as strings, for a receiver whose numbers the node does not convert.
 * @param {Field} field
 * @returns {Field}
 */
export function withQuotedDecimals(field) {
  const { item, members, schema } = field;
  return {
    ...field,
    quoted: schema.title === "a decimal number",
    item: item && withQuotedDecimals(item),
    members: members?.map((member) => ({ ...member, field: withQuotedDecimals(member.field) })),
  };
}

/**
 * Returns the entry for a result that a user provides.
 * @param {API["Step"] | null} [step]
 * @returns {Entry}
 */
export function resultEntry(step) {
  const field = fieldForSchema(step?.types?.result, {});
  // Any result may be null, also a string.
  return { name: "result", label: "Result", field: { ...field, inferred: field.type === "text" } };
}

/**
 * Reports whether a field, or a part of it, takes a file.
 * @param {Field} field
 */
export const takesFiles = (field) => toJSON(field.schema).includes('"title":"a file"');

/**
 * Reports whether an object's members can show all of a value.
 * @param {Field} field
 * @param {any} value
 * @returns {boolean}
 */
export function canShow({ members }, value) {
  if (!members || value === undefined || value === null) return true;
  if (value.constructor !== Object) return false;
  return Object.entries(value).every(([name, part]) => {
    const member = members.find((other) => other.name === name);
    return member !== undefined && canShow(member.field, part);
  });
}

/**
 * Returns the members of an object's entry, with their IDs and initial values.
 * @param {FormEntry} entry
 * @returns {FormEntry[]}
 */
export function memberEntries({ id, field: { members = [] }, value }) {
  return members.map((member, i) => ({
    ...member,
    id: `${id}-${i}`,
    ...(value && Object.hasOwn(value, member.name) && { value: value[member.name] }),
  }));
}
