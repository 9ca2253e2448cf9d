// Renders Markdown tokens as elements. HTML is never parsed; it is displayed as text.

import { html, useEffect, useState } from "./view.js";

/** Renders Markdown. The lexer is loaded on first use; until then, the source text is shown. */
export function Markdown({ text }) {
  const [lexer, setLexer] = useState(null);
  useEffect(() => {
    import("./vendor/marked.js").then(
      (m) => setLexer(() => m.lexer),
      () => {
        /* keep showing the source text */
      },
    );
  }, []);
  return html`<div class="markdown">${lexer ? renderTokens(lexer(text)) : text}</div>`;
}

/** Renders the parts of plain text that are in single or double backticks as code. */
export function withCodeSpans(text = "") {
  return text
    .split(/``?([^`\n]+)``?/)
    .map((part, i) => (i % 2 ? html`<code>${part}</code>` : part));
}

const renderTokens = (tokens) => tokens.map(renderToken);

/** HTML entities that the lexer inserts into text tokens. */
const ENTITIES = { "&amp;": "&", "&lt;": "<", "&gt;": ">", "&quot;": '"', "&#39;": "'" };
const unescapeEntities = (text) =>
  text.replace(/&(amp|lt|gt|quot|#39);/g, (entity) => ENTITIES[entity]);

function renderToken(token) {
  const children = () =>
    token.tokens ? renderTokens(token.tokens) : unescapeEntities(token.text ?? token.raw);
  switch (token.type) {
    case "space":
    case "def":
      return null;
    case "paragraph":
      return html`<p>${children()}</p>`;
    case "heading":
      return html`<h3>${children()}</h3>`;
    case "strong":
      return html`<b>${children()}</b>`;
    case "em":
      return html`<em>${children()}</em>`;
    case "del":
      return html`<s>${children()}</s>`;
    case "codespan":
      return html`<code>${token.text}</code>`;
    case "code":
      return html`<pre>${token.text}</pre>`;
    case "br":
      return html`<br />`;
    case "hr":
      return html`<hr />`;
    case "blockquote":
      return html`<blockquote>${children()}</blockquote>`;
    case "list":
      return html`
        <${token.ordered ? "ol" : "ul"}>
          ${token.items.map((item) => html`<li>${renderTokens(item.tokens)}</li>`)}
        <//>
      `;
    case "link":
      return /^(https?:|mailto:|#|\/)/.test(token.href)
        ? html`<a href=${token.href} target="_blank" rel="noreferrer">${children()}</a>`
        : token.raw;
    case "table":
      return html`
        <table>
          <thead>
            <tr>${token.header.map((c) => html`<th>${renderTokens(c.tokens)}</th>`)}</tr>
          </thead>
          <tbody>
            ${token.rows.map(
              (row) => html`<tr>${row.map((c) => html`<td>${renderTokens(c.tokens)}</td>`)}</tr>`,
            )}
          </tbody>
        </table>
      `;
    case "text":
    case "escape":
      return children();
  }
  return token.raw; // HTML, images
}
