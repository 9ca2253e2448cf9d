package scheduler

import (
	"fmt"
	"reflect"
)

// Kind identifies a request type between nodes of different versions. The numbers are permanent:
// new ones are appended, and none is reused.
type Kind uint8

// requestKind has the properties of a request type.
type requestKind struct {
	kind Kind
	name string
	zero Request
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
	{1, "submit_run", new(SubmitRun), custom(submitRunAccess), newWork},
	{2, "submit_step", new(SubmitStep), inMesh(RoleAdmin), ordinary},
	{3, "report_result", new(ReportResult), inMesh(RoleAdmin), ordinary},
	{4, "cancel", new(Cancel), inWorkspace(RoleSubmit), ordinary},
	{5, "cancel_handles", new(CancelHandles), inMesh(RoleAdmin), ordinary},
	{6, "open_session", new(OpenSession), custom(openSessionAccess), ordinary},
	{7, "update_session", new(UpdateSession), inMesh(RoleAdmin), ordinary},
	{8, "lose_session", new(LoseSession), custom(loseSessionAccess), ordinary},
	{9, "create_workspace", new(CreateWorkspace), custom(createWorkspaceAccess), ordinary},
	{10, "put_setting", new(PutSetting), custom(putSettingAccess), ordinary},
	{11, "register_group", new(RegisterGroup), inMesh(RoleAdmin), deferrable},
	{12, "add_dependency", new(AddDependency), inMesh(RoleAdmin), deferrable},
	{13, "see_member", new(RecordMember), inMesh(RoleAdmin), ordinary},
	{14, "rerun_step", new(RerunStep), custom(rerunStepAccess), newWork},
	{15, "remove_member", new(RemoveMember), inMesh(RoleAdmin), ordinary},
	{16, "update_workspace", new(UpdateWorkspace), custom(updateWorkspaceAccess), ordinary},
	{17, "pause_workspace", new(PauseWorkspace), inWorkspace(RoleOperate), ordinary},
	{18, "resume_workspace", new(ResumeWorkspace), inWorkspace(RoleOperate), ordinary},
	{19, "archive_workspace", new(ArchiveWorkspace), inWorkspace(RoleOperate), ordinary},
	{20, "register_manifests", new(RegisterManifests), inWorkspace(RoleSubmit), ordinary},
	{21, "archive_module", new(ArchiveModule), inWorkspace(RoleSubmit), ordinary},
	{22, "submit_input", new(SubmitInput), inMesh(RoleAdmin), ordinary},
	{23, "respond_input", new(RespondInput), custom(respondInputAccess), ordinary},
	{24, "dismiss_input", new(DismissInput), custom(dismissInputAccess), ordinary},
	{25, "suspend", new(Suspend), inMesh(RoleAdmin), ordinary},
	{26, "pack_runs", new(PackRuns), inMesh(RoleAdmin), ordinary},
	{27, "unpack_runs", new(UnpackRuns), inMesh(RoleAdmin), ordinary},
	{28, "erase_leftovers", new(EraseLeftovers), inMesh(RoleAdmin), ordinary},
	{29, "forget_runs", new(DeletePackedRuns), inMesh(RoleAdmin), ordinary},
	{30, "merge_packs", new(MergePacks), inMesh(RoleAdmin), ordinary},
	{31, "persist_asset", new(PersistAsset), inMesh(RoleAdmin), ordinary},
	{32, "use_asset", new(UseAsset), inMesh(RoleAdmin), ordinary},
	{33, "forget_assets", new(DeleteAssets), inMesh(RoleAdmin), ordinary},
	{34, "raise_schema", new(RaiseSchema), inMesh(RoleAdmin), ordinary},
	{35, "retire_member", new(RetireMember), inMesh(RoleAdmin), ordinary},
	{36, "extend_lease", new(ExtendLease), inMesh(RoleAdmin), deferrable},
	{37, "end_lease", new(EndLease), inMesh(RoleAdmin), deferrable},
	{38, "note_contact", new(RecordContact), inMesh(RoleAdmin), ordinary},
	{39, "lose_node", new(LoseNode), inMesh(RoleOperate), ordinary},
	{40, "keep_member", new(KeepMember), inMesh(RoleAdmin), ordinary},
	{41, "set_secret", new(SetSecret), inWorkspace(RoleOperate), ordinary},
	{42, "delete_secret", new(DeleteSecret), inWorkspace(RoleOperate), ordinary},
	{43, "create_token", new(CreateToken), tokenAccess, ordinary},
	{44, "revoke_token", new(RevokeToken), tokenAccess, ordinary},
	{45, "create_join_token", new(CreateJoinToken), inMesh(RoleAdmin), ordinary},
	{46, "use_join_token", new(UseJoinToken), inMesh(RoleAdmin), ordinary},
	{47, "put_alert", new(PutAlert), alertAccess, ordinary},
	{48, "delete_alert", new(DeleteAlert), alertAccess, ordinary},
	{49, "test_alert", new(TestAlert), alertAccess, ordinary},
	{50, "settle_notice", new(SettleNotification), inMesh(RoleAdmin), ordinary},
	{51, "look_for_alerts", new(EvaluateAlerts), inMesh(RoleAdmin), ordinary},
	{52, "put_schedule", new(PutSchedule), inWorkspace(RoleSubmit), ordinary},
	{53, "pause_schedule", new(PauseSchedule), inWorkspace(RoleSubmit), ordinary},
	{54, "delete_schedule", new(DeleteSchedule), inWorkspace(RoleSubmit), ordinary},
	{55, "run_schedule", new(RunSchedule), inWorkspace(RoleSubmit), newWork},
	{56, "add_issuer", new(AddIssuer), inMesh(RoleAdmin), ordinary},
	{57, "remove_issuer", new(RemoveIssuer), inMesh(RoleAdmin), ordinary},
	{58, "renew_issuer_keys", new(RenewIssuerKeys), inMesh(RoleAdmin), ordinary},
	{59, "set_limit", new(SetLimit), inWorkspace(RoleOperate), ordinary},
	{60, "deploy", new(Deploy), inWorkspace(RoleWorker), ordinary},
	{61, "remove_deployment", new(RemoveDeployment), inWorkspace(RoleWorker), ordinary},
	{62, "save_checkpoints", new(SaveCheckpoints), inMesh(RoleAdmin), conditional},
	{63, "open_stream", new(OpenStream), inMesh(RoleAdmin), ordinary},
	{64, "write_stream", new(WriteStream), inMesh(RoleAdmin), ordinary},
	{65, "merge_chunks", new(MergeChunks), inMesh(RoleAdmin), ordinary},
	{66, "label_run", new(LabelRun), inMesh(RoleAdmin), ordinary},
	{67, "drain_node", new(DrainNode), inMesh(RoleOperate), ordinary},
	{68, "pause_trigger", new(PauseTrigger), inWorkspace(RoleSubmit), ordinary},
	{69, "forget_trigger", new(ResetTrigger), inWorkspace(RoleSubmit), ordinary},
	{70, "note_trouble", new(NotePollError), inMesh(RoleAdmin), ordinary},
	{71, "note_found", new(NoteFound), inMesh(RoleAdmin), ordinary},
	{76, "set_calendar", new(SetCalendar), inMesh(RoleOperate), ordinary},
	{77, "delete_calendar", new(DeleteCalendar), inMesh(RoleOperate), ordinary},
	{80, "add_webhook", new(AddWebhook), inWorkspace(RoleOperate), ordinary},
	{81, "change_webhook", new(ChangeWebhook), inWorkspace(RoleOperate), ordinary},
	{82, "remove_webhook", new(RemoveWebhook), inWorkspace(RoleOperate), ordinary},
	{83, "call_webhook", new(CallWebhook), inMesh(RoleAdmin), newWork},
	{84, "note_refusal", new(NoteRefusal), inMesh(RoleAdmin), ordinary},
	{85, "keep_upload", new(KeepUpload), inWorkspace(RoleDesk), ordinary},
	{86, "start_at_desk", new(StartAtDesk), inWorkspace(RoleDesk), newWork},
	{87, "stop_at_desk", new(StopAtDesk), custom(stopAtDeskAccess), ordinary},
	{88, "wish_mail", new(RequestMail), custom(requestMailAccess), ordinary},
	{90, "repair_step", new(RepairStep), custom(repairStepAccess), newWork},
	{92, "read_calls", new(ReadCalls), inMesh(RoleAdmin), ordinary},
	{93, "forget_memory", new(ResetMemoryEstimate), inWorkspace(RoleOperate), ordinary},
	{100, "read_variable", new(ReadVariable), inMesh(RoleAdmin), ordinary},
	{101, "write_variable", new(WriteVariable), inMesh(RoleAdmin), ordinary},
	{102, "set_variable", new(SetVariable), inWorkspace(RoleOperate), ordinary},
	{103, "delete_variable", new(DeleteVariable), inWorkspace(RoleOperate), ordinary},
	{110, "send_event", new(SendEvent), inWorkspace(RoleSubmit), ordinary},
	{111, "emit_event", new(EmitEvent), inMesh(RoleAdmin), ordinary},
	{112, "delete_event", new(DeleteEvent), inWorkspace(RoleSubmit), ordinary},
	{113, "await_event", new(AwaitEvent), inMesh(RoleAdmin), ordinary},
	{114, "call_event_webhook", new(CallEventWebhook), inMesh(RoleAdmin), ordinary},
	{115, "consume_event", new(ConsumeEvent), inMesh(RoleAdmin), ordinary},
	{120, "open_connection", new(OpenConnection), inWorkspace(RoleWorker), newWork},
	{121, "submit_calls", new(SubmitCalls), inWorkspace(RoleWorker), conditional},
	{122, "cancel_calls", new(CancelCalls), inWorkspace(RoleWorker), ordinary},
	{123, "close_connection", new(CloseConnection), inWorkspace(RoleWorker), ordinary},
	{132, "move_run", new(MoveRun), custom(moveRunAccess), ordinary},
	{133, "keep_limits", new(KeepLimits), inMesh(RoleAdmin), conditional},
	{134, "sync_cleanup", new(SyncCleanup), inMesh(RoleAdmin), ordinary},
	{135, "reject_cached", new(RejectCached), inMesh(RoleAdmin), ordinary},
	{145, "delete_events", new(DeleteEvents), inWorkspace(RoleSubmit), ordinary},
	{146, "evict_cached", new(EvictCached), inMesh(RoleAdmin), ordinary},
	{147, "rewrite_pack", new(RewritePack), inMesh(RoleAdmin), ordinary},
	{148, "release_uploads", new(ReleaseUploads), inMesh(RoleAdmin), ordinary},
	{149, "start_run", new(StartRun), inMesh(RoleAdmin), ordinary},
	{150, "change_env", new(ChangeEnv), inWorkspace(RoleWorker), ordinary},
	{151, "redefine_code", new(RedefineCode), inMesh(RoleAdmin), ordinary},
	{160, "claim_once", new(ClaimOnce), inMesh(RoleAdmin), ordinary},
	{161, "forget_once", new(ForgetOnce), inWorkspace(RoleOperate), ordinary},
	{162, "erase_once", new(EraseOnce), inMesh(RoleAdmin), ordinary},
	{163, "revoke_tasks", new(RevokeTasks), inWorkspace(RoleSubmit), ordinary},
	{164, "sync_pool", new(SyncPool), inWorkspace(RoleWorker), ordinary},
	{165, "enable_pool", new(EnablePool), inWorkspace(RoleSubmit), ordinary},
	{166, "remove_pool", new(RemovePool), inWorkspace(RoleWorker), ordinary},
	{167, "mute_alert", new(MuteAlert), alertAccess, ordinary},
	{168, "set_schedule", new(SetSchedule), inWorkspace(RoleSubmit), ordinary},
	{175, "forget_once_keys", new(ForgetOnceKeys), inWorkspace(RoleOperate), ordinary},
	{181, "forget_deleted_runs", new(ForgetDeletedRuns), inMesh(RoleAdmin), ordinary},
	{182, "expire_unused", new(ExpireUnused), inMesh(RoleAdmin), ordinary},
	{183, "move_queued_run", new(MoveQueuedRun), custom(moveQueuedRunAccess), ordinary},
	{190, "retry_run", new(RetryRun), inWorkspace(RoleSubmit), newWork},
	{191, "dismiss_run", new(DismissRun), inWorkspace(RoleSubmit), ordinary},
}

func (k requestKind) newRequest() Request {
	return reflect.New(reflect.TypeOf(k.zero).Elem()).Interface().(Request)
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
func Name(r Request) string {
	r = unwrapRequest(r)
	if k, ok := kindsByType[reflect.TypeOf(r)]; ok {
		return k.name
	}
	return fmt.Sprintf("%T", r)
}

// IsDeferrable reports whether a request can wait for the next log entry instead of starting one.
func IsDeferrable(r Request) bool { return admissionOf(r) == deferrable }

// StartsNewWork reports whether a client's request starts new work.
func StartsNewWork(r Request) bool { return admissionOf(unwrapRequest(r)) == newWork }

func admissionOf(r Request) admission {
	switch r := r.(type) {
	case *KeepLimits:
		if r.Keep {
			return ordinary // the function waits for the reply
		}
		return deferrable
	case *SaveCheckpoints:
		if len(r.Writes) == 0 && r.Observed == nil {
			return ordinary // it checks whether earlier ones are stored
		}
		return deferrable
	case *SubmitCalls:
		if len(r.Calls) == 0 {
			return ordinary // it only keeps the connection open
		}
		return newWork
	}
	return kindsByType[reflect.TypeOf(r)].admission
}
