package state

import "fmt"

// Baseline is the schema number of every format not listed in Introduced, that is, those supported
// by commit 4ed3e10.
const Baseline = 1

// Released is the highest schema number that a commit in .ci/baseline supports. A node that reports
// this number understands exactly the formats of that commit, so a new format needs a higher
// number.
const Released = 7

// Introduced lists the schema number that introduced each format. It is the only table of formats
// that older versions of the program do not support. The leader writes such a format only if the
// committed schema number allows it, and raises that number once every node supports it
// (scheduler/core/schema.go). Rows are permanent.
var Introduced = Formats{
	// A table: {Schema: 8, Release: "0.7.0", Feature: "alerts", Table: TableAlerts},
	// A request: {Schema: 8, Release: "0.7.0", Feature: "muting a workflow's alerts", Request: "mute_alerts"},
	// A field of a row, which has Table, or of a request: {Schema: 8, Release: "0.7.0", Feature: "the priority of a run", Request: "submit_run", Field: "Priority"},
	{Schema: 2, Release: "0.1.0", Feature: "same_node=True", Request: "submit_step", Field: "SameNode"},
	{Schema: 2, Release: "0.1.0", Feature: "a label", Request: "submit_run", Field: "Labels"},
	{Schema: 2, Release: "0.1.0", Feature: "a label", Request: "put_schedule", Field: "Plan.Labels"},
	{Schema: 2, Release: "0.1.0", Feature: "a label", Request: "label_run"},
	{Schema: 2, Release: "0.1.0", Feature: "draining a node", Request: "drain_node"},
	{Schema: 2, Release: "0.1.0", Feature: "draining a node", Table: TableDrains},
	{Schema: 2, Release: "0.1.0", Feature: "draining a node", Table: TableSessions, Field: "Drained"},
	{Schema: 2, Release: "0.1.0", Feature: "a webhook", Table: TableWebhooks},
	{Schema: 2, Release: "0.1.0", Feature: "a webhook", Request: "add_webhook"},
	{Schema: 2, Release: "0.1.0", Feature: "a webhook", Request: "change_webhook"},
	{Schema: 2, Release: "0.1.0", Feature: "a webhook", Request: "remove_webhook"},
	{Schema: 2, Release: "0.1.0", Feature: "a webhook", Request: "call_webhook"},
	{Schema: 2, Release: "0.1.0", Feature: "a webhook", Request: "note_refusal"},
	{Schema: 2, Release: "0.1.0", Feature: "a file as an argument", Request: "keep_upload"},
	{Schema: 2, Release: "0.1.0", Feature: "a trigger", Table: TableTriggers},
	{Schema: 2, Release: "0.1.0", Feature: "a trigger", Table: TableTriggerEvents},
	{Schema: 2, Release: "0.1.0", Feature: "a trigger", Request: "pause_trigger"},
	{Schema: 2, Release: "0.1.0", Feature: "a trigger", Request: "forget_trigger"},
	{Schema: 2, Release: "0.1.0", Feature: "a trigger", Request: "note_trouble"},
	{Schema: 2, Release: "0.1.0", Feature: "a trigger", Request: "note_found"},
	{Schema: 2, Release: "0.1.0", Feature: "a trigger", Request: "register_manifests", Field: "Modules.Workflows.Trigger"},
	{Schema: 2, Release: "0.1.0", Feature: "a trigger", Request: "deploy", Field: "Modules.Workflows.Trigger"},
	{Schema: 2, Release: "0.1.0", Feature: "a calendar", Table: TableCalendars},
	{Schema: 2, Release: "0.1.0", Feature: "a calendar", Table: TableSchedules, Field: "Plan.Calendar"},
	{Schema: 2, Release: "0.1.0", Feature: "a calendar", Request: "set_calendar"},
	{Schema: 2, Release: "0.1.0", Feature: "a calendar", Request: "delete_calendar"},
	{Schema: 2, Release: "0.1.0", Feature: "a calendar", Request: "put_schedule", Field: "Plan.Calendar"},
	{Schema: 2, Release: "0.1.0", Feature: "a calendar", Request: "put_schedule", Field: "Plan.FreeDay"},
	{Schema: 2, Release: "0.1.0", Feature: "a calendar", Request: "register_manifests", Field: "Modules.Workflows.Schedule.Calendar"},
	{Schema: 2, Release: "0.1.0", Feature: "a calendar", Request: "deploy", Field: "Modules.Workflows.Schedule.Calendar"},
	{Schema: 2, Release: "0.1.0", Feature: "the desk", Request: "start_at_desk"},
	{Schema: 2, Release: "0.1.0", Feature: "the desk", Request: "stop_at_desk"},
	{Schema: 2, Release: "0.1.0", Feature: "the desk", Request: "wish_mail"},
	{Schema: 2, Release: "0.1.0", Feature: "the desk", Table: TableDeskRuns},
	{Schema: 2, Release: "0.1.0", Feature: "repairing a step", Request: "repair_step"},
	{Schema: 2, Release: "0.1.0", Feature: "repairing a step", Table: TableSteps, Field: "Edited"},
	{Schema: 2, Release: "0.1.0", Feature: "repairing a step", Table: TableExecutions, Field: "Repair"},
	{Schema: 3, Release: "0.2.0", Feature: "exclude=", Request: "register_manifests", Field: "Modules.Workflows.Trigger.Exclude"},
	{Schema: 3, Release: "0.2.0", Feature: "exclude=", Request: "deploy", Field: "Modules.Workflows.Trigger.Exclude"},
	{Schema: 3, Release: "0.2.0", Feature: `identity="content"`, Request: "register_manifests", Field: "Modules.Workflows.Trigger.ByContent"},
	{Schema: 3, Release: "0.2.0", Feature: `identity="content"`, Request: "deploy", Field: "Modules.Workflows.Trigger.ByContent"},
	{Schema: 3, Release: "0.2.0", Feature: "a trigger's name= option", Request: "register_manifests", Field: "Modules.Workflows.Trigger.Name"},
	{Schema: 3, Release: "0.2.0", Feature: "a trigger's name= option", Request: "deploy", Field: "Modules.Workflows.Trigger.Name"},
	{Schema: 3, Release: "0.2.0", Feature: "expect=", Request: "register_manifests", Field: "Modules.Workflows.Trigger.Expect"},
	{Schema: 3, Release: "0.2.0", Feature: "expect=", Request: "deploy", Field: "Modules.Workflows.Trigger.Expect"},
	{Schema: 3, Release: "0.2.0", Feature: "carrying over the state of a trigger", Request: "deploy", Field: "CarryOver"},
	{Schema: 3, Release: "0.2.0", Feature: "deploying schedules through a node with --pause-schedules", Request: "deploy", Field: "PauseSchedules"},
	{Schema: 3, Release: "0.2.0", Feature: "reuse_answer=False", Request: "submit_input", Field: "Ordinal"},
	{Schema: 3, Release: "0.2.0", Feature: "recording what a durable run observes", Table: TableHistory},
	{Schema: 3, Release: "0.2.0", Feature: "recording what a durable run observes", Request: "save_checkpoints", Field: "Observed"},
	{Schema: 3, Release: "0.2.0", Feature: "recording what a durable run observes", Request: "read_calls"},
	{Schema: 3, Release: "0.2.0", Feature: "a webhook with --sender", Table: TableWebhooks, Field: "Terms.Sender"},
	{Schema: 3, Release: "0.2.0", Feature: "a webhook with --sender", Request: "add_webhook", Field: "Terms.Sender"},
	{Schema: 3, Release: "0.2.0", Feature: "a webhook with --sender", Request: "change_webhook", Field: "Terms.Sender"},
	{Schema: 3, Release: "0.2.0", Feature: "a webhook with --signature", Table: TableWebhooks, Field: "Terms.Signature"},
	{Schema: 3, Release: "0.2.0", Feature: "a webhook with --signature", Request: "add_webhook", Field: "Terms.Signature"},
	{Schema: 3, Release: "0.2.0", Feature: "a webhook with --signature", Request: "change_webhook", Field: "Terms.Signature"},
	{Schema: 3, Release: "0.2.0", Feature: "a webhook with --id", Table: TableWebhooks, Field: "Terms.DeliveryID"},
	{Schema: 3, Release: "0.2.0", Feature: "a webhook with --id", Request: "add_webhook", Field: "Terms.DeliveryID"},
	{Schema: 3, Release: "0.2.0", Feature: "a webhook with --id", Request: "change_webhook", Field: "Terms.DeliveryID"},
	{Schema: 3, Release: "0.2.0", Feature: "an event", Table: TableEvents},
	{Schema: 3, Release: "0.2.0", Feature: "an event", Table: TableEventCounters},
	{Schema: 3, Release: "0.2.0", Feature: "an event", Table: TableEventWaiters},
	{Schema: 3, Release: "0.2.0", Feature: "an event", Table: TableSentEvents},
	{Schema: 3, Release: "0.2.0", Feature: "an event", Table: TableInputs, Field: "Event"},
	{Schema: 3, Release: "0.2.0", Feature: "an event", Request: "send_event"},
	{Schema: 3, Release: "0.2.0", Feature: "an event", Request: "emit_event"},
	{Schema: 3, Release: "0.2.0", Feature: "an event", Request: "await_event"},
	{Schema: 3, Release: "0.2.0", Feature: "an event", Request: "delete_event"},
	{Schema: 3, Release: "0.2.0", Feature: "an event", Request: "consume_event"},
	{Schema: 3, Release: "0.2.0", Feature: "a webhook with --event", Table: TableWebhooks, Field: "Terms.Event"},
	{Schema: 3, Release: "0.2.0", Feature: "a webhook with --event", Request: "add_webhook", Field: "Terms.Event"},
	{Schema: 3, Release: "0.2.0", Feature: "a webhook with --event", Request: "change_webhook", Field: "Terms.Event"},
	{Schema: 3, Release: "0.2.0", Feature: "a webhook with --event", Request: "call_event_webhook"},
	{Schema: 3, Release: "0.2.0", Feature: "strict=True", Table: TableRuns, Field: "Strict"},
	{Schema: 3, Release: "0.2.0", Feature: "--keep-failures", Request: "rerun_step", Field: "KeepFailures"},
	{Schema: 3, Release: "0.2.0", Feature: "--keep-failures", Table: TableExecutions, Field: "KeepFailures"},
	{Schema: 3, Release: "0.2.0", Feature: "--keep-failures", Table: TableExecutions, Field: "ForgetFailures"},
	{Schema: 3, Release: "0.2.0", Feature: "resetting a memory estimate", Request: "forget_memory"},
	{Schema: 3, Release: "0.2.0", Feature: "state between runs", Table: TableVariables},
	{Schema: 3, Release: "0.2.0", Feature: "state between runs", Table: TableVariableLocks},
	{Schema: 3, Release: "0.2.0", Feature: "state between runs", Table: TableVariableReads},
	{Schema: 3, Release: "0.2.0", Feature: "state between runs", Table: TableVariableCounts},
	{Schema: 3, Release: "0.2.0", Feature: "state between runs", Request: "read_variable"},
	{Schema: 3, Release: "0.2.0", Feature: "state between runs", Request: "write_variable"},
	{Schema: 3, Release: "0.2.0", Feature: "state between runs", Request: "set_variable"},
	{Schema: 3, Release: "0.2.0", Feature: "state between runs", Request: "delete_variable"},
	{Schema: 3, Release: "0.2.0", Feature: "sending code from a notebook or script", Table: TableConnections},
	{Schema: 3, Release: "0.2.0", Feature: "sending code from a notebook or script", Table: TableSteps, Field: "Sent"},
	{Schema: 3, Release: "0.2.0", Feature: "sending code from a notebook or script", Request: "submit_run", Field: "Sent"},
	{Schema: 3, Release: "0.2.0", Feature: "sending code from a notebook or script", Request: "submit_step", Field: "Sent"},
	{Schema: 3, Release: "0.2.0", Feature: "sending code from a notebook or script", Request: "open_connection"},
	{Schema: 3, Release: "0.2.0", Feature: "sending code from a notebook or script", Request: "submit_calls"},
	{Schema: 3, Release: "0.2.0", Feature: "sending code from a notebook or script", Request: "cancel_calls"},
	{Schema: 3, Release: "0.2.0", Feature: "sending code from a notebook or script", Request: "close_connection"},
	{Schema: 4, Release: "0.3.0", Feature: "--accept-changes", Request: "rerun_step", Field: "AcceptChanges"},
	{Schema: 4, Release: "0.3.0", Feature: "--accept-changes", Table: TableExecutions, Field: "AcceptChanges"},
	{Schema: 4, Release: "0.3.0", Feature: "continue_as_new()", Request: "report_result", Field: "Continue"},
	{Schema: 4, Release: "0.3.0", Feature: "continue_as_new()", Table: TableRuns, Field: "Continuation"},
	{Schema: 4, Release: "0.3.0", Feature: "--refresh", Request: "submit_run", Field: "Refresh"},
	{Schema: 4, Release: "0.3.0", Feature: "--refresh", Request: "put_schedule", Field: "Plan.Refresh"},
	{Schema: 4, Release: "0.3.0", Feature: "--refresh", Table: TableRuns, Field: "Refresh"},
	{Schema: 4, Release: "0.3.0", Feature: "--refresh", Table: TableSchedules, Field: "Plan.Refresh"},
	{Schema: 4, Release: "0.3.0", Feature: "--reuse", Request: "rerun_step", Field: "Reuse"},
	{Schema: 4, Release: "0.3.0", Feature: "--reuse", Table: TableExecutions, Field: "Reuse"},
	{Schema: 4, Release: "0.3.0", Feature: "--reuse", Table: TableSteps, Field: "Reuses"},
	{Schema: 4, Release: "0.3.0", Feature: "moving a run to the current code", Request: "move_run"},
	{Schema: 4, Release: "0.3.0", Feature: "keep_limits=", Request: "keep_limits"},
	{Schema: 4, Release: "0.3.0", Feature: "keep_limits=", Table: TableExecutions, Field: "KeepLimits"},
	{Schema: 4, Release: "0.3.0", Feature: "keeping a limit between attempts", Table: TableExecutions, Field: "KeptLimits"},
	{Schema: 4, Release: "0.3.0", Feature: "keeping a limit between attempts", Table: TableKeptLimits},
	{Schema: 4, Release: "0.3.0", Feature: "exponential backoff", Request: "submit_run", Field: "Retries.Exponential"},
	{Schema: 4, Release: "0.3.0", Feature: "exponential backoff", Request: "submit_step", Field: "Retries.Exponential"},
	{Schema: 4, Release: "0.3.0", Feature: "exponential backoff", Request: "submit_calls", Field: "Calls.Retries.Exponential"},
	{Schema: 4, Release: "0.3.0", Feature: "exponential backoff", Request: "register_manifests", Field: "Modules.Workflows.Options.Retries.Exponential"},
	{Schema: 4, Release: "0.3.0", Feature: "exponential backoff", Request: "deploy", Field: "Modules.Workflows.Options.Retries.Exponential"},
	{Schema: 4, Release: "0.3.0", Feature: "exponential backoff", Table: TableSteps, Field: "Retries.Exponential"},
	{Schema: 4, Release: "0.3.0", Feature: "exponential backoff", Table: TableWorkflows, Field: "Options.Retries.Exponential"},
	{Schema: 4, Release: "0.3.0", Feature: "cleanup=", Request: "sync_cleanup"},
	{Schema: 4, Release: "0.3.0", Feature: "cleanup=", Request: "submit_step", Field: "Cleanup"},
	{Schema: 4, Release: "0.3.0", Feature: "cleanup=", Request: "emit_event", Field: "Cleanup"},
	{Schema: 4, Release: "0.3.0", Feature: "cleanup=", Table: TableExecutions, Field: "CleanupTimeout"},
	{Schema: 4, Release: "0.3.0", Feature: "cleanup=", Table: TableExecutions, Field: "Interruption"},
	{Schema: 4, Release: "0.3.0", Feature: "cleanup=", Table: TableSteps, Field: "Cleanup"},
	{Schema: 4, Release: "0.3.0", Feature: "cleanup=", Table: TableSweeps, Field: "SparesCleanup"},
	{Schema: 4, Release: "0.3.0", Feature: "cleanup=", Table: TableSweeps, Field: "Force"},
	{Schema: 4, Release: "0.3.0", Feature: "backfilling a schedule", Request: "put_schedule", Field: "Plan.Each.Schedule"},
	{Schema: 4, Release: "0.3.0", Feature: "backfilling a schedule", Table: TableSchedules, Field: "Plan.Each.Schedule"},
	{Schema: 4, Release: "0.3.0", Feature: "deleting events by key", Request: "delete_events"},
	{Schema: 4, Release: "0.3.0", Feature: "replacing a cached value whose class has changed", Request: "reject_cached"},
	{Schema: 4, Release: "0.3.0", Feature: "enqueueing a job from a run", Request: "start_run"},
	{Schema: 4, Release: "0.3.0", Feature: "deleting runs and values", Request: "evict_cached"},
	{Schema: 4, Release: "0.3.0", Feature: "deleting runs and values", Request: "rewrite_pack"},
	{Schema: 4, Release: "0.3.0", Feature: "releasing uploads", Request: "release_uploads"},
	{Schema: 4, Release: "0.3.0", Feature: "deleting runs and values", Table: TableRuns, Field: "ValuesExpiredAt"},
	{Schema: 4, Release: "0.3.0", Feature: "an environment variable", Table: TableEnvVersions},
	{Schema: 4, Release: "0.3.0", Feature: "an environment variable", Table: TableExecutions, Field: "EnvRevision"},
	{Schema: 4, Release: "0.3.0", Feature: "an environment variable", Table: TableDeployments, Field: "EnvRevision"},
	{Schema: 4, Release: "0.3.0", Feature: "an environment variable", Request: "change_env"},
	{Schema: 4, Release: "0.3.0", Feature: "a project with setup or secrets", Request: "deploy", Field: "HasSetup"},
	{Schema: 4, Release: "0.3.0", Feature: "a project with setup or secrets", Request: "redefine_code"},
	{Schema: 4, Release: "0.3.0", Feature: "a deployment with only packages", Request: "deploy", Field: "PackagesOnly"},
	{Schema: 5, Release: "0.4.0", Feature: "a report of what a value holds", Table: TableSteps, Field: "Arguments.Holds"}, // Tx.Put omits it until then, in every table
	{Schema: 5, Release: "0.4.0", Feature: "--accept", Request: "rerun_step", Field: "Accept"},
	{Schema: 5, Release: "0.4.0", Feature: "--accept", Table: TableRuns, Field: "Accepted"},
	{Schema: 5, Release: "0.4.0", Feature: "once=", Table: TableOnceKeys},
	{Schema: 5, Release: "0.4.0", Feature: "once=", Request: "claim_once"},
	{Schema: 5, Release: "0.4.0", Feature: "once=", Request: "forget_once"},
	{Schema: 5, Release: "0.4.0", Feature: "once=", Request: "erase_once"},
	{Schema: 5, Release: "0.4.0", Feature: "coflux.RetryAfter", Request: "report_result", Field: "RetryAfter"},
	{Schema: 5, Release: "0.4.0", Feature: "coflux.RetryAfter", Table: TableRecentStarts, Field: "PausedUntil"},
	{Schema: 5, Release: "0.4.0", Feature: "revoking a Celery task", Request: "revoke_tasks"},
	{Schema: 5, Release: "0.4.0", Feature: "--time-limit", Request: "update_session", Field: "TimeLeft"},
	{Schema: 5, Release: "0.4.0", Feature: "--time-limit", Table: TableSessions, Field: "Deadline"},
	{Schema: 5, Release: "0.4.0", Feature: "a pool", Table: TablePools},
	{Schema: 5, Release: "0.4.0", Feature: "a pool", Table: TableLaunches},
	{Schema: 5, Release: "0.4.0", Feature: "a pool", Table: TablePoolUsage},
	{Schema: 5, Release: "0.4.0", Feature: "a pool", Request: "sync_pool"},
	{Schema: 5, Release: "0.4.0", Feature: "a pool", Request: "enable_pool"},
	{Schema: 5, Release: "0.4.0", Feature: "a pool", Request: "remove_pool"},
	{Schema: 5, Release: "0.4.0", Feature: "a list of schedules", Request: "register_manifests", Field: "Modules.Workflows.Schedules"},
	{Schema: 5, Release: "0.4.0", Feature: "a list of schedules", Request: "deploy", Field: "Modules.Workflows.Schedules"},
	{Schema: 5, Release: "0.4.0", Feature: "a list of schedules", Request: "redefine_code", Field: "Modules.Workflows.Schedules"},
	{Schema: 5, Release: "0.4.0", Feature: "a list of schedules", Table: TableSchedules, Field: "FormerNames"},
	{Schema: 5, Release: "0.4.0", Feature: "setting a schedule", Request: "set_schedule"},
	{Schema: 5, Release: "0.4.0", Feature: "--remind", Request: "put_alert", Field: "Remind"},
	{Schema: 5, Release: "0.4.0", Feature: "--remind", Table: TableAlerts, Field: "Remind"},
	{Schema: 5, Release: "0.4.0", Feature: "--remind", Table: TableAlerts, Field: "Repeats"},
	{Schema: 5, Release: "0.4.0", Feature: "muting an alert", Request: "mute_alert"},
	{Schema: 5, Release: "0.4.0", Feature: "muting an alert", Table: TableAlerts, Field: "MutedUntil"},
	{Schema: 6, Release: "0.5.0", Feature: "forgetting several once= keys", Request: "forget_once_keys"},
	{Schema: 6, Release: "0.5.0", Feature: "a new generation of a once= key", Request: "undo_once"},
	{Schema: 6, Release: "0.5.0", Feature: "a new generation of a once= key", Request: "undo_once_in_task"},
	{Schema: 6, Release: "0.5.0", Feature: "a new generation of a once= key", Table: TableOnceKeys, Field: "EndedGenerations"},
	{Schema: 6, Release: "0.5.0", Feature: "a new generation of a once= key", Table: TableOnceKeys, Field: "LastUndone"},
	{Schema: 6, Release: "0.5.0", Feature: "a new generation of a once= key", Table: TableOnceKeys, Field: "UndoneBy"},
	{Schema: 6, Release: "0.5.0", Feature: "a new generation of a once= key", Table: TableExecutions, Field: "Facts.Once"},
	{Schema: 6, Release: "0.5.0", Feature: "recording once= keys", Request: "record_once"},
	{Schema: 6, Release: "0.5.0", Feature: "forgetting deleted runs", Request: "forget_deleted_runs"},
	{Schema: 6, Release: "0.5.0", Feature: "forgetting deleted runs", Table: TableWorkspaces, Field: "ForgottenRuns"},
	{Schema: 6, Release: "0.5.0", Feature: "forgetting deleted runs", Table: TableWorkspaces, Field: "ForgottenUntil"},
	{Schema: 6, Release: "0.5.0", Feature: "deleting unused tokens and workspaces", Request: "expire_unused"},
	{Schema: 6, Release: "0.5.0", Feature: "deleting unused tokens and workspaces", Table: TableTokens, Field: "UnusedSince"},
	{Schema: 6, Release: "0.5.0", Feature: "deleting unused tokens and workspaces", Table: TableWorkspaces, Field: "UnusedSince"},
	{Schema: 6, Release: "0.5.0", Feature: "moving queued runs", Request: "move_queued_run"},
	{Schema: 6, Release: "0.5.0", Feature: "moving queued runs", Table: TableSweeps, Field: "Move"},
	{Schema: 6, Release: "0.5.0", Feature: `queued-runs = "latest"`, Request: "deploy", Field: "QueuedLatest"},
	{Schema: 6, Release: "0.5.0", Feature: "this project's layout or working-directory", Request: "deploy", Field: "HasLayout"},
	{Schema: 6, Release: "0.5.0", Feature: "release-waiting", Request: "suspend", Field: "Release"},
	{Schema: 6, Release: "0.5.0", Feature: "release-waiting", Table: TableExecutions, Field: "Resumption"},
	{Schema: 6, Release: "0.5.0", Feature: "retrying all runs that match a filter", Request: "retry_run"},
	{Schema: 6, Release: "0.5.0", Feature: "--moved", Request: "rerun_step", Field: "Moved"},
	{Schema: 6, Release: "0.5.0", Feature: "--moved", Request: "submit_step", Field: "FormerModule"},
	{Schema: 6, Release: "0.5.0", Feature: "--moved", Table: TableRuns, Field: "Moved"},
	{Schema: 6, Release: "0.5.0", Feature: "dismissing failures", Request: "dismiss_run"},
	{Schema: 6, Release: "0.5.0", Feature: "dismissing failures", Table: TableRuns, Field: "DismissedAttempt"},
	{Schema: 6, Release: "0.5.0", Feature: "a key that ends with its caller", Table: TableRequests, Field: "Caller"},
	{Schema: 6, Release: "0.5.0", Feature: "keeping this many versions of a deployment", Table: TableOldVersions},
	{Schema: 6, Release: "0.5.0", Feature: "inspecting Celery from a task", Request: "inspect_celery"},
	{Schema: 6, Release: "0.5.0", Feature: "purging a Celery queue", Request: "purge_celery_queue"},
	{Schema: 6, Release: "0.5.0", Feature: "submitting several runs at once", Request: "submit_runs"},
	{Schema: 6, Release: "0.5.0", Feature: "holding calls with once=", Table: TableOnceReleases},
	{Schema: 6, Release: "0.5.0", Feature: "holding calls with once=", Request: "release_once_keys"},
	{Schema: 6, Release: "0.5.0", Feature: "holding calls with once=", Request: "hold_new_once_keys"},
	{Schema: 6, Release: "0.5.0", Feature: "queue_concurrency", Table: TableWorkflows, Field: "QueueLimits"},
	{Schema: 6, Release: "0.5.0", Feature: "queue_concurrency", Request: "register_manifests", Field: "Modules.Workflows.QueueLimits"},
	{Schema: 6, Release: "0.5.0", Feature: "queue_concurrency", Request: "deploy", Field: "Modules.Workflows.QueueLimits"},
	{Schema: 6, Release: "0.5.0", Feature: "queue_concurrency", Request: "redefine_code", Field: "Modules.Workflows.QueueLimits"},
	{Schema: 7, Release: "0.6.0", Feature: "once_window=", Request: "claim_once", Field: "Window"},
	{Schema: 7, Release: "0.6.0", Feature: "once_window=", Table: TableOnceKeys, Field: "Window"},
	{Schema: 7, Release: "0.6.0", Feature: "dismissing an unknown outcome", Request: "dismiss_outcome"},
	{Schema: 7, Release: "0.6.0", Feature: "dismissing an unknown outcome", Table: TableExecutions, Field: "Facts.Dismissed"},
	{Schema: 7, Release: "0.6.0", Feature: `on_unknown="stop"`, Request: "claim_once", Field: "StopsCallers"},
	{Schema: 7, Release: "0.6.0", Feature: `on_unknown="stop"`, Table: TableExecutions, Field: "Facts.StopsCallers"},
	{Schema: 7, Release: "0.6.0", Feature: "the edition's strict runs", Request: "save_checkpoints", Field: "Observed.NoExemption"},
	{Schema: 7, Release: "0.6.0", Feature: "the edition's strict runs", Table: TableRuns, Field: "NoExemption"},
	{Schema: 7, Release: "0.6.0", Feature: "the edition's RetryAfter", Request: "report_result", Field: "RetryAfter.Free"},
	{Schema: 7, Release: "0.6.0", Feature: "the edition's RetryAfter", Table: TableExecutions, Field: "Facts.FreeRetries"},
	{Schema: 7, Release: "0.6.0", Feature: "the edition's clean-up", Request: "sync_cleanup", Field: "Default"},
	{Schema: 7, Release: "0.6.0", Feature: "the edition's clean-up", Table: TableExecutions, Field: "Interruption.Default"},
	{Schema: 7, Release: "0.6.0", Feature: "expires=", Request: "submit_run", Field: "Expires"},
	{Schema: 7, Release: "0.6.0", Feature: "expires=", Request: "submit_runs", Field: "Runs.Expires"},
	{Schema: 7, Release: "0.6.0", Feature: "expires=", Request: "submit_step", Field: "Expires"},
	{Schema: 7, Release: "0.6.0", Feature: "expires=", Request: "submit_calls", Field: "Calls.Expires"},
	{Schema: 7, Release: "0.6.0", Feature: "expires=", Request: "register_manifests", Field: "Modules.Workflows.Options.Expires"},
	{Schema: 7, Release: "0.6.0", Feature: "expires=", Request: "deploy", Field: "Modules.Workflows.Options.Expires"},
	{Schema: 7, Release: "0.6.0", Feature: "expires=", Request: "redefine_code", Field: "Modules.Workflows.Options.Expires"},
	{Schema: 7, Release: "0.6.0", Feature: "expires=", Table: TableSteps, Field: "Expires"},
	{Schema: 7, Release: "0.6.0", Feature: "expires=", Table: TableWorkflows, Field: "Options.Expires"},
	{Schema: 7, Release: "0.6.0", Feature: "a tenant", Request: "submit_run", Field: "Tenant"},
	{Schema: 7, Release: "0.6.0", Feature: "a tenant", Request: "submit_runs", Field: "Runs.Tenant"},
	{Schema: 7, Release: "0.6.0", Feature: "a tenant", Request: "start_run", Field: "Tenant"},
	{Schema: 7, Release: "0.6.0", Feature: "a tenant", Table: TableRuns, Field: "Tenant"},
	{Schema: 7, Release: "0.6.0", Feature: "starting a retry early", Request: "retry_now"},
	{Schema: 7, Release: "0.6.0", Feature: "finished(all=True)", Request: "deploy", Field: "Modules.Workflows.Trigger.All"},
	{Schema: 7, Release: "0.6.0", Feature: "finished(all=True)", Request: "register_manifests", Field: "Modules.Workflows.Trigger.All"},
	{Schema: 7, Release: "0.6.0", Feature: "finished(all=True)", Request: "redefine_code", Field: "Modules.Workflows.Trigger.All"},
	{Schema: 7, Release: "0.6.0", Feature: "finished(all=True)", Table: TableTriggers, Field: "Source.All"},
	{Schema: 7, Release: "0.6.0", Feature: "finished(all=True)", Table: TableTriggers, Field: "Succeeded"},
	{Schema: 7, Release: "0.6.0", Feature: "moving the steps of started runs", Table: TableCodeMoves},
	{Schema: 7, Release: "0.6.0", Feature: "moving the steps of started runs", Request: "withdraw_code"},
	{Schema: 7, Release: "0.6.0", Feature: "moving the steps of started runs", Request: "move_run", Field: "Comparisons"},
	{Schema: 7, Release: "0.6.0", Feature: `edition = "2027"`, Request: "deploy", Field: "Edition"},
	{Schema: 7, Release: "0.6.0", Feature: `edition = "2027"`, Request: "deploy", Field: "Modules.Workflows.Edition"},
	{Schema: 7, Release: "0.6.0", Feature: `edition = "2027"`, Request: "register_manifests", Field: "Modules.Workflows.Edition"},
	{Schema: 7, Release: "0.6.0", Feature: `edition = "2027"`, Request: "redefine_code", Field: "Modules.Workflows.Edition"},
}

// Format is something that nodes write to the log or send to each other, and that older versions do
// not support.
type Format struct {
	// Schema is the number that allows the format, and Release the first released version that
	// supports it.
	Schema  int
	Release string
	// Feature describes the format's purpose, as the subject of a user-facing sentence.
	Feature string
	// Table or Request (by its name in the scheduler's table) identifies the new format. If Field
	// names a field of its Go type, or a nested field (Plan.Labels, also through slices), only rows
	// and requests that set the field need the schema number.
	Table   Table
	Request string
	Field   string
}

// Formats is a table like Introduced. Tests build others to simulate future versions.
type Formats []Format

// MaxSchema returns the highest schema number that a program with these formats supports.
func (f Formats) MaxSchema() int { return f.Latest().Schema }

// Latest returns a format with the highest schema number.
func (f Formats) Latest() Format {
	latest := Format{Schema: Baseline}
	for _, format := range f {
		if format.Schema > latest.Schema {
			latest = format
		}
	}
	return latest
}

// Release returns the first released version that supports a schema number, or "" for the baseline.
func (f Formats) Release(schema int) string {
	for _, format := range f {
		if format.Schema == schema {
			return format.Release
		}
	}
	return ""
}

// SchemaNotCommittedError is the error that rolls back a decision that would write a format before
// the committed schema number allows it.
type SchemaNotCommittedError struct{ Format }

func (e *SchemaNotCommittedError) Error() string {
	return fmt.Sprintf("%s needs schema %d", e.Feature, e.Schema)
}

// Schema returns the committed schema number. Newer formats may not be written yet.
func (v *View) Schema() int { return int(v.Setting(SettingSchema, Baseline)) }

// SchemaRelease returns the first released version that supports the committed schema number, or ""
// for the baseline.
func (v *View) SchemaRelease() string {
	if s := getRow[*Setting](v, TableSettings, "id", SettingSchema); s != nil {
		return s.Release
	}
	return ""
}

// TooOldError is the error that stops a node whose version cannot read what its mesh writes.
// Nothing was changed: once upgraded, the node resumes where it stopped.
type TooOldError struct {
	// Reason describes what this version cannot read. Release is the version that can, or "" if
	// unknown.
	Reason, Release string
}

func (t *TooOldError) Error() string {
	version := "the version that the other nodes run"
	if t.Release != "" {
		version = "version " + t.Release + " or newer"
	}
	return fmt.Sprintf("this program is too old for its mesh: %s. The node stopped without changing anything: install %s and restart it", t.Reason, version)
}

// checkSchema returns a TooOldError if row sets the mesh's schema number higher than these formats
// support.
func (f Formats) checkSchema(row Row) error {
	s, ok := row.(*Setting)
	if !ok || s.Name != SettingSchema || int(s.Value) <= f.MaxSchema() {
		return nil
	}
	return &TooOldError{Reason: fmt.Sprintf("the mesh uses schema %d, but this version supports schema %d", s.Value, f.MaxSchema()), Release: s.Release}
}
