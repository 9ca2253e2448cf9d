// The mesh's calendars, and the calendar picker for schedules. The API field freeDay is the policy
// for non-working days.

import { userName, withWeekday } from "../format.js";
import { useLive } from "../live.js";
import { PageHeader } from "../page-header.js";
import { Headings } from "../table.js";
import { html, useState } from "../view.js";

export const NON_WORKING_DAY_LABELS = {
  skip: "skips non-working days",
  before: "runs before a non-working day",
  after: "runs after a non-working day",
};

const useCalendars = (year) =>
  useLive(`/topics/calendars${year ? `?year=${year}` : ""}`, 10_000).value;

export function Calendars() {
  const { value, problem } = useLive("/topics/calendars", 10_000);
  const all = Object.entries(value ?? {});
  return html`
    <div class="page calendars">
      <${PageHeader} />
      ${problem && html`<p class="problem">${problem}</p>`}
      ${
        value &&
        all.length === 0 &&
        html`
          <p>
            No calendars are configured. To keep schedules from running on public holidays:${" "}
            <code>coflux calendars set NAME --country DE</code>
          </p>
          <p><a href="docs/schedules#calendars-business-days-and-holidays">More about calendars</a></p>
        `
      }
      ${all.length > 0 && html`<${Headings} class="calendar-row" names=${["Name", "Days off"]} />`}
      ${all.map(
        ([name, calendar]) => html`<${Calendar} key=${name} name=${name} calendar=${calendar} />`,
      )}
    </div>
  `;
}

/** @param {Props<{ calendar: API["Calendar"] }>} props */
function Calendar({ name, calendar: c }) {
  const [year, setYear] = useState("");
  const days = useCalendars(year)?.[name]?.days;
  const years = Array.from({ length: 10 }, (_, n) => String(new Date().getFullYear() + n)).filter(
    (option) => !c.until || option <= c.until,
  );
  const details = [
    c.countryName,
    c.weekend.length > 0 ? `weekend: ${c.weekend.join(", ")}` : "no weekend",
    ...c.files,
    c.until && `data through ${withWeekday(c.until)}`,
  ];
  return html`
    <details>
      <summary>
        <b>${name}</b>${" "}
        <span class=${c.problem ? "problem" : "muted"}>
          ${c.problem || details.filter(Boolean).join(" · ")}
        </span>
      </summary>
      <p>
        <select
          aria-label=${`Year of ${name}`}
          value=${year}
          onChange=${(event) => setYear(event.target.value)}
        >
          <option value="">The next twelve months</option>
          ${years.map((option) => html`<option key=${option}>${option}</option>`)}
        </select>
      </p>
      ${days?.length === 0 && html`<p class="muted">No holidays in this period.</p>`}
      <ul>
        ${days?.map(
          (day) => html`
            <li key=${day.date}>
              <span>${withWeekday(day.date)}</span>
              <span>
                ${day.working ? html`<b>Working day</b> ${day.name}` : day.name || "Day off"}${" "}
                <span class="muted">${day.from === "hand" ? "set manually" : day.from}</span>
              </span>
            </li>
          `,
        )}
      </ul>
      <p class="muted">
        ${c.changedBy && `Last changed by ${userName(c.changedBy)}. `}To add a non-working day:${" "}
        <code>coflux calendars set ${name} --free DATE</code>
      </p>
    </details>
  `;
}

/**
 * Edits the { calendar, freeDay } fields of a schedule request. Renders nothing if there are no
 * calendars.
 */
export function CalendarPicker({ value: { calendar, freeDay }, onChange }) {
  const names = Object.keys(useCalendars() ?? {});
  const selectCalendar = (name) => onChange({ calendar: name, freeDay: name && freeDay });
  return (
    names.length > 0 &&
    html`
      <p>
        <select
          aria-label="Calendar"
          value=${calendar}
          onChange=${(event) => selectCalendar(event.target.value)}
        >
          <option value="">No calendar</option>
          ${names.map((name) => html`<option key=${name} value=${name}>Calendar ${name}</option>`)}
        </select>${" "}
        ${
          calendar &&
          html`
            <select
              aria-label="On a non-working day"
              value=${freeDay || "skip"}
              onChange=${(event) => onChange({ calendar, freeDay: event.target.value })}
            >
              ${Object.entries(NON_WORKING_DAY_LABELS).map(
                ([policy, text]) => html`<option key=${policy} value=${policy}>${text}</option>`,
              )}
            </select>
          `
        }
      </p>
    `
  );
}
