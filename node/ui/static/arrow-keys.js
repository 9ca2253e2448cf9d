// Keyboard navigation for rows of small links: Tab focuses the last link, and the arrow keys move
// between links.

/** Handles a keydown event on a row of links. */
export function focusWithArrowKeys(event) {
  const step = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
  if (!step) return;
  const links = [...event.currentTarget.querySelectorAll("a")];
  links[links.indexOf(event.target) + step]?.focus();
  event.preventDefault();
}
