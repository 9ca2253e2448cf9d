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
	requestType
	// access applies to clients. Requests that only the mesh makes have inMesh(RoleAdmin).
	access    accessRule
	admission admission
}

// requestType connects a kind to its Go type.
type requestType struct {
	zero   core.Request
	decide func(*core.Decision, core.Request) (core.Response, error)
}

// typeOf returns the requestType of a request with any response type.
func typeOf[R any](zero core.RequestFor[R]) requestType {
	decide := func(d *core.Decision, r core.Request) (core.Response, error) {
		response, err := r.(core.RequestFor[R]).Decide(d)
		if err != nil {
			return core.Response{}, err
		}
		return core.NewResponse(response), nil
	}
	return requestType{zero: zero, decide: decide}
}

// decide calls the Decide method of a request.
func decide(d *core.Decision, r core.Request) (core.Response, error) {
	// Authenticated, Unknown and the requests of tests have no kind, so they wrap their response themselves.
	if r, ok := r.(core.RequestFor[core.Response]); ok {
		return r.Decide(d)
	}
	k, ok := kindsByType[reflect.TypeOf(r)]
	if !ok {
		return core.Response{}, fmt.Errorf("%T is not a registered request type", r)
	}
	return k.decide(d, r)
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
	{1, "submit_run", typeOf(new(core.SubmitRun)), custom(submitRunAccess), newWork},
	{2, "submit_step", typeOf(new(calls.SubmitStep)), inMesh(core.RoleAdmin), ordinary},
	{3, "report_result", typeOf(new(executions.ReportResult)), inMesh(core.RoleAdmin), ordinary},
	{4, "cancel", typeOf(new(runs.Cancel)), inWorkspace(core.RoleSubmit), ordinary},
	{5, "cancel_handles", typeOf(new(runs.CancelHandles)), inMesh(core.RoleAdmin), ordinary},
	{6, "open_session", typeOf(new(sessions.OpenSession)), custom(openSessionAccess), ordinary},
	{7, "update_session", typeOf(new(sessions.UpdateSession)), inMesh(core.RoleAdmin), ordinary},
	{8, "lose_session", typeOf(new(sessions.LoseSession)), custom(loseSessionAccess), ordinary},
	{9, "create_workspace", typeOf(new(workspaces.CreateWorkspace)), custom(createWorkspaceAccess), ordinary},
	{10, "put_setting", typeOf(new(settings.PutSetting)), custom(putSettingAccess), ordinary},
	{11, "register_group", typeOf(new(calls.RegisterGroup)), inMesh(core.RoleAdmin), deferrable},
	{12, "add_dependency", typeOf(new(calls.AddDependency)), inMesh(core.RoleAdmin), deferrable},
	{13, "see_member", typeOf(new(membership.RecordMember)), inMesh(core.RoleAdmin), ordinary},
	{14, "rerun_step", typeOf(new(runs.RerunStep)), custom(rerunStepAccess), newWork},
	{15, "remove_member", typeOf(new(membership.RemoveMember)), inMesh(core.RoleAdmin), ordinary},
	{16, "update_workspace", typeOf(new(workspaces.UpdateWorkspace)), custom(updateWorkspaceAccess), ordinary},
	{17, "pause_workspace", typeOf(new(workspaces.PauseWorkspace)), inWorkspace(core.RoleOperate), ordinary},
	{18, "resume_workspace", typeOf(new(workspaces.ResumeWorkspace)), inWorkspace(core.RoleOperate), ordinary},
	{19, "archive_workspace", typeOf(new(workspaces.ArchiveWorkspace)), inWorkspace(core.RoleSubmit), ordinary},
	{20, "register_manifests", typeOf(new(deployments.RegisterManifests)), inWorkspace(core.RoleSubmit), ordinary},
	{21, "archive_module", typeOf(new(deployments.ArchiveModule)), inWorkspace(core.RoleSubmit), ordinary},
	{22, "submit_input", typeOf(new(calls.SubmitInput)), inMesh(core.RoleAdmin), ordinary},
	{23, "respond_input", typeOf(new(calls.RespondInput)), custom(respondInputAccess), ordinary},
	{24, "dismiss_input", typeOf(new(calls.DismissInput)), custom(dismissInputAccess), ordinary},
	{25, "suspend", typeOf(new(executions.Suspend)), inMesh(core.RoleAdmin), ordinary},
	{26, "pack_runs", typeOf(new(packs.PackRuns)), inMesh(core.RoleAdmin), ordinary},
	{27, "unpack_runs", typeOf(new(packs.UnpackRuns)), inMesh(core.RoleAdmin), ordinary},
	{28, "erase_leftovers", typeOf(new(packs.EraseLeftovers)), inMesh(core.RoleAdmin), ordinary},
	{29, "forget_runs", typeOf(new(packs.DeletePackedRuns)), inMesh(core.RoleAdmin), ordinary},
	{30, "merge_packs", typeOf(new(packs.MergePacks)), inMesh(core.RoleAdmin), ordinary},
	{31, "persist_asset", typeOf(new(assets.PersistAsset)), inMesh(core.RoleAdmin), ordinary},
	{32, "use_asset", typeOf(new(assets.UseAsset)), inMesh(core.RoleAdmin), ordinary},
	{33, "forget_assets", typeOf(new(assets.DeleteAssets)), inMesh(core.RoleAdmin), ordinary},
	{34, "raise_schema", typeOf(new(membership.RaiseSchema)), inMesh(core.RoleAdmin), ordinary},
	{35, "retire_member", typeOf(new(membership.RetireMember)), inMesh(core.RoleAdmin), ordinary},
	{36, "extend_lease", typeOf(new(sessions.ExtendLease)), inMesh(core.RoleAdmin), deferrable},
	{37, "end_lease", typeOf(new(sessions.EndLease)), inMesh(core.RoleAdmin), deferrable},
	{38, "note_contact", typeOf(new(sessions.RecordContact)), inMesh(core.RoleAdmin), ordinary},
	{39, "lose_node", typeOf(new(sessions.LoseNode)), inMesh(core.RoleOperate), ordinary},
	{40, "keep_member", typeOf(new(membership.KeepMember)), inMesh(core.RoleAdmin), ordinary},
	{41, "set_secret", typeOf(new(auth.SetSecret)), inWorkspace(core.RoleOperate), ordinary},
	{42, "delete_secret", typeOf(new(auth.DeleteSecret)), inWorkspace(core.RoleOperate), ordinary},
	{43, "create_token", typeOf(new(auth.CreateToken)), tokenAccess, ordinary},
	{44, "revoke_token", typeOf(new(auth.RevokeToken)), tokenAccess, ordinary},
	{45, "create_join_token", typeOf(new(auth.CreateJoinToken)), inMesh(core.RoleAdmin), ordinary},
	{46, "use_join_token", typeOf(new(auth.UseJoinToken)), inMesh(core.RoleAdmin), ordinary},
	{47, "put_alert", typeOf(new(alerts.PutAlert)), alertAccess, ordinary},
	{48, "delete_alert", typeOf(new(alerts.DeleteAlert)), alertAccess, ordinary},
	{49, "test_alert", typeOf(new(alerts.TestAlert)), alertAccess, ordinary},
	{50, "settle_notice", typeOf(new(alerts.SettleNotification)), inMesh(core.RoleAdmin), ordinary},
	{51, "look_for_alerts", typeOf(new(alerts.EvaluateAlerts)), inMesh(core.RoleAdmin), ordinary},
	{52, "put_schedule", typeOf(new(schedules.PutSchedule)), inWorkspace(core.RoleSubmit), ordinary},
	{53, "pause_schedule", typeOf(new(schedules.PauseSchedule)), inWorkspace(core.RoleSubmit), ordinary},
	{54, "delete_schedule", typeOf(new(schedules.DeleteSchedule)), inWorkspace(core.RoleSubmit), ordinary},
	{55, "run_schedule", typeOf(new(schedules.RunSchedule)), inWorkspace(core.RoleSubmit), newWork},
	{56, "add_issuer", typeOf(new(auth.AddIssuer)), inMesh(core.RoleAdmin), ordinary},
	{57, "remove_issuer", typeOf(new(auth.RemoveIssuer)), inMesh(core.RoleAdmin), ordinary},
	{58, "renew_issuer_keys", typeOf(new(auth.RenewIssuerKeys)), inMesh(core.RoleAdmin), ordinary},
	{59, "set_limit", typeOf(new(settings.SetLimit)), inWorkspace(core.RoleOperate), ordinary},
	{60, "deploy", typeOf(new(deployments.Deploy)), inWorkspace(core.RoleWorker), ordinary},
	{61, "remove_deployment", typeOf(new(deployments.RemoveDeployment)), inWorkspace(core.RoleWorker), ordinary},
	{62, "save_checkpoints", typeOf(new(calls.SaveCheckpoints)), inMesh(core.RoleAdmin), conditional},
	{63, "open_stream", typeOf(new(streams.OpenStream)), inMesh(core.RoleAdmin), ordinary},
	{64, "write_stream", typeOf(new(streams.WriteStream)), inMesh(core.RoleAdmin), ordinary},
	{65, "merge_chunks", typeOf(new(streams.MergeChunks)), inMesh(core.RoleAdmin), ordinary},
	{66, "label_run", typeOf(new(runs.LabelRun)), inMesh(core.RoleAdmin), ordinary},
	{67, "drain_node", typeOf(new(membership.DrainNode)), inMesh(core.RoleOperate), ordinary},
	{68, "pause_trigger", typeOf(new(triggers.PauseTrigger)), inWorkspace(core.RoleSubmit), ordinary},
	{69, "forget_trigger", typeOf(new(triggers.ResetTrigger)), inWorkspace(core.RoleSubmit), ordinary},
	{70, "note_trouble", typeOf(new(triggers.NotePollError)), inMesh(core.RoleAdmin), ordinary},
	{71, "note_found", typeOf(new(triggers.NoteFound)), inMesh(core.RoleAdmin), ordinary},
	{76, "set_calendar", typeOf(new(schedules.SetCalendar)), inMesh(core.RoleOperate), ordinary},
	{77, "delete_calendar", typeOf(new(schedules.DeleteCalendar)), inMesh(core.RoleOperate), ordinary},
	{80, "add_webhook", typeOf(new(triggers.AddWebhook)), inWorkspace(core.RoleOperate), ordinary},
	{81, "change_webhook", typeOf(new(triggers.ChangeWebhook)), inWorkspace(core.RoleOperate), ordinary},
	{82, "remove_webhook", typeOf(new(triggers.RemoveWebhook)), inWorkspace(core.RoleOperate), ordinary},
	{83, "call_webhook", typeOf(new(triggers.CallWebhook)), inMesh(core.RoleAdmin), newWork},
	{84, "note_refusal", typeOf(new(triggers.NoteRefusal)), inMesh(core.RoleAdmin), ordinary},
	{85, "keep_upload", typeOf(new(auth.KeepUpload)), inWorkspace(core.RoleDesk), ordinary},
	{86, "start_at_desk", typeOf(new(auth.StartAtDesk)), inWorkspace(core.RoleDesk), newWork},
	{87, "stop_at_desk", typeOf(new(auth.StopAtDesk)), custom(stopAtDeskAccess), ordinary},
	{88, "wish_mail", typeOf(new(auth.RequestMail)), custom(requestMailAccess), ordinary},
	{90, "repair_step", typeOf(new(repair.RepairStep)), custom(repairStepAccess), newWork},
	{92, "read_calls", typeOf(new(calls.ReadCalls)), inMesh(core.RoleAdmin), ordinary},
	{93, "forget_memory", typeOf(new(settings.ResetMemoryEstimate)), inWorkspace(core.RoleOperate), ordinary},
	{100, "read_variable", typeOf(new(variables.ReadVariable)), inMesh(core.RoleAdmin), ordinary},
	{101, "write_variable", typeOf(new(variables.WriteVariable)), inMesh(core.RoleAdmin), ordinary},
	{102, "set_variable", typeOf(new(variables.SetVariable)), inWorkspace(core.RoleOperate), ordinary},
	{103, "delete_variable", typeOf(new(variables.DeleteVariable)), inWorkspace(core.RoleOperate), ordinary},
	{110, "send_event", typeOf(new(calls.SendEvent)), inWorkspace(core.RoleSubmit), ordinary},
	{111, "emit_event", typeOf(new(calls.EmitEvent)), inMesh(core.RoleAdmin), ordinary},
	{112, "delete_event", typeOf(new(calls.DeleteEvent)), inWorkspace(core.RoleSubmit), ordinary},
	{113, "await_event", typeOf(new(calls.AwaitEvent)), inMesh(core.RoleAdmin), ordinary},
	{114, "call_event_webhook", typeOf(new(triggers.CallEventWebhook)), inMesh(core.RoleAdmin), ordinary},
	{115, "consume_event", typeOf(new(calls.ConsumeEvent)), inMesh(core.RoleAdmin), ordinary},
	{120, "open_connection", typeOf(new(connections.OpenConnection)), inWorkspace(core.RoleWorker), newWork},
	{121, "submit_calls", typeOf(new(connections.SubmitCalls)), inWorkspace(core.RoleWorker), conditional},
	{122, "cancel_calls", typeOf(new(connections.CancelCalls)), inWorkspace(core.RoleWorker), ordinary},
	{123, "close_connection", typeOf(new(connections.CloseConnection)), inWorkspace(core.RoleWorker), ordinary},
	{132, "move_run", typeOf(new(backlog.MoveRun)), custom(moveRunAccess), ordinary},
	{133, "keep_limits", typeOf(new(executions.KeepLimits)), inMesh(core.RoleAdmin), conditional},
	{134, "sync_cleanup", typeOf(new(executions.SyncCleanup)), inMesh(core.RoleAdmin), conditional},
	{135, "reject_cached", typeOf(new(calls.RejectCached)), inMesh(core.RoleAdmin), ordinary},
	{145, "delete_events", typeOf(new(calls.DeleteEvents)), inWorkspace(core.RoleSubmit), ordinary},
	{146, "evict_cached", typeOf(new(packs.EvictCached)), inMesh(core.RoleAdmin), ordinary},
	{147, "rewrite_pack", typeOf(new(packs.RewritePack)), inMesh(core.RoleAdmin), ordinary},
	{148, "release_uploads", typeOf(new(auth.ReleaseUploads)), inMesh(core.RoleAdmin), ordinary},
	{149, "start_run", typeOf(new(calls.StartRun)), inMesh(core.RoleAdmin), ordinary},
	{150, "change_env", typeOf(new(deployments.ChangeEnv)), inWorkspace(core.RoleWorker), ordinary},
	{151, "redefine_code", typeOf(new(deployments.RedefineCode)), inMesh(core.RoleAdmin), ordinary},
	{160, "claim_once", typeOf(new(once.ClaimOnce)), inMesh(core.RoleAdmin), ordinary},
	{161, "forget_once", typeOf(new(once.ForgetOnce)), inWorkspace(core.RoleOperate), ordinary},
	{162, "erase_once", typeOf(new(once.EraseOnce)), inMesh(core.RoleAdmin), ordinary},
	{163, "revoke_tasks", typeOf(new(celery.RevokeTasks)), inWorkspace(core.RoleSubmit), ordinary},
	{164, "sync_pool", typeOf(new(pools.SyncPool)), inWorkspace(core.RoleWorker), ordinary},
	{165, "enable_pool", typeOf(new(pools.EnablePool)), inWorkspace(core.RoleSubmit), ordinary},
	{166, "remove_pool", typeOf(new(pools.RemovePool)), inWorkspace(core.RoleWorker), ordinary},
	{167, "mute_alert", typeOf(new(alerts.MuteAlert)), alertAccess, ordinary},
	{168, "set_schedule", typeOf(new(schedules.SetSchedule)), inWorkspace(core.RoleSubmit), ordinary},
	{175, "forget_once_keys", typeOf(new(once.ForgetOnceKeys)), inWorkspace(core.RoleOperate), ordinary},
	{176, "undo_once", typeOf(new(once.UndoOnce)), inWorkspace(core.RoleOperate), ordinary},
	{177, "undo_once_in_task", typeOf(new(once.UndoOnceInTask)), inMesh(core.RoleAdmin), ordinary},
	{178, "record_once", typeOf(new(once.RecordOnce)), inWorkspace(core.RoleOperate), ordinary},
	{181, "forget_deleted_runs", typeOf(new(packs.ForgetDeletedRuns)), inMesh(core.RoleAdmin), ordinary},
	{182, "expire_unused", typeOf(new(packs.ExpireUnused)), inMesh(core.RoleAdmin), ordinary},
	{183, "move_queued_run", typeOf(new(backlog.MoveQueuedRun)), custom(moveQueuedRunAccess), ordinary},
	{190, "retry_run", typeOf(new(repair.RetryRun)), inWorkspace(core.RoleSubmit), newWork},
	{191, "dismiss_run", typeOf(new(repair.DismissRun)), inWorkspace(core.RoleSubmit), ordinary},
	{200, "release_once_keys", typeOf(new(once.ReleaseOnceKeys)), inWorkspace(core.RoleOperate), ordinary},
	{201, "hold_new_once_keys", typeOf(new(once.HoldNewOnceKeys)), inMesh(core.RoleOperate), ordinary},
	{205, "inspect_celery", typeOf(new(celery.Inspect)), inMesh(core.RoleAdmin), ordinary},
	{206, "purge_celery_queue", typeOf(new(celery.Purge)), inWorkspace(core.RoleSubmit), ordinary},
	{216, "submit_runs", typeOf(new(runs.SubmitRuns)), inMesh(core.RoleAdmin),
		newWork}, // clients are checked for each submit_run instead
	{217, "dismiss_outcome", typeOf(new(repair.DismissOutcome)), inWorkspace(core.RoleSubmit), ordinary},
	{218, "retry_now", typeOf(new(repair.RetryNow)), inWorkspace(core.RoleSubmit), ordinary},
	{219, "withdraw_code", typeOf(new(backlog.WithdrawCode)), inWorkspace(core.RoleWorker), ordinary},
	{230, "fail_deadlocked", typeOf(new(placement.FailDeadlocked)), inMesh(core.RoleAdmin), ordinary},
	{231, "adopt_periods", typeOf(new(periods.Adopt)), inWorkspace(core.RoleSubmit), ordinary},
	{232, "forget_periods", typeOf(new(periods.Forget)), inMesh(core.RoleAdmin), ordinary},
	{236, "read_time", typeOf(new(schedules.ReadTime)), inMesh(core.RoleAdmin), ordinary},
	{237, "dismiss_missing", typeOf(new(schedules.DismissMissing)), inWorkspace(core.RoleSubmit), ordinary},
	{239, "resolve_outcome", typeOf(new(repair.ResolveOutcome)), inWorkspace(core.RoleOperate), newWork},
	{241, "adopt_successes", typeOf(new(triggers.AdoptSuccesses)), inMesh(core.RoleAdmin), ordinary},
	{249, "record_inline", typeOf(new(calls.RecordInline)), inMesh(core.RoleAdmin), ordinary},
}

func (k requestKind) NewRequest() core.Request {
	return reflect.New(reflect.TypeOf(k.zero).Elem()).Interface()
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
