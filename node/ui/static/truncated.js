// Lists that are too long to show at once.

import { count } from "./format.js";
import { html, useState } from "./view.js";

/**
 * Returns the items to show, and a line that gives the total and offers more. With fromEnd, these
 * are the last items.
 */
export function useTruncated(items, limit, noun, fromEnd = false) {
  const [shown, setShown] = useState(limit);
  if (items.length <= shown) return [items, null];
  const note = html`
    <p class="muted">
      ${`Showing ${shown.toLocaleString("en")} of ${count(items.length, noun)}. `}
      <button type="button" class="link" onClick=${() => setShown(shown * 5)}>Show more</button>
    </p>
  `;
  return [fromEnd ? items.slice(-shown) : items.slice(0, shown), note];
}

/** Renders a list with useTruncated. row renders one item. */
export function Truncated({ items, limit, noun, fromEnd, row }) {
  const [shown, note] = useTruncated(items, limit, noun, fromEnd);
  return fromEnd ? [note, shown.map(row)] : [shown.map(row), note];
}
