// Makes a double click on a button act once, on every page.
//
// The second click would repeat the action, undo it (Pause becomes Resume), or land on a button that
// has just appeared, as in a confirmation. A button that is meant for rapid clicks, such as zoom,
// has the attribute data-repeatable.

addEventListener(
  "click",
  (event) => {
    const button = event.target instanceof Element && event.target.closest("button");
    if (event.detail < 2 || !button || button.hasAttribute("data-repeatable")) return;
    event.preventDefault();
    event.stopPropagation();
  },
  { capture: true },
);
