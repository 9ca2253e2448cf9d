// Keeps the keyboard focus in the page when the control that has it is disabled or removed.

/** Moves the focus to container, which must outlast the control. It does not become a tab stop. */
export function focusContainer(container) {
  container.tabIndex = -1;
  container.focus({ preventScroll: true });
}
