// What an attempt has used.

import { bytes, duration } from "../format.js";

const MUCH = 1 << 20; // bytes that are read or written; every call reads and writes some for the node

/** As in "used 3.1 GiB of 8.0 GiB, 4 min 10 s of processor". */
export function usedText(u) {
  const memory =
    u.memory &&
    `${u.exact ? "" : "at least "}${bytes(u.memory)} of ${u.memoryOf ? bytes(u.memoryOf) : "memory"}`;
  return [
    `used ${memory ? `${memory}, ` : ""}${duration(u.cpuMs)} of processor`,
    u.readBytes >= MUCH && `read ${bytes(u.readBytes)}`,
    u.writtenBytes >= MUCH && `wrote ${bytes(u.writtenBytes)}`,
    u.outOfMemory && "ran out of memory",
  ]
    .filter(Boolean)
    .join(" · ");
}
