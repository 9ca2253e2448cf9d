// Converts recorded values to plain JSON, to prefill form fields.

import { ExactNumber } from "./api.js";

class NotJSONError extends Error {}

/** A file that a run has recorded. Its JSON is the argument that passes it to another run. */
export class RecordedFile {
  /**
   * @param {string} asset
   * @param {API["AssetEntry"]} entry
   */
  constructor(asset, { path, size }) {
    this.asset = asset;
    this.name = path;
    this.size = Number(size);
  }

  toJSON() {
    return { asset: this.asset };
  }
}

/**
 * Serializes a value as JSON, preserving exact numbers.
 * @param {any} value
 */
export const toJSON = (value) =>
  JSON.stringify(value, (_, v) =>
    v instanceof ExactNumber ? (JSON.rawJSON?.(v.text) ?? Number(v.text)) : v,
  );

/**
 * Returns a recorded value as plain JSON data, or undefined if it is a blob or JSON cannot
 * represent it. With withFiles, its files become RecordedFile objects.
 */
export function plainJSON(value, withFiles = false) {
  try {
    return value.type === "blob"
      ? undefined
      : toPlain(value.data, withFiles ? value.references : []);
  } catch (error) {
    if (error instanceof NotJSONError) return undefined;
    throw error;
  }
}

function toPlain(data, references) {
  if (Array.isArray(data)) return data.map((item) => toPlain(item, references));
  if (data === null || typeof data !== "object" || !("type" in data)) return data;
  switch (data.type) {
    case "dict": {
      const pairs = [];
      for (let i = 0; i + 1 < data.items.length; i += 2) {
        if (typeof data.items[i] !== "string") throw new NotJSONError();
        pairs.push([data.items[i], toPlain(data.items[i + 1], references)]);
      }
      return Object.fromEntries(pairs);
    }
    case "ref": {
      const { assetId, asset } = references[data.index] ?? {};
      if (!asset?.entry || asset.expired) throw new NotJSONError();
      return new RecordedFile(assetId, asset.entry);
    }
    case "tuple":
    case "set":
      return toPlain(data.items, references);
    case "datetime":
    case "date":
    case "time":
    case "decimal":
    case "uuid":
    case "duration":
      return data.value;
  }
  throw new NotJSONError(); // a default or a stream
}
