// Recorded values as plain JSON, for what can be typed.

class Unwritable extends Error {}

/** The value of a document as plain JSON data; undefined if it has parts that JSON cannot say, or is too long. */
export function plainJSON(value) {
  try {
    return value.type === "blob" ? undefined : plain(value.data);
  } catch (error) {
    if (error instanceof Unwritable) return undefined;
    throw error;
  }
}

function plain(data) {
  if (Array.isArray(data)) return data.map(plain);
  if (data === null || typeof data !== "object" || !("type" in data)) return data;
  switch (data.type) {
    case "dict": {
      const object = {};
      for (let i = 0; i + 1 < data.items.length; i += 2) {
        if (typeof data.items[i] !== "string") throw new Unwritable();
        object[data.items[i]] = plain(data.items[i + 1]);
      }
      return object;
    }
    case "tuple":
    case "set":
      return data.items.map(plain);
    case "datetime":
    case "date":
    case "time":
    case "decimal":
    case "uuid":
    case "duration":
      return data.value;
  }
  throw new Unwritable(); // a default, a reference
}
