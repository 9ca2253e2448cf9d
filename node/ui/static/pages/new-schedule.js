// Creates a schedule for a workflow, with the arguments from the start form.

import { errorMessage, get, postIdempotent, topic } from "../api.js";
import { Copyable } from "../copy.js";
import { describeTiming, parseTiming } from "../cron.js";
import { confirmAction } from "../dialog.js";
import { count } from "../format.js";
import { useDeniedReason } from "../permissions.js";
import { href } from "../router.js";
import { html, useState } from "../view.js";
import { CalendarPicker } from "./calendars.js";
import { duplicateQuestion } from "./duplicate-schedules.js";

const LOCAL_ZONE = Intl.DateTimeFormat().resolvedOptions().timeZone;

/**
 * Converts JSON values by name to the arguments of a request.
 * @param {Record<string, string>} values
 */
export const toNamedArguments = (values) =>
  Object.fromEntries(Object.entries(values).map(([name, json]) => [name, ["json", json]]));

/**
 * form is the start form. If isPrimary is set, this is its only action, and is not collapsed.
 * @param {Props<{ form: ReturnType<typeof import("../form/fields.js").useForm> }>} props
 */
export function NewSchedule({
  workspace,
  module,
  target,
  parameters,
  scheduleCount,
  isPrimary,
  form,
}) {
  const [name, setName] = useState(target);
  const [problem, setProblem] = useState("");
  const [when, setWhen] = useState("0 2 * * *");
  const [zone, setZone] = useState(LOCAL_ZONE);
  const [calendarFields, setCalendarFields] = useState({ calendar: "", freeDay: "" });
  const denied = useDeniedReason("submit");
  const timing = parseTiming(when);
  // The zone determines when days start.
  const needsZone = timing.cron !== undefined || calendarFields.calendar !== "";
  const create = form.submitWith(async (named) => {
    setProblem("");
    try {
      const schedules = await get(topic("workspaces", workspace, "schedules"));
      const question = duplicateQuestion(schedules, { module, target, parameters, named });
      // The node rejects a name that is in use, so there is nothing to confirm then.
      const isNew = !Object.hasOwn(schedules, name.trim());
      if (
        isNew &&
        question &&
        !(await confirmAction("Create the schedule", "Duplicate schedule", question))
      ) {
        return;
      }
      await postIdempotent("/api/create_schedule", {
        workspaceId: workspace,
        name: name.trim(),
        module,
        target,
        arguments: [],
        namedArguments: toNamedArguments(named),
        ...timing,
        ...calendarFields,
        ...(needsZone && { timezone: zone }),
      });
      location.hash = href("schedules");
    } catch (error) {
      setProblem(errorMessage(error));
    }
  });
  // Otherwise Enter would submit the enclosing form and start the workflow.
  const onKeyDown = (event) => {
    if (event.key !== "Enter" || !event.target.matches("input")) return;
    event.preventDefault();
    if (!denied) create(event);
  };
  // A new decorator would replace the schedules that the workflow declares.
  const asEntry = scheduleCount > 0;
  const options = {
    every: timing.every !== undefined && when.replace(/\s/g, ""),
    schedule: timing.cron,
    name: asEntry && name.trim(),
    timezone: needsZone && zone,
    calendar: calendarFields.calendar,
    free_day: calendarFields.freeDay,
  };
  const keywords = Object.entries(options)
    .filter(([, text]) => text)
    .map(([option, text]) => `${option}=${JSON.stringify(text)}`)
    .join(", ");
  const code = asEntry
    ? `Schedule(${keywords.replace(/^schedule=/, "")})`
    : `@workflow(${keywords})`;
  const onToggle = ({ target: details }) =>
    details.open && details.scrollIntoView({ block: "nearest" });
  const description = timing.cron && describeTiming(timing);
  return html`
    <${isPrimary ? "div" : "details"} class="commands" onKeyDown=${onKeyDown} onToggle=${onToggle}>
      ${!isPrimary && html`<summary>${scheduleCount > 0 ? "Add another schedule" : "Run it on a schedule"}</summary>`}
      ${
        scheduleCount > 0 &&
        html`<p class="wait">This workflow already has ${count(scheduleCount, "schedule")}. A new one starts additional runs.</p>`
      }
      <div class="field">
        <label for="schedule-name">Schedule name</label>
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
          <span class="muted">
            a cron expression, an interval such as 15m, 6h or 1d, or a phrase such as "last working
            day at 18:00"
          </span>
        </label>
        <input
          id="schedule-when"
          type="text"
          value=${when}
          onInput=${(event) => setWhen(event.target.value)}
        />
        ${description !== timing.cron && html`<small class="muted">${description}</small>`}
      </div>
      ${
        needsZone &&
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
      <${CalendarPicker} value=${calendarFields} onChange=${setCalendarFields} />
      <p class="problem" role="alert">${problem}</p>
      <p>
        <button
          type=${isPrimary ? "submit" : "button"}
          class=${isPrimary ? "primary" : ""}
          disabled=${form.busy || denied !== ""}
          title=${denied}
          onClick=${create}
        >
          Create the schedule
        </button>
      </p>
      <p class="muted">
        To declare the same schedule in code, with the default arguments
        ${asEntry && html`, add this entry to <a class="inline" href="docs/schedules#multiple-schedules-with-arguments">the workflow's <code>schedule=[…]</code> list</a>`}:
      </p>
      <${Copyable} text=${code} />
    <//>
  `;
}
