// The list of keys, which ? opens.

import { html, useEffect, useRef } from "./view.js";

const KEYS = [
  ["j k", "next and previous row"],
  ["← →", "fold and unfold a step; go from mark to mark"],
  ["Enter", "open"],
  ["Ctrl K", "search; ⌘K on a Mac"],
  ["/", "filter, or search where there is none"],
  ["x", "select a run, in the list"],
  ["s", "steps of a run"],
  ["l", "output of a run"],
  ["r", "run it again"],
  ["?", "this list"],
];

export function Keys() {
  const dialog = useRef(null);
  useEffect(() => {
    const press = (event) => {
      if (
        event.key !== "?" ||
        event.ctrlKey ||
        event.metaKey ||
        event.altKey ||
        event.target.closest("input, textarea, select")
      ) {
        return;
      }
      if (dialog.current.open) dialog.current.close();
      else dialog.current.showModal();
    };
    addEventListener("keydown", press);
    return () => removeEventListener("keydown", press);
  }, []);
  return html`
    <dialog ref=${dialog} class="card" aria-label="Keys" onClick=${() => dialog.current.close()}>
      <dl>
        ${KEYS.map(([key, text]) => html`<dt key=${key}><kbd>${key}</kbd></dt><dd>${text}</dd>`)}
      </dl>
    </dialog>
  `;
}
