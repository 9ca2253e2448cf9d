// A table whose first column holds the row headings.

import { html } from "./view.js";

/** Renders rows of cells under headings, or nothing if there are no rows. */
export function Table({ headings, rows }) {
  if (rows.length === 0) return null;
  return html`
    <div class="wide">
      <table>
        <thead>
          <tr>${headings.map((heading) => html`<th key=${heading}>${heading}</th>`)}</tr>
        </thead>
        <tbody>
          ${rows.map(
            ([first, ...cells], i) => html`
              <tr key=${i}>
                <th scope="row">${first}</th>
                ${cells.map((cell) => html`<td>${cell}</td>`)}
              </tr>
            `,
          )}
        </tbody>
      </table>
    </div>
  `;
}
