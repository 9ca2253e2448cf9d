// Edits of something that a colleague may change meanwhile.

import { confirmAction } from "./dialog.js";
import { useState } from "./view.js";

/**
 * Resolves to whether a value may be overwritten. It asks if the value is no longer the one that the
 * user has seen.
 * @param {string} label
 * @param {string} seen
 * @param {string} latest
 */
export async function mayOverwrite(label, seen, latest) {
  if (seen === latest) return true;
  const details = `Someone has changed it from "${seen}" to "${latest}" since you began to edit it.`;
  return confirmAction("Overwrite", `Overwrite the change to ${label}?`, details);
}

/**
 * Holds the text fields of a form. Those that the user has not edited follow current, and are never
 * saved. labels names the fields in questions.
 *
 * save(load, write) calls write with the edited fields, and resolves to whether it has. load fetches
 * the latest values of all fields.
 * @template {Record<string, string>} Fields
 * @param {Fields} current
 * @param {Record<keyof Fields, string>} labels
 */
export function useEdits(current, labels) {
  const [edits, setEdits] = useState({}); // { seen, value } by name
  const edited = Object.fromEntries(Object.entries(edits).map(([name, e]) => [name, e.value]));
  /** @param {Partial<Fields>} fields */
  const edit = (fields) =>
    setEdits((old) => {
      const all = { ...old };
      for (const [name, value] of Object.entries(fields)) {
        all[name] = { seen: old[name]?.seen ?? current[name], value };
        if (value === current[name]) delete all[name];
      }
      return all;
    });
  /**
   * @param {() => Promise<Fields>} load
   * @param {(fields: Partial<Fields>) => Promise<unknown>} write
   */
  const save = async (load, write) => {
    const latest = await load();
    for (const [name, { seen, value }] of Object.entries(edits)) {
      if (value === latest[name]) continue;
      if (!(await mayOverwrite(labels[name], seen, latest[name]))) return false;
    }
    await write(/** @type {Partial<Fields>} */ (edited));
    setEdits({});
    return true;
  };
  return { values: { ...current, ...edited }, isEdited: Object.keys(edits).length > 0, edit, save };
}
