// Finds the places at which two recorded values differ.

import { pretty } from "../values.js";

/** @typedef {{ data: any, references: any[] }} Side A part of a value, with the value's references. */
/** @typedef {{ path: string, texts: (string | null)[] }} Difference An entry of texts is null if its side has no such part. */

/**
 * Returns the content hash of a file or an object, or else the ID of what a reference points to.
 * @param {any} reference
 * @returns {string}
 */
function referenceID(reference) {
  const { blobKey, asset, assetId, executionId, inputId } = reference;
  return blobKey ?? asset?.entry?.blobKey ?? assetId ?? executionId ?? inputId;
}

/**
 * Returns a string that is equal only for equal values, however they are displayed.
 * @param {Side} side
 */
function fingerprint({ data, references }) {
  return JSON.stringify(data, (_, part) => {
    if (part?.type !== "ref") return part;
    return [referenceID(references[part.index]), pretty(part, references)];
  });
}

/**
 * Returns the parts of a container by their subscripts, or null for any other value.
 * @param {Side} side
 * @returns {Map<string, Side> | null}
 */
function partsOf({ data, references }) {
  const part = (/** @type {any} */ item) => ({ data: item, references });
  const items = Array.isArray(data) ? data : data?.items;
  switch (kindOf(data)) {
    case "list":
    case "tuple":
      return new Map(items.map((item, i) => [`[${i}]`, part(item)]));
    case "set":
      return new Map(items.map((item) => [` has ${pretty(item, references)}`, part(item)]));
    case "dict": {
      const parts = new Map();
      for (let i = 0; i < items.length; i += 2) {
        parts.set(`[${pretty(items[i], references)}]`, part(items[i + 1]));
      }
      return parts;
    }
  }
  return null;
}

/**
 * @param {any} data
 * @returns {string}
 */
function kindOf(data) {
  return Array.isArray(data) ? "list" : (data?.type ?? typeof data);
}

/**
 * Formats two different values so that their texts differ too.
 * @param {(Side | undefined)[]} sides
 */
function distinctTexts(sides) {
  const texts = sides.map((side) => (side ? pretty(side.data, side.references) : null));
  if (texts[0] !== texts[1]) return texts;
  return sides.map((side, i) => {
    const reference = side?.data?.type === "ref" && side.references[side.data.index];
    const detail = reference
      ? `content ${referenceID(reference).slice(0, 12)}`
      : kindOf(side?.data);
    return `${texts[i]} (${detail})`;
  });
}

/**
 * Returns the smallest parts in which two values differ. The order of a dict's keys is no difference.
 * @param {string} path the name of the values
 * @param {Side | undefined} a
 * @param {Side | undefined} b
 * @returns {Difference[]}
 */
export function differences(path, a, b) {
  if (!a || !b) return a || b ? [{ path, texts: distinctTexts([a, b]) }] : [];
  if (fingerprint(a) === fingerprint(b)) return [];
  const partsA = partsOf(a);
  const partsB = partsOf(b);
  const comparable = partsA && partsB && kindOf(a.data) === kindOf(b.data);
  if (!comparable || hasAmbiguousKeys(a, partsA) || hasAmbiguousKeys(b, partsB)) {
    return [{ path, texts: distinctTexts([a, b]) }];
  }
  const keys = new Set([...partsA.keys(), ...partsB.keys()]);
  return [...keys].flatMap((key) => differences(path + key, partsA.get(key), partsB.get(key)));
}

/**
 * Reports whether different keys or members of a container are displayed alike.
 * @param {Side} side
 * @param {Map<string, Side>} parts
 */
function hasAmbiguousKeys({ data }, parts) {
  if (data.type === "dict") return parts.size < data.items.length / 2;
  return data.type === "set" && parts.size < data.items.length;
}

const CONTEXT_LENGTH = 80; // characters around a change

/**
 * Splits a string into [start, change, end], where other has the same start and end. A long start or
 * end is shortened.
 * @param {string} text
 * @param {string} other
 */
export function splitChange(text, other) {
  const own = [...text];
  const others = [...other];
  const shorter = Math.min(own.length, others.length);
  let start = 0;
  while (start < shorter && own[start] === others[start]) start++;
  let end = 0;
  while (end < shorter - start && own.at(-1 - end) === others.at(-1 - end)) end++;
  const changeEnd = own.length - end;
  const before = own.slice(Math.max(0, start - CONTEXT_LENGTH), start).join("");
  const after = own.slice(changeEnd, changeEnd + CONTEXT_LENGTH).join("");
  return [
    start > CONTEXT_LENGTH ? `…${before}` : before,
    own.slice(start, changeEnd).join(""),
    end > CONTEXT_LENGTH ? `${after}…` : after,
  ];
}

/**
 * Pairs the arguments of two steps by parameter name. An argument that was left out is undefined.
 * @param {API["Step"]} a
 * @param {API["Step"]} b
 * @returns {{ name: string, values: (API["Value"] | undefined)[] }[]}
 */
export function pairArguments(a, b) {
  const byName = [a, b].map((step) => {
    const names = step.parameters ?? a.parameters ?? b.parameters ?? [];
    return new Map(step.arguments.map((value, i) => [names[i] ?? `argument ${i + 1}`, value]));
  });
  const names = new Set(byName.flatMap((values) => [...values.keys()]));
  const given = (/** @type {API["Value"] | undefined} */ value) =>
    value?.data?.type === "default" ? undefined : value;
  return [...names].map((name) => ({ name, values: byName.map((v) => given(v.get(name))) }));
}
