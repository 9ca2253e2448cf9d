// Restores the scroll position of a view when the user goes back to it. The browser only does that
// for the document, which never scrolls here.

/** @type {Map<number, number>} */
const positions = new Map(); // by history entry
const RESTORE_TIMEOUT = 2000; // ms to wait for the view's content

/**
 * Returns the ID of the current history entry.
 * @returns {number}
 */
function currentEntry() {
  if (!history.state) history.replaceState({ entry: Math.random() }, "");
  return history.state.entry;
}

/** Starts recording and restoring positions. */
export function rememberScrollPositions() {
  let entry = currentEntry();
  let restoring = false;
  const record = (/** @type {Event} */ { target }) => {
    const isMain = target instanceof HTMLElement && target.id === "main";
    if (isMain && !restoring && entry === currentEntry()) positions.set(entry, target.scrollTop);
  };
  const restore = (/** @type {number} */ restored, /** @type {number} */ deadline) => {
    if (restored !== entry) return;
    const main = document.getElementById("main");
    const top = positions.get(entry) ?? 0;
    main?.scrollTo({ top });
    restoring = Math.abs((main?.scrollTop ?? 0) - top) > 1 && Date.now() < deadline;
    if (restoring) requestAnimationFrame(() => restore(restored, deadline));
  };
  document.addEventListener("scroll", record, true);
  addEventListener("hashchange", () => {
    const opened = currentEntry();
    entry = opened;
    restoring = positions.has(opened);
    if (restoring) requestAnimationFrame(() => restore(opened, Date.now() + RESTORE_TIMEOUT));
  });
}
