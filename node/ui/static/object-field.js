// The form fields of a dataclass or a pydantic model.

import { Field, encode, fieldForSchema, toInputValue, toJSON } from "./fields.js";
import { html } from "./view.js";

/** Returns the members of an object's schema, or null if it can only be entered as JSON. */
export function objectMembers(schema) {
  const options = schema?.anyOf?.filter((option) => option.type !== "null") ?? [schema];
  const s = options.length === 1 && options[0];
  if (!s?.properties || toJSON(s).includes('"title":"a file"')) return null;
  // A model validates itself, so its schema describes each member in the annotation "field".
  const members = Object.entries(s.properties).flatMap(([name, property]) => {
    if (property.field) return member(name, property.field, property.field.optional);
    if (s.additionalProperties !== false) return [];
    return member(name, property, !s.required?.includes(name));
  });
  return members.length > 0 ? members : null;
}

function member(name, schema, optional) {
  const { choices } =
    schema.anyOf?.length === 2 && schema.anyOf[1].type === "null" ? schema.anyOf[0] : schema;
  const { description, optional: _, ...type } = schema;
  const field = fieldForSchema(type);
  if (field.decimal) field.kind = "number";
  if (choices) field.choices = choices.map(toJSON);
  return { name, field, optional, description, members: objectMembers(schema) };
}

/** Reports whether the members' fields can show all of a value. */
export function canShow(members, value) {
  if (value?.constructor !== Object) return value === undefined;
  return Object.entries(value).every(([name, item]) => {
    const m = members.find((other) => other.name === name);
    if (!m || item === null) return Boolean(m);
    return m.members ? canShow(m.members, item) : (m.field.choices?.includes(toJSON(item)) ?? true);
  });
}

const initialText = ({ field }, value) =>
  field.decimal && typeof value === "string" ? value : toInputValue(field, value);

const isBlank = (members, id) =>
  members.every((m, i) =>
    m.members
      ? isBlank(m.members, `${id}-${i}`)
      : input(`${id}-${i}`).value.trim() === "" && !input(`${id}-${i}`).validity.badInput,
  );

const input = (id) => /** @type {HTMLInputElement} */ (document.getElementById(id));

/**
 * Returns the input of an ObjectField as JSON, or undefined to use the default. Throws a
 * user-facing error whose inputId identifies the invalid input.
 * @param {Record<string, any>} object
 */
export function readObject({ members, optional, field }, id, initial = undefined) {
  if (isBlank(members, id) && !(initial && !input(id).dataset.edited)) {
    if (optional && initial !== null) return undefined;
    if (field.nullable || initial === null) return "null";
  }
  const parts = members.flatMap((m, i) => {
    try {
      const text = (m.members ? readObject : readMember)(m, `${id}-${i}`, initial?.[m.name]);
      return text === undefined ? [] : `${JSON.stringify(m.name)}:${text}`;
    } catch (error) {
      error.message = `${m.name}${m.members ? "." : ": "}${error.message}`;
      error.inputId ??= `${id}-${i}`;
      throw error;
    }
  });
  return `{${parts.join(",")}}`;
}

function readMember(m, id, initial) {
  const { value, dataset, validity } = input(id);
  // An input cannot show every value exactly.
  if (initial !== undefined && !dataset.edited) return toJSON(initial);
  if (validity.badInput) throw new Error("This value is incomplete.");
  if (value.trim() !== "") return encode(m.field, value, initialText(m, initial));
  if (m.optional) return undefined;
  if (m.field.nullable) return "null";
  throw new Error("This field is required.");
}

function markEdited({ target, currentTarget }) {
  target.dataset.edited = currentTarget.dataset.edited = "true";
}

/** A group of fields with the given name. initial prefills it, and label formats a member's name. */
export function ObjectField({ id, name, members, initial, describedBy, label = String }) {
  return html`
    <fieldset id=${id} class="members" aria-label=${label(name)} aria-describedby=${describedBy} onInput=${markEdited}>
      ${members.map((m, i) => {
        const common = { id: `${id}-${i}`, describedBy: `${id}-${i}-help` };
        const value = initial?.[m.name];
        const optional = m.optional || m.field.nullable;
        const fallback = optional && m.field.kind !== "json" ? "" : undefined;
        return html`
          <div key=${m.name}>
            <label for=${common.id}>
              ${label(m.name)} ${optional && html`<span class="muted">(optional)</span>`}
            </label>
            ${
              m.members
                ? html`<${ObjectField} ...${common} name=${m.name} members=${m.members} initial=${value} label=${label} />`
                : html`<${Field} ...${common} field=${m.field} initial=${initialText(m, value)} fallback=${fallback} />`
            }
            <small class="muted" id=${common.describedBy}>${m.description}</small>
          </div>
        `;
      })}
    </fieldset>
  `;
}
