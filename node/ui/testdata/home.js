// What the home page reports, and its verdict.
import assert from "node:assert/strict";

const { assess, uncheckedParts, verdict } = await import("./home/assess.js");

const NOW = 1_800_000_000_000;
const MINUTE = 60_000;
const run = (runId, fields) => ({ runId, module: "shop", target: "sync", ...fields });
const check = (name, problem, subject) => ({
  checks: [{ name, findings: [{ problem, remedy: "fix it", subject }] }],
});
const schedule = (fields) => ({ schedules: { nightly: { past: [], timezone: "UTC", ...fields } } });
const queued = (minutes) => ({
  queued: [{ run: run("R1"), count: 3, since: NOW - minutes * MINUTE }],
});
const stuck = (workspace) =>
  check("runs", "R1 is stuck", { workspace, runId: "R1", reason: "no GPU" });
const trigger = (kind, reason) =>
  check("triggers", "any wording", { workspace: "prod", trigger: "t", kind, reason });
const noted = (name, subject) => ({
  checks: [{ name, findings: [], notes: [{ problem: "a note", remedy: "fix it", subject }] }],
});
const stalled = (workspace) =>
  noted("schedules", { workspace, schedule: "nightly", runId: "R1", reason: "has skipped 3 runs" });
const skipped = schedule({ past: [{ at: NOW, skipped: "the previous run had not finished" }] });
const quota = { workspace: "prod", quota: "states" };
const refused = { name: "paid", calledAt: null, refusedAt: NOW - MINUTE, refusal: "no body" };

/** Returns "LIST NAME VIEW: TEXT" for each item. */
const report = (docs) =>
  Object.entries(assess(docs, "prod", NOW)).flatMap(([list, items]) =>
    items.map(({ name, text, link }) => `${list} ${name} ${link.view ?? link.url}: ${text}`),
  );

for (const [docs, ...want] of [
  [{}],
  [{ health: stalled("prod"), ...skipped }, "late nightly run: Has skipped 3 runs"],
  [{ health: stalled("test") }, "advice Schedules run: a note"],
  [{ health: noted("disks") }, "advice Disks nodes: a note"],
  [{ health: noted("quotas", quota) }, "advice Quotas state: a note"],
  [{ health: check("quotas", "exhausted", quota) }, "health Quotas state: exhausted"],
  [{ health: noted("modules", { workspace: "prod" }) }, "advice Modules secrets: a note"],
  [{ health: noted("quorum") }],
  [
    { overview: { failing: [{ run: run("R1", { error: "OSError", call: "f(1)" }), count: 2 }] } },
    "failing sync failures: OSError in f(1)",
  ],
  [
    { overview: { failing: [{ run: run("R1", { status: "abandoned", schedule: "eu" }) }] } },
    "failing eu run: abandoned",
  ],
  [
    {
      overview: { failing: [{ run: run("R1", { schedule: "nightly" }) }] },
      ...schedule({ each: { failed: [1, 2], total: 9 } }),
    },
    "failing nightly schedules: 2 of 9 values failed",
  ],
  [
    { overview: { failing: [{ run: run("R1", { status: "cancelled" }) }] } },
    "failing sync run: Failed, and its retry was cancelled",
  ],
  [
    { health: check("drains", "paused", { workspace: "prod" }) },
    "health Maintenance schedules: paused",
  ],
  [{ overview: queued(9) }],
  [{ overview: queued(11) }, "late sync run: Has not started"],
  // A run that three sources report is listed once.
  [
    {
      overview: queued(11),
      health: stuck("prod"),
      ...schedule({ stranded: { runId: "R1", reason: "no node" } }),
    },
    "late sync run: no GPU",
  ],
  [{ health: stuck("test") }, "advice Runs run: R1 is stuck"],
  [
    { overview: { running: [{ run: run("R1"), medianMs: 2000 }, { run: run("R2") }] } },
    "late sync run: Has not finished, but usually takes 2.0 s",
  ],
  [{ health: trigger("failing", "refused") }, "failing t triggers: Refused"],
  [{ health: trigger("overdue", "no file") }, "late t triggers: Overdue: no file"],
  [{ health: trigger("waiting", "2 rows") }, "late t triggers: Waiting: 2 rows"],
  [{ health: check("nodes", "b is offline") }, "health Nodes nodes: b is offline"],
  [{ health: check("backups", "none") }, "advice Backups docs/operating#backup-and-restore: none"],
  [schedule({ paused: true, blocked: "no calendar" }), "paused nightly schedules: Paused"],
  [
    { triggers: { t: { paused: true, pausedBy: "ann" }, u: { paused: false } } },
    "paused t triggers: Paused by ann",
  ],
  [
    {
      ...schedule({ past: [{ at: NOW, skipped: "missed" }] }),
      overview: { caughtUp: ["nightly"] },
    },
  ],
  [schedule({ paused: true, reason: "bad code" }), "late nightly schedules: Paused: bad code"],
  [schedule({ blocked: "no calendar" }), "late nightly schedules: Cannot start: no calendar"],
  [schedule({ past: [{ at: NOW, skipped: "a free day" }] })],
  [schedule({ past: [{ skipped: "missed" }, { runId: "R1", skipped: null }] })],
  [{ webhooks: [refused] }, "advice paid webhooks: Refused a request: no body"],
  [
    { webhooks: [{ ...refused, rejectedAt: NOW - MINUTE, rejection: "not JSON" }] },
    "failing paid webhooks: Refused a request: not JSON",
  ],
  [
    {
      webhooks: [
        { ...refused, calledAt: NOW },
        { ...refused, pausedAt: NOW },
        { ...refused, refusedAt: 1 },
      ],
    },
    "paused paid webhooks: Paused",
  ],
  [{ alerts: [{ name: "ops", trouble: "404" }, { name: "ok" }] }, "failing ops alerts: 404"],
]) {
  assert.deepEqual(report(docs), want);
}
assert.match(report(schedule({ past: [{ at: NOW, skipped: "missed" }] }))[0], /^late .*was down$/);
assert.equal(assess({ health: stuck("test") }, "prod", NOW).advice[0].link.query.workspace, "test");
const overdue = { health: trigger("overdue", "no file"), triggers: { t: { expectedBy: NOW } } };
assert.equal(assess(overdue, "prod", NOW).late[0].since, NOW);
const deliveries = { failing: [{ run: run("R1"), count: 2, webhook: "paid" }] };
assert.equal(
  assess({ overview: deliveries }, "prod", NOW).failing[0].link.query.q,
  'failure:open workflow:shop/sync by:"webhook paid"',
);

assert.deepEqual(uncheckedParts({ overview: {}, health: check("nodes", "b is offline") }), []);
for (const docs of [
  { overview: { truncated: true } },
  { overview: { archiveError: "damaged file" } },
  { health: { checks: [{ status: "unknown" }] } },
  { health: { checks: [{ status: "ok", unreported: ["b"] }, { unreported: ["b"] }] } },
]) {
  assert.equal(uncheckedParts(docs).length, 1);
}

const summary = (docs, status = {}) =>
  Object.values(verdict(assess(docs, "prod", NOW), status)).join(": ");
assert.equal(summary({}), "good: Everything is running normally");
assert.equal(
  summary({ health: check("backups", "none") }),
  "good: Everything is running normally, 1 recommendation",
);
assert.equal(summary(schedule({ paused: true })), "good: No failures, 1 paused");
const unknown = (total, inFailedRuns) => ({ unknown: { total, inFailedRuns } });
assert.equal(summary({}, unknown(10_000, 0)), "bad: 10,000 unknown outcomes");
assert.equal(summary({}, { failedRuns: 1, ...unknown(1, 1) }), "bad: 1 failed run");
assert.equal(summary({}, { loading: true }), "muted: Checking…");
assert.equal(summary({}, { loading: true, unchecked: true }), "wait: Some checks could not be run");
assert.equal(summary({ overview: queued(11) }, { loading: true }), "wait: 1 late or stuck");
assert.equal(
  summary(
    { overview: { questions: [{ run: run("R1") }] }, health: check("nodes", "b is offline") },
    { omitted: { failing: 2, questions: 1200 } },
  ),
  "bad: 2 failing, 1,201 questions waiting, 1 health problem",
);
assert.match(
  report({ alerts: [{ name: "ops", mutedUntil: NOW + MINUTE }, { name: "loud" }] }).join(),
  /^muted ops alerts: Muted until [^,]+$/,
);
const unhandled = run("R1", { unhandledFailures: 2, unhandledError: "ValueError in send(1)" });
assert.deepEqual(report({ overview: { unhandled: [{ run: unhandled, count: 1 }] } }), [
  "unhandled sync run: 2 tasks failed: ValueError in send(1)",
]);
assert.equal(
  summary({ overview: { unhandled: [{ run: unhandled, count: 2 }] } }),
  "bad: 2 runs with failed tasks",
);
assert.equal(
  summary({ alerts: [{ name: "ops", mutedUntil: NOW + MINUTE }] }),
  "good: No failures, 1 alert muted",
);

// Jobs are listed by error, and open failures never have a good verdict.
const jobs = {
  overview: { failing: [{ run: run("R2", { error: "OSError" }), count: 450 }] },
  failures: {
    groupCount: 2,
    groups: ["OSError", "KeyError"].map((error) => ({ run: run("R1", { error }), count: 225 })),
  },
};
assert.deepEqual(report(jobs), [
  "failing sync failures: OSError",
  "failing sync failures: KeyError",
]);
assert.equal(summary(jobs, { failedRuns: 450 }), "bad: 2 failing (450 runs)");
assert.equal(summary({}, { failedRuns: 1 }), "bad: 1 failed run");
jobs.failures.groupCount++; // the list of errors is incomplete
assert.equal(assess(jobs, "prod", NOW).failing[0].note, "450 runs failed");

// Retries are never normal, and only those that keep failing are bad.
const retrying = (...flags) => ({
  failures: {
    groups: [],
    retrying: flags.map((keepsFailing) => ({
      target: "sync",
      count: 300,
      run: run("R1", { retry: { error: "KeyError" } }),
      retries: { keepsFailing },
    })),
  },
});
assert.deepEqual(report(retrying(true)), ["keepFailing sync failures: KeyError"]);
assert.equal(summary(retrying(false), { retryingRuns: 300 }), "retrying: 300 runs retrying");
assert.equal(summary(retrying(true, true), { retryingRuns: 300 }), "bad: 300 runs keep failing");
assert.equal(
  summary(retrying(true, false), { retryingRuns: 600 }),
  "bad: 300 runs keep failing, 300 runs retrying",
);
const rolledBack = (movable) => ({
  deployments: {
    shop: { versions: [{}], started: { versions: [5], movable, moving: 1, staying: [] } },
  },
});
assert.equal(summary(rolledBack(2)), "wait: 2 runs on rolled-back code");
assert.deepEqual(report(rolledBack(0)), []);
process.stdout.write("passed");
