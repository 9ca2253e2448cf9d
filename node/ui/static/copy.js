// Buttons that copy a text.

import { html, useState } from "./view.js";

/** A button that copies a text. Browsers allow it only on loopback and with HTTPS; elsewhere the text can be selected. */
export function Copy({ text, children }) {
  const [done, setDone] = useState(false);
  const copy = async () => {
    await navigator.clipboard.writeText(text);
    setDone(true);
    setTimeout(() => setDone(false), 1500);
  };
  return (
    navigator.clipboard &&
    html`<button type="button" class="copy" onClick=${copy}>${done ? "Copied" : children}</button>`
  );
}

/** A command or a file, with the button. */
export function Copyable({ text }) {
  return html`<div class="copyable"><pre>${text}</pre><${Copy} text=${text}>Copy<//></div>`;
}
