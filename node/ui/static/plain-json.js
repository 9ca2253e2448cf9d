// Converts recorded values to plain JSON, to prefill form fields.

class NotJSONError extends Error {}

/**
 * Returns a recorded value as plain JSON data, or undefined if it is a blob or JSON cannot
 * represent it.
 */
export function plainJSON(value) {
  try {
    return value.type === "blob" ? undefined : toPlain(value.data);
  } catch (error) {
    if (error instanceof NotJSONError) return undefined;
    throw error;
  }
}

function toPlain(data) {
  if (Array.isArray(data)) return data.map(toPlain);
  if (data === null || typeof data !== "object" || !("type" in data)) return data;
  switch (data.type) {
    case "dict": {
      const object = {};
      for (let i = 0; i + 1 < data.items.length; i += 2) {
        if (typeof data.items[i] !== "string") throw new NotJSONError();
        object[data.items[i]] = toPlain(data.items[i + 1]);
      }
      return object;
    }
    case "tuple":
    case "set":
      return data.items.map(toPlain);
    case "datetime":
    case "date":
    case "time":
    case "decimal":
    case "uuid":
    case "duration":
      return data.value;
  }
  throw new NotJSONError(); // a default or a reference
}
