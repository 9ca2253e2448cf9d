// Whether what the page shows is true: set by every request, shown by the one bar of the frame.

import { signal } from "./view.js";

/** Since when this node has not answered, in ms; null while it answers. */
export const lostSince = signal(null);

/** How old the copy of the state is from which this node answers without a majority, in ms; null with a majority, -1 if it has no copy. */
export const staleFor = signal(null);

/** Whether the node asks for a token. */
export const locked = signal(false);

const APART = 5000; // the node tells its time in whole seconds, and an answer takes a while
let ahead = 0; // ms by which the clock of this browser is ahead of the node's, if they are far apart
const time = () => Date.now() - ahead;

/** The time for durations that go on, as the node has it. It stops while nothing new arrives. */
export const now = signal(time());
setInterval(() => {
  if (!document.hidden && lostSince.value === null) now.value = time();
}, 500);

let heardAt = time();

/** The node has answered; date is what its clock showed. */
export function heard(date) {
  const apart = Date.now() - Date.parse(date);
  if (Math.abs(apart - ahead) > APART) {
    ahead = Math.abs(apart) > APART ? apart : 0;
    now.value = time();
  }
  heardAt = time();
  lostSince.value = null;
}

/** The node has not answered. */
export function missed() {
  lostSince.value ??= heardAt;
}
