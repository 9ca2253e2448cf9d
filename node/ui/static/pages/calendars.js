// The calendars of the mesh, and the choice of one for a schedule.

import { useLive } from "../live.js";
import { html, useState } from "../view.js";

export const FREE_DAYS = {
  skip: "skips free days",
  before: "runs before a free day",
  after: "runs after a free day",
};

const useCalendars = (year) =>
  useLive(`/topics/calendars${year ? `?year=${year}` : ""}`, 10_000).value;
const dayText = (date) =>
  new Date(`${date}T00:00Z`).toLocaleDateString("en-GB", {
    weekday: "short",
    day: "numeric",
    month: "short",
    year: "numeric",
    timeZone: "UTC",
  });

export function Calendars() {
  const all = Object.entries(useCalendars() ?? {});
  return (
    all.length > 0 &&
    html`
      <section class="calendars">
        <h2>Calendars</h2>
        ${all.map(
          ([name, calendar]) => html`<${Calendar} key=${name} name=${name} calendar=${calendar} />`,
        )}
      </section>
    `
  );
}

function Calendar({ name, calendar: c }) {
  const [year, setYear] = useState("");
  const days = useCalendars(year)?.[name]?.days;
  const years = Array.from({ length: 10 }, (_, n) => String(new Date().getFullYear() + n)).filter(
    (one) => !c.until || one <= c.until,
  );
  const facts = [
    c.countryName,
    c.weekend.length > 0 ? `weekend: ${c.weekend.join(", ")}` : "no weekend",
    ...c.files,
    c.until && `known until ${dayText(c.until)}`,
  ];
  return html`
    <details>
      <summary>
        <b>${name}</b>${" "}
        <span class=${c.problem ? "problem" : "quiet"}>
          ${c.problem || facts.filter(Boolean).join(" · ")}
        </span>
      </summary>
      <p>
        <select
          aria-label=${`Year of ${name}`}
          value=${year}
          onChange=${(event) => setYear(event.target.value)}
        >
          <option value="">The next twelve months</option>
          ${years.map((one) => html`<option key=${one}>${one}</option>`)}
        </select>
      </p>
      ${days?.length === 0 && html`<p class="quiet">It has no holidays in this time.</p>`}
      <ul>
        ${days?.map(
          (day) => html`
            <li key=${day.date}>
              <span>${dayText(day.date)}</span>
              <span>
                ${day.working ? html`<b>Working day</b> ${day.name}` : day.name || "Free"}${" "}
                <span class="quiet">${day.from === "hand" ? "set by hand" : day.from}</span>
              </span>
            </li>
          `,
        )}
      </ul>
      <p class="quiet">
        ${c.changedBy && `${c.changedBy} has changed it last. `}This adds a free day:${" "}
        <code>coflux calendars set ${name} --free DATE</code>
      </p>
    </details>
  `;
}

/** Chooses { calendar, freeDay }, as requests about schedules take them. Without calendars, it shows nothing. */
export function CalendarChoice({ value: { calendar, freeDay }, set }) {
  const names = Object.keys(useCalendars() ?? {});
  const choose = (name) => set({ calendar: name, freeDay: name && freeDay });
  return (
    names.length > 0 &&
    html`
      <p>
        <select
          aria-label="Calendar"
          value=${calendar}
          onChange=${(event) => choose(event.target.value)}
        >
          <option value="">No calendar</option>
          ${names.map((name) => html`<option key=${name} value=${name}>Calendar ${name}</option>`)}
        </select>${" "}
        ${
          calendar &&
          html`
            <select
              aria-label="On a free day"
              value=${freeDay || "skip"}
              onChange=${(event) => set({ calendar, freeDay: event.target.value })}
            >
              ${Object.entries(FREE_DAYS).map(
                ([how, text]) => html`<option key=${how} value=${how}>${text}</option>`,
              )}
            </select>
          `
        }
      </p>
    `
  );
}
