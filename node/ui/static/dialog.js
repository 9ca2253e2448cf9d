// Modal confirmation dialogs.

import { html, render } from "./view.js";

let lastDialog = Promise.resolve(null); // concurrent actions ask one at a time

/**
 * Asks a question, and resolves to the values of fields as FormData, or to null if the user
 * declines or leaves the view. action and decline label the buttons. Blank lines separate the
 * paragraphs of details.
 * @param {{ action: string, question: string, details?: string, fields?: any, decline?: string }} options
 * @returns {Promise<FormData | null>}
 */
export function showDialog(options) {
  return (lastDialog = lastDialog.then(() => new Promise((resolve) => open(options, resolve))));
}

/** Resolves to whether the user confirms an action. See showDialog. */
export async function confirmAction(action, question, details = "", decline = "Cancel") {
  return (await showDialog({ action, question, details, decline })) !== null;
}

function open({ action, question, details = "", fields = null, decline = "Cancel" }, resolve) {
  const container = document.body.appendChild(document.createElement("div"));
  const finish = (answer) => {
    removeEventListener("hashchange", onDecline);
    container.querySelector("dialog")?.close(); // restores the focus
    render(null, container);
    container.remove();
    resolve(answer);
  };
  const onDecline = () => finish(null);
  const onSubmit = (event) => {
    event.preventDefault();
    finish(new FormData(event.target));
  };
  const blockShortcuts = (event) => event.stopPropagation();
  addEventListener("hashchange", onDecline);
  render(
    html`
      <dialog
        class="card confirmation"
        role="alertdialog"
        aria-labelledby="dialog-question"
        aria-describedby="dialog-details"
        onClose=${onDecline}
        onKeyDown=${blockShortcuts}
      >
        <form onSubmit=${onSubmit}>
          <h2 id="dialog-question">${question}</h2>
          <div id="dialog-details">
            ${details.split("\n\n").map((text) => text && html`<p>${text}</p>`)}
          </div>
          ${fields}
          <div class="buttons">
            <button type="button" autofocus onClick=${onDecline}>${decline}</button>
            <button class="primary">${action}</button>
          </div>
        </form>
      </dialog>
    `,
    container,
  );
  container.querySelector("dialog")?.showModal();
}
