// Has a workflow start again and again, with the arguments in the form above.

import { insist, sentence } from "../api.js";
import { Copyable } from "../copy.js";
import { useLack } from "../permissions.js";
import { href } from "../router.js";
import { html, useState } from "../view.js";
import { CalendarChoice } from "./calendars.js";

const HERE = Intl.DateTimeFormat().resolvedOptions().timeZone;
const SPAN = /^(\d+)\s*([mhd])$/;
const UNITS = { m: 60_000, h: 3_600_000, d: 86_400_000 };

/** What a text says of when: { cron } or { every } in ms. The node checks it. */
export function timing(text) {
  const [, number, unit] = text.trim().match(SPAN) ?? [];
  return unit ? { every: number * UNITS[unit] } : { cron: text.trim() };
}

/** read gives the arguments of the form, and what is wrong with them. */
export function Recurring({ workspace, module, target, open, read }) {
  const [name, setName] = useState(target);
  const [problem, setProblem] = useState("");
  const [when, setWhen] = useState("0 2 * * *");
  const [zone, setZone] = useState(HERE);
  const [days, setDays] = useState({ calendar: "", freeDay: "" });
  const lack = useLack("submit");
  const given = timing(when);
  const zoned = given.cron !== undefined || days.calendar !== ""; // the zone says when days begin
  const create = async () => {
    const { given: named, wrong } = read();
    if (Object.keys(wrong).length > 0) {
      return setProblem(`First complete the arguments: ${Object.keys(wrong).join(", ")}.`);
    }
    const namedArguments = Object.fromEntries(
      Object.entries(named).map(([argument, text]) => [argument, ["json", text]]),
    );
    try {
      await insist("/api/create_schedule", {
        workspaceId: workspace,
        name: name.trim(),
        module,
        target,
        arguments: [],
        namedArguments,
        ...given,
        ...days,
        ...(zoned && { timezone: zone }),
      });
      location.hash = href("schedules");
    } catch (error) {
      setProblem(sentence(error));
    }
    return undefined;
  };
  const press = (event) => {
    // or the form that this stands in would start the workflow now
    if (event.key !== "Enter" || !event.target.matches("input")) return;
    event.preventDefault();
    if (!lack) create();
  };
  const options = {
    every: given.every !== undefined && when.replace(/\s/g, ""),
    schedule: given.cron,
    timezone: zoned && zone,
    calendar: days.calendar,
    free_day: days.freeDay,
  };
  const code = `@workflow(${Object.entries(options)
    .filter(([, text]) => text)
    .map(([option, text]) => `${option}="${text}"`)
    .join(", ")})`;
  return html`
    <details class="commands" open=${open} onKeyDown=${press}>
      <summary>Start it again and again</summary>
      <div class="field">
        <label for="schedule-name">Name of the schedule</label>
        <input
          id="schedule-name"
          type="text"
          value=${name}
          onInput=${(event) => setName(event.target.value)}
        />
      </div>
      <div class="field">
        <label for="schedule-when">
          When${" "}
          <span class="quiet">
            a cron expression, a time such as 15m, 6h or 1d, or words such as "last working day at
            18:00"
          </span>
        </label>
        <input
          id="schedule-when"
          type="text"
          value=${when}
          onInput=${(event) => setWhen(event.target.value)}
        />
      </div>
      ${
        zoned &&
        html`
          <div class="field">
            <label for="schedule-zone">Time zone</label>
            <input
              id="schedule-zone"
              type="text"
              value=${zone}
              onInput=${(event) => setZone(event.target.value)}
            />
          </div>
        `
      }
      <${CalendarChoice} value=${days} set=${setDays} />
      <p class="problem" role="alert">${problem}</p>
      <p>
        <button type="button" disabled=${lack !== ""} title=${lack} onClick=${create}>
          Create the schedule
        </button>
      </p>
      <p class="quiet">
        In the code of the workflow, this does the same with its default arguments:
      </p>
      <${Copyable} text=${code} />
    </details>
  `;
}
