// Rows of small marks that are links: Tab leads to the last one, and the arrows from there to the others.

/** What such a row does with a key. */
export function along(event) {
  const step = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
  if (!step) return;
  const links = [...event.currentTarget.querySelectorAll("a")];
  links[links.indexOf(event.target) + step]?.focus();
  event.preventDefault();
}
