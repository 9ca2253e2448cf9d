// Lists whose items must not move under the pointer when others appear or disappear.

import { useEffect, useRef, useState } from "./view.js";

const LINGER_TIME = 5000; // ms for which a removed item stays at least
const CHECK_INTERVAL = 1000;

/**
 * Returns the IDs to show, and a ref for the element that contains their items. New IDs go to the
 * end. A removed one stays for a few seconds, and then until the pointer has left the element.
 * @param {string[]} ids
 * @returns {[string[], { current: any }]}
 */
export function useSteadyList(ids) {
  const container = useRef(null);
  /** @type {Map<string, number>} when each ID was removed, or Infinity */
  const removedAt = useRef(new Map()).current;
  const [, rerender] = useState(0);
  const present = new Set(ids);
  for (const [id, time] of removedAt) {
    if (!present.has(id)) removedAt.set(id, Math.min(time, Date.now()));
  }
  for (const id of ids) removedAt.set(id, Infinity);
  useEffect(() => {
    const dropExpired = () => {
      if (container.current?.matches(":hover")) return;
      for (const [id, time] of removedAt) {
        if (Date.now() - time < LINGER_TIME) continue;
        removedAt.delete(id);
        rerender((n) => n + 1);
      }
    };
    const timer = setInterval(dropExpired, CHECK_INTERVAL);
    return () => clearInterval(timer);
  }, []);
  return [[...removedAt.keys()], container];
}
