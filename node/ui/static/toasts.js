// Toasts. Irreversible actions run after a short delay, so that a mistake can be undone.

import { errorMessage } from "./api.js";
import { html, signal, useEffect, useState } from "./view.js";

const UNDO_WINDOW = 5000;
const TEMPORARY_DURATION = 8000;

/** Pending actions: { text, at, commit(), undo() }. */
const pending = signal(/** @type {Record<string, any>[]} */ ([]));

/**
 * Errors and warnings, as { title, text }. They stay until dismissed, even after the user leaves the
 * view that caused them.
 */
const messages = signal(/** @type {{ title: string, text: string }[]} */ ([]));

/** Shows a message at the bottom of every view until it is dismissed, or briefly if temporary. */
export function showToast(title, text, { temporary = false } = {}) {
  const message = { title, text };
  const others = messages.value.filter((other) => other.title !== title || other.text !== text);
  messages.value = [...others, message];
  if (temporary) setTimeout(() => dismiss(message), TEMPORARY_DURATION);
}

function dismiss(message) {
  messages.value = messages.value.filter((other) => other !== message);
}

/**
 * Runs an action after the undo window. text describes it, as in "Cancelling crawl". Resolves to
 * false if the user undoes the action or it fails; a failure is shown as a toast.
 */
export function undoable(text, action) {
  return new Promise((resolve) => {
    const task = { text, at: Date.now() + UNDO_WINDOW };
    const dequeue = () => {
      clearTimeout(timer);
      pending.value = pending.value.filter((other) => other !== task);
    };
    task.undo = () => {
      dequeue();
      resolve(false);
    };
    task.commit = () => {
      dequeue();
      action().then(
        () => resolve(true),
        (error) => {
          const title = error.outcome === "unknown" ? "Not confirmed" : "Failed";
          showToast(title, `${text}. ${errorMessage(error)}`);
          resolve(false);
        },
      );
    };
    const timer = setTimeout(task.commit, UNDO_WINDOW);
    pending.value = [...pending.value, task];
  });
}

addEventListener("pagehide", () => {
  for (const task of pending.value) task.commit();
});

/** Renders the messages and pending actions. */
export function Toasts() {
  const [, tick] = useState(0);
  const hasPending = pending.value.length > 0;
  useEffect(() => {
    if (!hasPending) return undefined;
    const timer = setInterval(() => tick((n) => n + 1), 250);
    return () => clearInterval(timer);
  }, [hasPending]);
  return (
    (hasPending || messages.value.length > 0) &&
    html`
      <div class="toasts" role="status">
        ${messages.value.map(
          (message, i) => html`
            <p key=${`message ${i}`}>
              <span><b>${message.title}:</b> ${message.text}</span>
              <button onClick=${() => dismiss(message)}>Close</button>
            </p>
          `,
        )}
        ${pending.value.map(
          (task) => html`
            <p key=${task.at}>
              <span>
                ${task.text} in ${Math.max(1, Math.ceil((task.at - Date.now()) / 1000))} s
              </span>
              <button onClick=${task.undo}>Undo</button>
              <button class="link" onClick=${task.commit}>Now</button>
            </p>
          `,
        )}
      </div>
    `
  );
}
