package scheduler

import (
	"fmt"
	"reflect"

	"github.com/coflux-mesh/coflux/scheduler/alerts"
	"github.com/coflux-mesh/coflux/scheduler/assets"
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/backlog"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/celery"
	"github.com/coflux-mesh/coflux/scheduler/connections"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/membership"
	"github.com/coflux-mesh/coflux/scheduler/once"
	"github.com/coflux-mesh/coflux/scheduler/packs"
	"github.com/coflux-mesh/coflux/scheduler/periods"
	"github.com/coflux-mesh/coflux/scheduler/placement"
	"github.com/coflux-mesh/coflux/scheduler/pools"
	"github.com/coflux-mesh/coflux/scheduler/repair"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/settings"
	"github.com/coflux-mesh/coflux/scheduler/streams"
	"github.com/coflux-mesh/coflux/scheduler/triggers"
	"github.com/coflux-mesh/coflux/scheduler/variables"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

// Kind identifies a request type between nodes of different versions. The numbers are permanent:
// new ones are appended, and none is reused.
type Kind uint8

// requestKind has the properties of a request type.
type requestKind struct {
	Kind Kind
	Name string
	zero core.Request
	// access applies to clients. Requests that only the mesh makes have inMesh(RoleAdmin).
	access    accessRule
	admission admission
}

// admission is how the leader queues a request.
type admission uint8

const (
	ordinary    admission = iota
	deferrable            // it waits for the next log entry instead of starting one
	newWork               // it is refused while the disks or the memory are full
	conditional           // admissionOf selects one of the others
)

// kinds lists all request types. Their numbers and names are released, and never change.
var kinds = []requestKind{
	{1, "submit_run", new(core.SubmitRun), custom(submitRunAccess), newWork},
	{2, "submit_step", new(calls.SubmitStep), inMesh(core.RoleAdmin), ordinary},
	{3, "report_result", new(executions.ReportResult), inMesh(core.RoleAdmin), ordinary},
	{4, "cancel", new(runs.Cancel), inWorkspace(core.RoleSubmit), ordinary},
	{5, "cancel_handles", new(runs.CancelHandles), inMesh(core.RoleAdmin), ordinary},
	{6, "open_session", new(sessions.OpenSession), custom(openSessionAccess), ordinary},
	{7, "update_session", new(sessions.UpdateSession), inMesh(core.RoleAdmin), ordinary},
	{8, "lose_session", new(sessions.LoseSession), custom(loseSessionAccess), ordinary},
	{9, "create_workspace", new(workspaces.CreateWorkspace), custom(createWorkspaceAccess), ordinary},
	{10, "put_setting", new(settings.PutSetting), custom(putSettingAccess), ordinary},
	{11, "register_group", new(calls.RegisterGroup), inMesh(core.RoleAdmin), deferrable},
	{12, "add_dependency", new(calls.AddDependency), inMesh(core.RoleAdmin), deferrable},
	{13, "see_member", new(membership.RecordMember), inMesh(core.RoleAdmin), ordinary},
	{14, "rerun_step", new(runs.RerunStep), custom(rerunStepAccess), newWork},
	{15, "remove_member", new(membership.RemoveMember), inMesh(core.RoleAdmin), ordinary},
	{16, "update_workspace", new(workspaces.UpdateWorkspace), custom(updateWorkspaceAccess), ordinary},
	{17, "pause_workspace", new(workspaces.PauseWorkspace), inWorkspace(core.RoleOperate), ordinary},
	{18, "resume_workspace", new(workspaces.ResumeWorkspace), inWorkspace(core.RoleOperate), ordinary},
	{19, "archive_workspace", new(workspaces.ArchiveWorkspace), inWorkspace(core.RoleSubmit), ordinary},
	{20, "register_manifests", new(deployments.RegisterManifests), inWorkspace(core.RoleSubmit), ordinary},
	{21, "archive_module", new(deployments.ArchiveModule), inWorkspace(core.RoleSubmit), ordinary},
	{22, "submit_input", new(calls.SubmitInput), inMesh(core.RoleAdmin), ordinary},
	{23, "respond_input", new(calls.RespondInput), custom(respondInputAccess), ordinary},
	{24, "dismiss_input", new(calls.DismissInput), custom(dismissInputAccess), ordinary},
	{25, "suspend", new(executions.Suspend), inMesh(core.RoleAdmin), ordinary},
	{26, "pack_runs", new(packs.PackRuns), inMesh(core.RoleAdmin), ordinary},
	{27, "unpack_runs", new(packs.UnpackRuns), inMesh(core.RoleAdmin), ordinary},
	{28, "erase_leftovers", new(packs.EraseLeftovers), inMesh(core.RoleAdmin), ordinary},
	{29, "forget_runs", new(packs.DeletePackedRuns), inMesh(core.RoleAdmin), ordinary},
	{30, "merge_packs", new(packs.MergePacks), inMesh(core.RoleAdmin), ordinary},
	{31, "persist_asset", new(assets.PersistAsset), inMesh(core.RoleAdmin), ordinary},
	{32, "use_asset", new(assets.UseAsset), inMesh(core.RoleAdmin), ordinary},
	{33, "forget_assets", new(assets.DeleteAssets), inMesh(core.RoleAdmin), ordinary},
	{34, "raise_schema", new(membership.RaiseSchema), inMesh(core.RoleAdmin), ordinary},
	{35, "retire_member", new(membership.RetireMember), inMesh(core.RoleAdmin), ordinary},
	{36, "extend_lease", new(sessions.ExtendLease), inMesh(core.RoleAdmin), deferrable},
	{37, "end_lease", new(sessions.EndLease), inMesh(core.RoleAdmin), deferrable},
	{38, "note_contact", new(sessions.RecordContact), inMesh(core.RoleAdmin), ordinary},
	{39, "lose_node", new(sessions.LoseNode), inMesh(core.RoleOperate), ordinary},
	{40, "keep_member", new(membership.KeepMember), inMesh(core.RoleAdmin), ordinary},
	{41, "set_secret", new(auth.SetSecret), inWorkspace(core.RoleOperate), ordinary},
	{42, "delete_secret", new(auth.DeleteSecret), inWorkspace(core.RoleOperate), ordinary},
	{43, "create_token", new(auth.CreateToken), tokenAccess, ordinary},
	{44, "revoke_token", new(auth.RevokeToken), tokenAccess, ordinary},
	{45, "create_join_token", new(auth.CreateJoinToken), inMesh(core.RoleAdmin), ordinary},
	{46, "use_join_token", new(auth.UseJoinToken), inMesh(core.RoleAdmin), ordinary},
	{47, "put_alert", new(alerts.PutAlert), alertAccess, ordinary},
	{48, "delete_alert", new(alerts.DeleteAlert), alertAccess, ordinary},
	{49, "test_alert", new(alerts.TestAlert), alertAccess, ordinary},
	{50, "settle_notice", new(alerts.SettleNotification), inMesh(core.RoleAdmin), ordinary},
	{51, "look_for_alerts", new(alerts.EvaluateAlerts), inMesh(core.RoleAdmin), ordinary},
	{52, "put_schedule", new(schedules.PutSchedule), inWorkspace(core.RoleSubmit), ordinary},
	{53, "pause_schedule", new(schedules.PauseSchedule), inWorkspace(core.RoleSubmit), ordinary},
	{54, "delete_schedule", new(schedules.DeleteSchedule), inWorkspace(core.RoleSubmit), ordinary},
	{55, "run_schedule", new(schedules.RunSchedule), inWorkspace(core.RoleSubmit), newWork},
	{56, "add_issuer", new(auth.AddIssuer), inMesh(core.RoleAdmin), ordinary},
	{57, "remove_issuer", new(auth.RemoveIssuer), inMesh(core.RoleAdmin), ordinary},
	{58, "renew_issuer_keys", new(auth.RenewIssuerKeys), inMesh(core.RoleAdmin), ordinary},
	{59, "set_limit", new(settings.SetLimit), inWorkspace(core.RoleOperate), ordinary},
	{60, "deploy", new(deployments.Deploy), inWorkspace(core.RoleWorker), ordinary},
	{61, "remove_deployment", new(deployments.RemoveDeployment), inWorkspace(core.RoleWorker), ordinary},
	{62, "save_checkpoints", new(calls.SaveCheckpoints), inMesh(core.RoleAdmin), conditional},
	{63, "open_stream", new(streams.OpenStream), inMesh(core.RoleAdmin), ordinary},
	{64, "write_stream", new(streams.WriteStream), inMesh(core.RoleAdmin), ordinary},
	{65, "merge_chunks", new(streams.MergeChunks), inMesh(core.RoleAdmin), ordinary},
	{66, "label_run", new(runs.LabelRun), inMesh(core.RoleAdmin), ordinary},
	{67, "drain_node", new(membership.DrainNode), inMesh(core.RoleOperate), ordinary},
	{68, "pause_trigger", new(triggers.PauseTrigger), inWorkspace(core.RoleSubmit), ordinary},
	{69, "forget_trigger", new(triggers.ResetTrigger), inWorkspace(core.RoleSubmit), ordinary},
	{70, "note_trouble", new(triggers.NotePollError), inMesh(core.RoleAdmin), ordinary},
	{71, "note_found", new(triggers.NoteFound), inMesh(core.RoleAdmin), ordinary},
	{76, "set_calendar", new(schedules.SetCalendar), inMesh(core.RoleOperate), ordinary},
	{77, "delete_calendar", new(schedules.DeleteCalendar), inMesh(core.RoleOperate), ordinary},
	{80, "add_webhook", new(triggers.AddWebhook), inWorkspace(core.RoleOperate), ordinary},
	{81, "change_webhook", new(triggers.ChangeWebhook), inWorkspace(core.RoleOperate), ordinary},
	{82, "remove_webhook", new(triggers.RemoveWebhook), inWorkspace(core.RoleOperate), ordinary},
	{83, "call_webhook", new(triggers.CallWebhook), inMesh(core.RoleAdmin), newWork},
	{84, "note_refusal", new(triggers.NoteRefusal), inMesh(core.RoleAdmin), ordinary},
	{85, "keep_upload", new(auth.KeepUpload), inWorkspace(core.RoleDesk), ordinary},
	{86, "start_at_desk", new(auth.StartAtDesk), inWorkspace(core.RoleDesk), newWork},
	{87, "stop_at_desk", new(auth.StopAtDesk), custom(stopAtDeskAccess), ordinary},
	{88, "wish_mail", new(auth.RequestMail), custom(requestMailAccess), ordinary},
	{90, "repair_step", new(repair.RepairStep), custom(repairStepAccess), newWork},
	{92, "read_calls", new(calls.ReadCalls), inMesh(core.RoleAdmin), ordinary},
	{93, "forget_memory", new(settings.ResetMemoryEstimate), inWorkspace(core.RoleOperate), ordinary},
	{100, "read_variable", new(variables.ReadVariable), inMesh(core.RoleAdmin), ordinary},
	{101, "write_variable", new(variables.WriteVariable), inMesh(core.RoleAdmin), ordinary},
	{102, "set_variable", new(variables.SetVariable), inWorkspace(core.RoleOperate), ordinary},
	{103, "delete_variable", new(variables.DeleteVariable), inWorkspace(core.RoleOperate), ordinary},
	{110, "send_event", new(calls.SendEvent), inWorkspace(core.RoleSubmit), ordinary},
	{111, "emit_event", new(calls.EmitEvent), inMesh(core.RoleAdmin), ordinary},
	{112, "delete_event", new(calls.DeleteEvent), inWorkspace(core.RoleSubmit), ordinary},
	{113, "await_event", new(calls.AwaitEvent), inMesh(core.RoleAdmin), ordinary},
	{114, "call_event_webhook", new(triggers.CallEventWebhook), inMesh(core.RoleAdmin), ordinary},
	{115, "consume_event", new(calls.ConsumeEvent), inMesh(core.RoleAdmin), ordinary},
	{120, "open_connection", new(connections.OpenConnection), inWorkspace(core.RoleWorker), newWork},
	{121, "submit_calls", new(connections.SubmitCalls), inWorkspace(core.RoleWorker), conditional},
	{122, "cancel_calls", new(connections.CancelCalls), inWorkspace(core.RoleWorker), ordinary},
	{123, "close_connection", new(connections.CloseConnection), inWorkspace(core.RoleWorker), ordinary},
	{132, "move_run", new(backlog.MoveRun), custom(moveRunAccess), ordinary},
	{133, "keep_limits", new(executions.KeepLimits), inMesh(core.RoleAdmin), conditional},
	{134, "sync_cleanup", new(executions.SyncCleanup), inMesh(core.RoleAdmin), conditional},
	{135, "reject_cached", new(calls.RejectCached), inMesh(core.RoleAdmin), ordinary},
	{145, "delete_events", new(calls.DeleteEvents), inWorkspace(core.RoleSubmit), ordinary},
	{146, "evict_cached", new(packs.EvictCached), inMesh(core.RoleAdmin), ordinary},
	{147, "rewrite_pack", new(packs.RewritePack), inMesh(core.RoleAdmin), ordinary},
	{148, "release_uploads", new(auth.ReleaseUploads), inMesh(core.RoleAdmin), ordinary},
	{149, "start_run", new(calls.StartRun), inMesh(core.RoleAdmin), ordinary},
	{150, "change_env", new(deployments.ChangeEnv), inWorkspace(core.RoleWorker), ordinary},
	{151, "redefine_code", new(deployments.RedefineCode), inMesh(core.RoleAdmin), ordinary},
	{160, "claim_once", new(once.ClaimOnce), inMesh(core.RoleAdmin), ordinary},
	{161, "forget_once", new(once.ForgetOnce), inWorkspace(core.RoleOperate), ordinary},
	{162, "erase_once", new(once.EraseOnce), inMesh(core.RoleAdmin), ordinary},
	{163, "revoke_tasks", new(celery.RevokeTasks), inWorkspace(core.RoleSubmit), ordinary},
	{164, "sync_pool", new(pools.SyncPool), inWorkspace(core.RoleWorker), ordinary},
	{165, "enable_pool", new(pools.EnablePool), inWorkspace(core.RoleSubmit), ordinary},
	{166, "remove_pool", new(pools.RemovePool), inWorkspace(core.RoleWorker), ordinary},
	{167, "mute_alert", new(alerts.MuteAlert), alertAccess, ordinary},
	{168, "set_schedule", new(schedules.SetSchedule), inWorkspace(core.RoleSubmit), ordinary},
	{175, "forget_once_keys", new(once.ForgetOnceKeys), inWorkspace(core.RoleOperate), ordinary},
	{176, "undo_once", new(once.UndoOnce), inWorkspace(core.RoleOperate), ordinary},
	{177, "undo_once_in_task", new(once.UndoOnceInTask), inMesh(core.RoleAdmin), ordinary},
	{178, "record_once", new(once.RecordOnce), inWorkspace(core.RoleOperate), ordinary},
	{181, "forget_deleted_runs", new(packs.ForgetDeletedRuns), inMesh(core.RoleAdmin), ordinary},
	{182, "expire_unused", new(packs.ExpireUnused), inMesh(core.RoleAdmin), ordinary},
	{183, "move_queued_run", new(backlog.MoveQueuedRun), custom(moveQueuedRunAccess), ordinary},
	{190, "retry_run", new(repair.RetryRun), inWorkspace(core.RoleSubmit), newWork},
	{191, "dismiss_run", new(repair.DismissRun), inWorkspace(core.RoleSubmit), ordinary},
	{200, "release_once_keys", new(once.ReleaseOnceKeys), inWorkspace(core.RoleOperate), ordinary},
	{201, "hold_new_once_keys", new(once.HoldNewOnceKeys), inMesh(core.RoleOperate), ordinary},
	{205, "inspect_celery", new(celery.Inspect), inMesh(core.RoleAdmin), ordinary},
	{206, "purge_celery_queue", new(celery.Purge), inWorkspace(core.RoleSubmit), ordinary},
	{216, "submit_runs", new(runs.SubmitRuns), inMesh(core.RoleAdmin), newWork}, // clients are checked for each submit_run instead
	{217, "dismiss_outcome", new(repair.DismissOutcome), inWorkspace(core.RoleSubmit), ordinary},
	{218, "retry_now", new(repair.RetryNow), inWorkspace(core.RoleSubmit), ordinary},
	{219, "withdraw_code", new(backlog.WithdrawCode), inWorkspace(core.RoleWorker), ordinary},
	{230, "fail_deadlocked", new(placement.FailDeadlocked), inMesh(core.RoleAdmin), ordinary},
	{231, "adopt_periods", new(periods.Adopt), inWorkspace(core.RoleSubmit), ordinary},
	{232, "forget_periods", new(periods.Forget), inMesh(core.RoleAdmin), ordinary},
	{236, "read_time", new(schedules.ReadTime), inMesh(core.RoleAdmin), ordinary},
	{237, "dismiss_missing", new(schedules.DismissMissing), inWorkspace(core.RoleSubmit), ordinary},
	{239, "resolve_outcome", new(repair.ResolveOutcome), inWorkspace(core.RoleOperate), newWork},
	{241, "adopt_successes", new(triggers.AdoptSuccesses), inMesh(core.RoleAdmin), ordinary},
	{249, "record_inline", new(calls.RecordInline), inMesh(core.RoleAdmin), ordinary},
}

func (k requestKind) NewRequest() core.Request {
	return reflect.New(reflect.TypeOf(k.zero).Elem()).Interface().(core.Request)
}

// kindsByType indexes kinds.
var kindsByType = func() map[reflect.Type]requestKind {
	byType := map[reflect.Type]requestKind{}
	for _, k := range kinds {
		byType[reflect.TypeOf(k.zero)] = k
	}
	return byType
}()

// Name returns the name of a request, for logs.
func Name(r core.Request) string {
	r = unwrapRequest(r)
	if k, ok := kindsByType[reflect.TypeOf(r)]; ok {
		return k.Name
	}
	return fmt.Sprintf("%T", r)
}

// IsDeferrable reports whether a request can wait for the next log entry instead of starting one.
func IsDeferrable(r core.Request) bool { return admissionOf(r) == deferrable }

// StartsNewWork reports whether a client's request starts new work.
func StartsNewWork(r core.Request) bool { return admissionOf(unwrapRequest(r)) == newWork }

func admissionOf(r core.Request) admission {
	switch r := r.(type) {
	case *executions.KeepLimits:
		if r.Keep {
			return ordinary // the function waits for the reply
		}
		return deferrable
	case *calls.SaveCheckpoints:
		if len(r.Writes) == 0 && r.Observed == nil {
			return ordinary // it checks whether earlier ones are stored
		}
		return deferrable
	case *executions.SyncCleanup:
		if r.Default && !r.Raised {
			return deferrable // the function has not waited for the reply
		}
		return ordinary
	case *connections.SubmitCalls:
		if len(r.Calls) == 0 {
			return ordinary // it only keeps the connection open
		}
		return newWork
	}
	return kindsByType[reflect.TypeOf(r)].admission
}
