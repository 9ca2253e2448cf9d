// A scrollable area that fits its contents to the window, and lets the user zoom and pan.

import { html, useLayoutEffect, useRef, useState } from "../view.js";

const MARGIN = 12; // px around the contents
const ZOOM_STEP = 1.25;
const MAX_ZOOM = 2;
const MIN_READABLE_ZOOM = 0.6; // larger contents start at this zoom, and scroll
const DRAG_THRESHOLD = 4; // px that distinguish a drag from a click

/** width and height are the size of the children at a zoom of 1. */
export function Viewport({ width, height, label, children }) {
  const area = useRef(null);
  const anchor = useRef(null); // the point that stays in place during a zoom
  const dragged = useRef(false);
  const [size, setSize] = useState(null);
  const [userZoom, setUserZoom] = useState(null); // a zoom, or "fit"
  useLayoutEffect(() => {
    // The outer size does not depend on scroll bars, which depend on the zoom.
    const measure = () => setSize(area.current.getBoundingClientRect());
    measure();
    const observer = new ResizeObserver(measure);
    observer.observe(area.current, { box: "border-box" });
    return () => observer.disconnect();
  }, []);
  const availableSpace = (length) => Math.max(1, Math.floor(length) - 2 * MARGIN - 1);
  const fit = size
    ? Math.min(1, availableSpace(size.width) / width, availableSpace(size.height) / height)
    : 1;
  const zoom = userZoom === "fit" ? fit : (userZoom ?? Math.max(fit, MIN_READABLE_ZOOM));
  const contentRect = () => area.current.firstElementChild.getBoundingClientRect();
  useLayoutEffect(() => {
    if (!anchor.current) return;
    const { clientX, clientY, x, y } = anchor.current;
    const { left, top } = contentRect();
    area.current.scrollBy(left + x * zoom - clientX, top + y * zoom - clientY);
    anchor.current = null;
  }, [zoom]);

  const zoomBy = (factor, pointer) => {
    const next = Math.min(MAX_ZOOM, Math.max(Math.min(fit, MIN_READABLE_ZOOM), zoom * factor));
    if (next === zoom) return;
    const frame = area.current.getBoundingClientRect();
    const clientX = pointer?.clientX ?? frame.left + frame.width / 2;
    const clientY = pointer?.clientY ?? frame.top + frame.height / 2;
    const { left, top } = contentRect();
    anchor.current = { clientX, clientY, x: (clientX - left) / zoom, y: (clientY - top) / zoom };
    setUserZoom(next);
  };
  const zoomIn = () => zoomBy(ZOOM_STEP);
  const zoomOut = () => zoomBy(1 / ZOOM_STEP);
  const zoomToFit = () => setUserZoom("fit");
  const onKeyDown = (event) => {
    const action = { "+": zoomIn, "=": zoomIn, "-": zoomOut, 0: zoomToFit }[event.key];
    if (!action || event.ctrlKey || event.metaKey || event.altKey) return;
    event.preventDefault();
    action();
  };
  // Browsers report a pinch on a trackpad as a wheel event with the Ctrl key.
  const onWheel = (event) => {
    if (!event.ctrlKey && !event.metaKey) return;
    event.preventDefault();
    zoomBy(Math.min(ZOOM_STEP, Math.max(1 / ZOOM_STEP, Math.exp(-event.deltaY / 100))), event);
  };
  // Touch screens pan natively.
  const onPointerDown = (down) => {
    dragged.current = false;
    if (down.pointerType !== "mouse" || down.button !== 0) return;
    const element = area.current;
    const { left, top } = element.getBoundingClientRect();
    const onScrollBar =
      down.clientX - left >= element.clientWidth || down.clientY - top >= element.clientHeight;
    if (onScrollBar) return;
    const { scrollLeft, scrollTop } = element;
    const listeners = new AbortController();
    const pan = (move) => {
      const [dx, dy] = [down.clientX - move.clientX, down.clientY - move.clientY];
      dragged.current ||= Math.hypot(dx, dy) > DRAG_THRESHOLD;
      if (dragged.current) element.scrollTo(scrollLeft + dx, scrollTop + dy);
    };
    addEventListener("pointermove", pan, { signal: listeners.signal });
    for (const name of ["pointerup", "pointercancel"]) {
      addEventListener(name, () => listeners.abort(), { signal: listeners.signal });
    }
  };
  const ignoreClickAfterDrag = (event) => {
    if (dragged.current && event.detail > 0) event.stopPropagation();
  };
  return html`
    <div class="viewport" onKeyDown=${onKeyDown} style=${{ "--height": `${height + 2 * MARGIN + 2}px` }}>
      <div
        class="viewport-area"
        role="group"
        aria-label=${label}
        ref=${area}
        style=${{ padding: `${MARGIN}px` }}
        onWheel=${onWheel}
        onPointerDown=${onPointerDown}
        onClickCapture=${ignoreClickAfterDrag}
      >
        <div style=${{ width: `${width * zoom}px`, height: `${height * zoom}px` }}>
          <div style=${{ width: `${width}px`, height: `${height}px`, scale: String(zoom) }}>
            ${children}
          </div>
        </div>
      </div>
      <div class="zoom" role="group" aria-label="Zoom">
        <button data-repeatable aria-label="Zoom out" title="Zoom out (-)" onClick=${zoomOut}>−</button>
        <button data-repeatable aria-label="Zoom in" title="Zoom in (+)" onClick=${zoomIn}>+</button>
        <button title="Fit to the window (0)" onClick=${zoomToFit}>Fit</button>
      </div>
    </div>
  `;
}
