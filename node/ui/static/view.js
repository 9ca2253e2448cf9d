// The rendering toolkit: Preact components and hooks, signals, and html`...` in place of JSX.

import htm from "./vendor/htm.js";
import { h } from "./vendor/preact.js";
import "./vendor/signals.js"; // re-renders a component when a signal it has read changes
import { escapeInvisible } from "./format.js";

export { Component, render } from "./vendor/preact.js";
export { useEffect, useLayoutEffect, useMemo, useRef, useState } from "./vendor/hooks.js";
export { signal, useSignal } from "./vendor/signals.js";

/**
 * Escapes invisible characters centrally, so that no view can forget to. Nothing is ever parsed as
 * HTML.
 */
function escapeChild(child) {
  if (typeof child === "string") return escapeInvisible(child);
  return Array.isArray(child) ? child.map(escapeChild) : child;
}

export const html = htm.bind((type, properties, ...children) => {
  for (const name of ["title", "placeholder", "alt"]) {
    if (typeof properties?.[name] === "string") {
      properties[name] = escapeInvisible(properties[name]);
    }
  }
  return h(type, properties, ...children.map(escapeChild));
});
