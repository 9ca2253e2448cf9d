// Copy-to-clipboard buttons.

import { html, useState } from "./view.js";

/**
 * A button that copies text. The clipboard API requires loopback or HTTPS; elsewhere, users select
 * the text instead.
 */
export function Copy({ text, children }) {
  const [copied, setCopied] = useState(false);
  const copy = async () => {
    await navigator.clipboard.writeText(text);
    setCopied(true);
    setTimeout(() => setCopied(false), 1500);
  };
  return (
    navigator.clipboard &&
    html`
      <button type="button" class="copy" onClick=${copy}>${copied ? "Copied" : children}</button>
    `
  );
}

/** A command or file listing with a copy button. */
export function Copyable({ text }) {
  return html`<div class="copyable"><pre>${text}</pre><${Copy} text=${text}>Copy<//></div>`;
}
