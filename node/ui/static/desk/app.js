// The desk: the page for people who start workflows and do not write them.

import { locked } from "../connection.js";
import { Login, logOut } from "../login.js";
import { Markdown } from "../markdown.js";
import { html, render, useEffect, useRef } from "../view.js";
import { Form } from "./form.js";
import { To, address, asked, byLink, openLink, place, useAsked } from "./router.js";
import { Run } from "./run.js";
import { STATES, helpOf, isOver, plainly, slug, title, when } from "./text.js";

const same = (a, b) =>
  a.workspaceId === b.workspaceId && a.module === b.module && a.target === b.target;

/** The workflows that an address may mean. Without a workspace, that is the default one if it has one. */
function meant(all, name, workspace) {
  const named = all.filter(
    (f) =>
      [f.target, `${f.module}.${f.target}`].some((one) => slug(one) === slug(name)) &&
      (!workspace || f.workspace === workspace),
  );
  const usual = named.filter((f) => f.workspace === "default");
  return usual.length > 0 ? usual : named;
}

/** The shortest address that means one workflow. */
function addressOf(all, flow, query = {}) {
  const names = [slug(flow.target), `${flow.module}.${flow.target}`];
  const ways = [undefined, flow.workspace].flatMap((workspace) =>
    names.map((name) => [name, workspace]),
  );
  const [name, workspace] =
    ways.find((way) => meant(all, ...way).length === 1 && meant(all, ...way)[0] === flow) ??
    ways.at(-1);
  return address(name, { workspace, ...query });
}

/** The heading of a view. It takes the focus when the view changes, so that readers of the screen begin there. */
function Heading({ text, view }) {
  const heading = useRef(null);
  useEffect(() => {
    document.title = text;
    heading.current.focus({ preventScroll: true });
  }, [text, view]);
  return html`<h1 ref=${heading} tabindex="-1">${text}</h1>`;
}

function Choice({ all, some }) {
  const twice = (f) => some.some((other) => other !== f && other.target === f.target);
  return html`
    <ul class="rows">
      ${some.map(
        (f) => html`
          <li key=${addressOf(all, f)}>
            <span>
              <${To} to=${addressOf(all, f)}>${title(f.target)}<//>
              ${twice(f) && html` <span class="quiet">(${f.module}, ${f.workspace})</span>`}
              <small>
                ${
                  helpOf(
                    f.help,
                    f.parameters.map((p) => p.name),
                  ).text.split("\n\n")[0]
                }
              </small>
            </span>
          </li>
        `,
      )}
    </ul>
  `;
}

function Started({ all, runs }) {
  const to = (run) => {
    const flow = all.find((f) => same(f, run));
    return flow
      ? addressOf(all, flow, { run: run.runId })
      : address(slug(run.target), { run: run.runId });
  };
  return (
    runs.length > 0 &&
    html`
      <h2>What you have started</h2>
      <ul class="rows">
        ${runs.map(
          (run) => html`
            <li key=${run.runId}>
              <span>
                <${To} to=${to(run)}>${title(run.target)}, ${when(run.createdAt)}<//>
                <small>${run.arguments}</small>
              </span>
              <span class=${{ completed: "good", failed: "bad" }[run.status] ?? "quiet"}>
                ${STATES[run.status]}
              </span>
            </li>
          `,
        )}
      </ul>
    `
  );
}

function View({ desk: { workflows: all, runs } }) {
  const { name, query } = place.value;
  const run = query.get("run");
  const some = name ? meant(all, name, query.get("workspace")) : all;
  const flow = name && some.length === 1 ? some[0] : null;
  if (!flow && !run) {
    return html`
      <${Heading} text=${name ? title(name) : "What would you like to do?"} />
      ${
        some.length === 0 &&
        html`
          <p>
            ${
              name
                ? "There is nothing of this name that you may start."
                : "Nothing has been shared with you yet."
            }${" "}
            Ask the person who gave you the address.
          </p>
        `
      }
      <${Choice} all=${all} some=${some} />
      ${!name && html`<${Started} all=${all} runs=${runs} />`}
    `;
  }
  const help =
    flow &&
    helpOf(
      flow.help,
      flow.parameters.map((p) => p.name),
    );
  return html`
    <${Heading} text=${title(flow?.target ?? name)} view=${run} />
    ${run && html`<${Run} key=${run} id=${run} back=${flow && addressOf(all, flow)} />`}
    ${
      flow &&
      html`
        <div key="form" hidden=${Boolean(run)}>
          ${help.text && html`<${Markdown} text=${help.text.replace(/^#+ (.*)/gm, "**$1**\n")} />`}
          <${Form}
            key=${addressOf(all, flow)}
            flow=${flow}
            help=${help.fields}
            shown=${(id) => addressOf(all, flow, { run: id })}
          />
          <${Started} all=${all} runs=${runs.filter((one) => same(one, flow))} />
        </div>
      `
    }
  `;
}

function Desk() {
  const { value: desk, error } = useAsked(
    asked("/api/desk"),
    ({ runs }) => (runs.every((run) => isOver(run.status)) ? 60_000 : 5000),
    place.value,
  );
  if (locked.value && !byLink) return html`<${Login} desk done=${() => location.reload()} />`;
  if (locked.value) {
    return html`
      <main>
        <${Heading} text="This link does not work" />
        <p>
          It may have expired, or it was not copied as a whole. An address from a mail, a bookmark
          or the address bar works only in the browser in which you began. Open the original link
          again, or ask the person who gave it to you for a new one.
        </p>
      </main>
    `;
  }
  return html`
    <header>
      <span>
        ${place.value.name && !byLink && html`<${To} to=${address("")}>All that you can do<//>`}
      </span>
      ${
        desk?.who &&
        html`
          <span class="quiet">
            ${desk.who} · <button class="link" onClick=${logOut}>Log out</button>
          </span>
        `
      }
    </header>
    <main>
      ${
        error &&
        html`
          <p class="away" role="alert">
            ${
              error.status === 403
                ? "You may not start anything here. Ask the person who gave you the address."
                : plainly(error)
            }
          </p>
        `
      }
      ${desk && html`<${View} desk=${desk} />`}
    </main>
  `;
}

for (const kind of ["dragover", "drop"]) {
  // a file that misses its place must not replace the page
  addEventListener(kind, (event) => {
    if (event.dataTransfer?.types.includes("Files")) event.preventDefault();
  });
}
addEventListener("hashchange", () => location.reload()); // another link
await openLink().catch(() => {
  locked.value = true;
});
render(html`<${Desk} />`, document.getElementById("desk"));
