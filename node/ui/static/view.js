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

const guards = new WeakMap(); // by component

/**
 * Returns a component that shows an error in place of the one that has thrown it, so that the rest
 * of the page stays usable. The next render tries again.
 * @param {(props: any) => any} component
 */
function guarded(component) {
  if (guards.has(component)) return guards.get(component);
  const guard = (/** @type {any} */ props) => {
    try {
      return component(props);
    } catch (error) {
      console.error(error);
      return h("span", { class: "problem" }, `This part cannot be shown: ${error.message}`);
    }
  };
  guards.set(component, guard);
  return guard;
}

export const html = htm.bind((type, properties, ...children) => {
  for (const name of ["title", "placeholder", "alt"]) {
    if (typeof properties?.[name] === "string") {
      properties[name] = escapeInvisible(properties[name]);
    }
  }
  const isComponent = typeof type === "function" && !type.prototype?.render;
  return h(isComponent ? guarded(type) : type, properties, ...children.map(escapeChild));
});
