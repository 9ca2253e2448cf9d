// What pages are made of: Preact's components and hooks, signals, and html`...` in place of JSX.

import htm from "./vendor/htm.js";
import { h } from "./vendor/preact.js";
import "./vendor/signals.js"; // a component is drawn anew when a signal that it has read changes
import { visible } from "./format.js";

export { Component, render } from "./vendor/preact.js";
export { useEffect, useLayoutEffect, useMemo, useRef, useState } from "./vendor/hooks.js";
export { signal, useSignal } from "./vendor/signals.js";

/** Texts are made visible here, so no page can forget it. Nothing is ever parsed as HTML. */
function shown(child) {
  if (typeof child === "string") return visible(child);
  return Array.isArray(child) ? child.map(shown) : child;
}

export const html = htm.bind((type, properties, ...children) => {
  for (const name of ["title", "placeholder", "alt"]) {
    if (typeof properties?.[name] === "string") properties[name] = visible(properties[name]);
  }
  return h(type, properties, ...children.map(shown));
});
