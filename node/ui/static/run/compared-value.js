// The table rows that compare two values: both as a whole, and then each part that differs.

import { errorMessage, get } from "../api.js";
import { bytes } from "../format.js";
import { useTruncated } from "../truncated.js";
import { isExpired } from "../values.js";
import { html, useEffect, useMemo, useState } from "../view.js";
import { differences, splitChange } from "./compare-values.js";
import { Value } from "./value.js";

const MAX_COMPARED_BYTES = 1 << 20; // larger values are compared by their hashes
const MAX_DIFFERENCES = 10; // until the user asks for more

/**
 * Returns a value's data. The data of a very large one is a description that includes its hash.
 * @param {API["Value"] | undefined} value
 */
async function loadSide(value) {
  if (!value) return undefined;
  const { type, data, key = "", size = 0, references } = value;
  if (type !== "blob") return { data, references };
  if (size <= MAX_COMPARED_BYTES) return { data: await get(`/blobs/${key}`), references };
  const parts = references.map((_, index) => ({ type: "ref", index }));
  return { data: [`${bytes(size)} with the hash ${key}`, ...parts], references };
}

/**
 * Returns the differences between two values, or null and the reason why they are unknown.
 * @param {string} name
 * @param {(API["Value"] | undefined)[]} values
 * @returns {{ found: import("./compare-values.js").Difference[] | null, note: string }}
 */
function useDifferences(name, values) {
  const [loaded, setLoaded] = useState({});
  const pair = useMemo(() => values, values);
  const expired = values.some((v) => v && hasExpiredPart(v));
  useEffect(() => {
    if (expired) return;
    Promise.all(pair.map(loadSide)).then(
      ([a, b]) => setLoaded({ pair, found: differences(name, a, b) }),
      (error) => setLoaded({ pair, problem: errorMessage(error) }),
    );
  }, [pair]);
  if (expired) return { found: null, note: "Not compared: a value has expired." };
  if (loaded.pair !== pair) return { found: null, note: "" };
  if (loaded.problem) return { found: null, note: `Not compared: ${loaded.problem}` };
  const masked = values.some((v) => v?.masked);
  return { found: loaded.found, note: masked ? "Secrets are not compared." : "" };
}

/** @param {API["Value"]} value */
function hasExpiredPart(value) {
  const hasExpired = (/** @type {any} */ r) => r.asset?.expired || isExpired({ key: r.blobKey });
  return isExpired(value) || value.references.some(hasExpired);
}

/**
 * absent is the text for a side that has no value.
 * @param {{ name: string, values: (API["Value"] | undefined)[], absent: string }} props
 */
export function ComparedValue({ name, values, absent }) {
  const { found, note } = useDifferences(name, values);
  const [shown, more] = useTruncated(found ?? [], MAX_DIFFERENCES, "difference");
  const differsAsWhole = shown[0]?.path === name && values.every(Boolean);
  const whole = (/** @type {API["Value"] | undefined} */ value) =>
    html`<td><div class="whole">${value ? html`<${Value} value=${value} eager />` : absent}</div></td>`;
  return html`
    ${
      !differsAsWhole &&
      html`
        <tr class=${shown.length > 0 ? "differs" : ""}>
          <th scope="row">${name}</th>
          ${values.map(whole)}
        </tr>
      `
    }
    ${
      values.every(Boolean) &&
      shown.map((d) => html`<${DifferenceRow} key=${d.path} ...${d} isPart=${!differsAsWhole} />`)
    }
    ${(more || note) && html`<tr><td></td><td colspan="2" class="muted">${more}${note}</td></tr>`}
  `;
}

/** @param {import("./compare-values.js").Difference & { isPart: boolean }} props */
function DifferenceRow({ path, texts, isPart }) {
  const cell = (/** @type {string | null} */ text, /** @type {number} */ i) => {
    if (text === null) return html`<td class="muted">(absent)</td>`;
    const [start, change, end] = splitChange(text, texts[1 - i] ?? "");
    return html`<td><pre class="whole">${start}<mark>${change}</mark>${end}</pre></td>`;
  };
  return html`
    <tr class=${isPart ? "differs part" : "differs"}>
      <th scope="row">${path}</th>
      ${texts.map(cell)}
    </tr>
  `;
}
