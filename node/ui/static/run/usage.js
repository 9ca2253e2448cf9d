// Formats an attempt's resource usage.

import { bytes, duration } from "../format.js";

const MIN_IO_BYTES = 1 << 20; // every call does a little I/O to talk to the node

/**
 * Returns, for example, "used 3.1 GiB of 8.0 GiB, 4 min 10 s of CPU time".
 * @param {API["Usage"]} usage
 */
export function usageText(usage) {
  // In the API, memory is a lower bound unless exact is set.
  const memory =
    usage.memory &&
    `${usage.exact ? "" : "at least "}${bytes(usage.memory)} of ${usage.memoryOf ? bytes(usage.memoryOf) : "memory"}`;
  return [
    `used ${memory ? `${memory}, ` : ""}${duration(usage.cpuMs)} of CPU time`,
    usage.readBytes >= MIN_IO_BYTES && `read ${bytes(usage.readBytes)}`,
    usage.writtenBytes >= MIN_IO_BYTES && `wrote ${bytes(usage.writtenBytes)}`,
    usage.outOfMemory && "ran out of memory",
  ]
    .filter(Boolean)
    .join(" · ");
}
