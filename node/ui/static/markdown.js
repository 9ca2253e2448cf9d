// Markdown as elements. A library reads it; nothing is ever parsed as HTML, which is shown as it is written.

import { html, useEffect, useState } from "./view.js";

/** A text with Markdown. The library is loaded when the first one is shown; until then, the text is shown as it is. */
export function Markdown({ text }) {
  const [lexer, setLexer] = useState(null);
  useEffect(() => {
    import("./vendor/marked.js").then(
      (m) => setLexer(() => m.lexer),
      () => {
        /* the text stays as it is */
      },
    );
  }, []);
  return html`<div class="markdown">${lexer ? all(lexer(text)) : text}</div>`;
}

const all = (tokens) => tokens.map(element);

/** Entities that the library writes into texts, because others make HTML of them. */
const ENTITIES = { "&amp;": "&", "&lt;": "<", "&gt;": ">", "&quot;": '"', "&#39;": "'" };
const plain = (text) => text.replace(/&(amp|lt|gt|quot|#39);/g, (entity) => ENTITIES[entity]);

function element(token) {
  const inside = () => (token.tokens ? all(token.tokens) : plain(token.text ?? token.raw));
  switch (token.type) {
    case "space":
    case "def":
      return null;
    case "paragraph":
      return html`<p>${inside()}</p>`;
    case "heading":
      return html`<h3>${inside()}</h3>`;
    case "strong":
      return html`<b>${inside()}</b>`;
    case "em":
      return html`<em>${inside()}</em>`;
    case "del":
      return html`<s>${inside()}</s>`;
    case "codespan":
      return html`<code>${token.text}</code>`;
    case "code":
      return html`<pre>${token.text}</pre>`;
    case "br":
      return html`<br />`;
    case "hr":
      return html`<hr />`;
    case "blockquote":
      return html`<blockquote>${inside()}</blockquote>`;
    case "list":
      return html`
        <${token.ordered ? "ol" : "ul"}>
          ${token.items.map((item) => html`<li>${all(item.tokens)}</li>`)}
        <//>
      `;
    case "link":
      return /^(https?:|mailto:|#|\/)/.test(token.href)
        ? html`<a href=${token.href} target="_blank" rel="noreferrer">${inside()}</a>`
        : token.raw;
    case "table":
      return html`
        <table>
          <thead><tr>${token.header.map((c) => html`<th>${all(c.tokens)}</th>`)}</tr></thead>
          <tbody>
            ${token.rows.map(
              (row) => html`<tr>${row.map((c) => html`<td>${all(c.tokens)}</td>`)}</tr>`,
            )}
          </tbody>
        </table>
      `;
    case "text":
    case "escape":
      return inside();
  }
  return token.raw; // HTML, images
}
