// The form that edits a schedule's timing.

import { errorMessage, postIdempotent } from "../api.js";
import { duration } from "../format.js";
import { useDeniedReason } from "../permissions.js";
import { html, useState } from "../view.js";
import { CalendarPicker } from "./calendars.js";
import { parseTiming } from "./new-schedule.js";

/** @type {[string, number][]} */
const UNITS = [
  ["d", 86_400_000],
  ["h", 3_600_000],
  ["m", 60_000],
];

/** Formats an interval in ms in the syntax that parseTiming accepts. */
export function formatInterval(ms) {
  const [unit, unitMs] = UNITS.find(([, size]) => ms % size === 0) ?? [];
  return unit ? `${ms / unitMs}${unit}` : duration(ms);
}

/** @param {Props<{ schedule: API["Schedule"] }>} props */
export function EditSchedule({ workspace, name, schedule: s, done }) {
  const [when, setWhen] = useState(s.cron ?? formatInterval(s.every ?? 0));
  const [zone, setZone] = useState(s.timezone);
  const [calendarFields, setCalendarFields] = useState({
    calendar: s.calendar ?? "",
    freeDay: s.freeDay ?? "",
  });
  const [problem, setProblem] = useState("");
  const denied = useDeniedReason("submit");
  if (s.declared) {
    return html`
      <div>
        <h3>Edit</h3>
        <p class="muted">This schedule is declared in ${s.module}. Edit it there.</p>
      </div>
    `;
  }
  const timing = parseTiming(when);
  const needsZone = timing.cron !== undefined || calendarFields.calendar !== "";
  const save = () =>
    postIdempotent("/api/update_schedule", {
      workspaceId: workspace,
      name,
      ...timing,
      ...calendarFields,
      ...(needsZone && { timezone: zone }),
    }).then(
      () => {
        setProblem("");
        done();
      },
      (error) => setProblem(errorMessage(error)),
    );
  return html`
    <div>
      <h3>Edit</h3>
      <p>
        <input
          type="text"
          aria-label="When"
          value=${when}
          onInput=${(event) => setWhen(event.target.value)}
        />${" "}
        ${
          needsZone &&
          html`
            <input
              type="text"
              aria-label="Time zone"
              value=${zone}
              onInput=${(event) => setZone(event.target.value)}
            />
          `
        }
      </p>
      <${CalendarPicker} value=${calendarFields} onChange=${setCalendarFields} />
      <p>
        <button disabled=${denied !== ""} title=${denied} onClick=${save}>Save</button>
      </p>
      <p class="problem" role="alert">${problem}</p>
    </div>
  `;
}
