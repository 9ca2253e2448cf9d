// What cannot be taken back is done some seconds after a person has asked for it, so that a slip does no harm.

import { sentence } from "./api.js";
import { html, signal, useEffect, useState } from "./view.js";

const GRACE = 5000;

/** What is about to be done: { text, at, now(), undo() }. */
const soon = signal([]);

/** What could not be done, and warnings: { head, text }, until somebody has read it. The view that asked for it may be gone by then. */
const told = signal([]);

/** Shows a sentence at the foot of every view, until it is closed. */
export function tell(head, text) {
  told.value = [...told.value, { head, text }];
}

/** Does something after a moment. text says what, as in "Cancels crawl". The promise gives whether it was done: a person may take it back, and a failure is told here. */
export function later(text, act) {
  return new Promise((resolve) => {
    const one = { text, at: Date.now() + GRACE };
    const end = () => {
      clearTimeout(timer);
      soon.value = soon.value.filter((other) => other !== one);
    };
    one.undo = () => {
      end();
      resolve(false);
    };
    one.now = () => {
      end();
      act().then(
        () => resolve(true),
        (error) => {
          tell("Not done", `${text}. ${sentence(error)}`);
          resolve(false);
        },
      );
    };
    const timer = setTimeout(one.now, GRACE);
    soon.value = [...soon.value, one];
  });
}

addEventListener("pagehide", () => {
  for (const one of soon.value) one.now();
});

/** The line at the foot of the page with what is about to be done. */
export function Soon() {
  const [, tick] = useState(0);
  const open = soon.value.length > 0;
  useEffect(() => {
    if (!open) return undefined;
    const timer = setInterval(() => tick((n) => n + 1), 250);
    return () => clearInterval(timer);
  }, [open]);
  const read = (one) => () => {
    told.value = told.value.filter((other) => other !== one);
  };
  return (
    (open || told.value.length > 0) &&
    html`
      <div class="soon" role="status">
        ${told.value.map(
          (one, i) => html`
            <p key=${`told ${i}`}>
              <span><b>${one.head}:</b> ${one.text}</span>
              <button onClick=${read(one)}>Close</button>
            </p>
          `,
        )}
        ${soon.value.map(
          (one) => html`
            <p key=${one.at}>
              <span>${one.text} in ${Math.max(1, Math.ceil((one.at - Date.now()) / 1000))} s</span>
              <button onClick=${one.undo}>Undo</button>
              <button class="link" onClick=${one.now}>Now</button>
            </p>
          `,
        )}
      </div>
    `
  );
}
