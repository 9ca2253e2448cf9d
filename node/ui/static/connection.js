// Connection state. Every request updates it, and the layout's status banner displays it.

import { signal } from "./view.js";

/** When this node last responded, in ms; null while it is reachable. */
export const unreachableSince = signal(/** @type {number | null} */ (null));

/**
 * The age in ms of the local state that this node serves without a quorum; null with a quorum, and
 * -1 if the node has no state.
 */
export const staleFor = signal(/** @type {number | null} */ (null));

/** Whether the node requires a token. */
export const loginRequired = signal(false);

/** The node's message when it last refused the session. */
export const loginRefusal = signal("");

const SKEW_TOLERANCE = 5000; // the Date header has one-second resolution, and responses have latency
let skew = 0; // ms by which the browser's clock is ahead of the node's; 0 within the tolerance
const nodeTime = () => Date.now() - skew;

/** The node's current time, for live durations. It stops while the node is unreachable. */
export const now = signal(nodeTime());
setInterval(() => {
  if (!document.hidden && unreachableSince.value === null) now.value = nodeTime();
}, 500);

let lastResponseAt = nodeTime();

/** Records a response from the node. date is its Date header. */
export function markReachable(date) {
  const offset = Date.now() - Date.parse(date);
  if (Math.abs(offset - skew) > SKEW_TOLERANCE) {
    skew = Math.abs(offset) > SKEW_TOLERANCE ? offset : 0;
    now.value = nodeTime();
  }
  lastResponseAt = nodeTime();
  unreachableSince.value = null;
}

/** Records that the node did not respond. */
export function markUnreachable() {
  unreachableSince.value ??= lastResponseAt;
}
