// Changes when a schedule starts its workflow, or deletes it.

import { insist, sentence } from "../api.js";
import { later } from "../toasts.js";
import { useLack } from "../permissions.js";
import { duration } from "../format.js";
import { html, useState } from "../view.js";
import { CalendarChoice } from "./calendars.js";
import { timing } from "./new-schedule.js";

const SPANS = [
  ["d", 86_400_000],
  ["h", 3_600_000],
  ["m", 60_000],
];

/** A time in ms as timing reads it. */
export function spanText(ms) {
  const [unit, one] = SPANS.find(([, size]) => ms % size === 0) ?? [];
  return unit ? `${ms / one}${unit}` : duration(ms);
}

export function Change({ workspace, name, schedule: s, done }) {
  const [when, setWhen] = useState(s.cron ?? spanText(s.every ?? 0));
  const [zone, setZone] = useState(s.timezone);
  const [days, setDays] = useState({ calendar: s.calendar ?? "", freeDay: s.freeDay ?? "" });
  const [problem, setProblem] = useState("");
  const lack = useLack("submit");
  if (s.each) return null;
  if (s.declared) {
    return html`
      <div>
        <h3>Change</h3>
        <p class="quiet">This schedule is in the code of ${s.module}: change it there.</p>
      </div>
    `;
  }
  const given = timing(when);
  const zoned = given.cron !== undefined || days.calendar !== "";
  const save = () =>
    insist("/api/update_schedule", {
      workspaceId: workspace,
      name,
      ...given,
      ...days,
      ...(zoned && { timezone: zone }),
    }).then(
      () => {
        setProblem("");
        done();
      },
      (error) => setProblem(sentence(error)),
    );
  const remove = () =>
    later(`Deletes ${name}`, () =>
      insist("/api/delete_schedule", { workspaceId: workspace, name }),
    ).then(done);
  return html`
    <div>
      <h3>Change</h3>
      <p>
        <input
          type="text"
          aria-label="When"
          value=${when}
          onInput=${(event) => setWhen(event.target.value)}
        />${" "}
        ${
          zoned &&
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
      <${CalendarChoice} value=${days} set=${setDays} />
      <p>
        <button disabled=${lack !== ""} title=${lack} onClick=${save}>Save</button>${" "}
        <button disabled=${lack !== ""} title=${lack} onClick=${remove}>Delete</button>
      </p>
      <p class="problem" role="alert">${problem}</p>
    </div>
  `;
}
