// The header of a page: the title of its section, the section's tabs, and the page's actions.

import { pageHref, route } from "./router.js";
import { sectionOf, sections } from "./routes.js";
import { html } from "./view.js";

export function PageHeader({ children }) {
  const { name } = route.value;
  const { title, hint, pages } = sectionOf(name) ?? sections[0];
  return html`
    <div class="top page-header">
      <h1>${title}</h1>
      <span class="buttons">${children}</span>
    </div>
    ${hint && html`<p class="muted">${hint}.</p>`}
    ${
      pages.length > 1 &&
      html`
        <nav class="page-tabs" aria-label=${title}>
          ${pages.map(
            (p) => html`
              <a key=${p.name} href=${pageHref(p)} aria-current=${p.name === name ? "page" : null}>
                ${p.title}${p.hint && ` (${p.hint})`}
              </a>
            `,
          )}
        </nav>
      `
    }
  `;
}
