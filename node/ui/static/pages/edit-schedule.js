// The form that edits a schedule's timing.

import { errorMessage, get, postIdempotent } from "../api.js";
import { formatTiming, parseTiming } from "../cron.js";
import { useEdits } from "../edits.js";
import { useDeniedReason } from "../permissions.js";
import { html, useState } from "../view.js";
import { CalendarPicker } from "./calendars.js";
import { scheduleTopic } from "./schedule-parts.js";

const LABELS = {
  when: "the timing",
  timezone: "the time zone",
  calendar: "the calendar",
  freeDay: "the rule for non-working days",
};

/** @param {API["Schedule"]} s */
const fieldsOf = (s) => ({
  when: formatTiming(s),
  timezone: s.timezone,
  calendar: s.calendar ?? "",
  freeDay: s.freeDay ?? "",
});

/** @param {Props<{ schedule: API["Schedule"] }>} props */
export function EditSchedule({ workspace, name, schedule: s, done }) {
  const { values, isEdited, edit, save } = useEdits(fieldsOf(s), LABELS);
  const [outcome, setOutcome] = useState({ isSaved: false, problem: "" });
  const denied = useDeniedReason("submit");
  if (s.declared) {
    return html`
      <div>
        <h3>Edit</h3>
        <p class="muted">This schedule is declared in ${s.module}. Edit it there.</p>
      </div>
    `;
  }
  const needsZone = "cron" in parseTiming(values.when) || values.calendar !== "";
  const load = async () => fieldsOf((await get(scheduleTopic(workspace, name)))[name] ?? s);
  /** @param {Partial<typeof values>} fields */
  const write = async ({ when, timezone, ...calendarFields }) => {
    await postIdempotent("/api/update_schedule", {
      workspaceId: workspace,
      name,
      ...(when !== undefined && parseTiming(when)),
      ...(needsZone && { timezone }),
      ...calendarFields,
    });
    await done();
  };
  const onSubmit = async (event) => {
    event.preventDefault();
    try {
      setOutcome({ isSaved: !isEdited || (await save(load, write)), problem: "" });
    } catch (error) {
      setOutcome({ isSaved: false, problem: errorMessage(error) });
    }
  };
  const input = (field, label) => html`
    <input type="text" aria-label=${label} value=${values[field]} onInput=${(event) => edit({ [field]: event.target.value })} />
  `;
  return html`
    <div>
      <h3>Edit</h3>
      <form aria-label="Edit the schedule" onSubmit=${onSubmit}>
        <p>${input("when", "When")} ${needsZone && input("timezone", "Time zone")}</p>
        <${CalendarPicker} value=${values} onChange=${edit} />
        <p>
          <button disabled=${denied !== ""} title=${denied}>Save</button>${" "}
          <span role="status">${outcome.isSaved && !isEdited && "Saved."}</span>
        </p>
        <p class="problem" role="alert">${outcome.problem}</p>
      </form>
    </div>
  `;
}
