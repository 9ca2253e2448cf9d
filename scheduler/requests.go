package scheduler

import (
	"fmt"
	"reflect"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/hashicorp/go-msgpack/v2/codec"
)

// Kind identifies a request type between nodes of different versions. The numbers are permanent:
// new ones are appended, and none is reused.
type Kind uint8

// Request is a request to the scheduler. Requests are sent between nodes, so their fields are plain
// data.
type Request interface {
	// decide makes the decision. An error rolls all of it back.
	decide(*decision) (Response, error)
}

type requestKind struct {
	kind       Kind
	name       string
	newRequest func() Request
}

// kinds lists all request types. Their numbers and names are released, and never change.
var kinds = []requestKind{
	{1, "submit_run", func() Request { return &SubmitRun{} }},                  // runs.go
	{2, "submit_step", func() Request { return &SubmitStep{} }},                // steps.go
	{3, "report_result", func() Request { return &ReportResult{} }},            // results.go
	{4, "cancel", func() Request { return &Cancel{} }},                         // cancel.go
	{5, "cancel_handles", func() Request { return &CancelHandles{} }},          // cancel.go
	{6, "open_session", func() Request { return &OpenSession{} }},              // sessions.go
	{7, "update_session", func() Request { return &UpdateSession{} }},          // sessions.go
	{8, "lose_session", func() Request { return &LoseSession{} }},              // sessions.go
	{9, "create_workspace", func() Request { return &CreateWorkspace{} }},      // workspaces.go
	{10, "put_setting", func() Request { return &PutSetting{} }},               // settings.go
	{11, "register_group", func() Request { return &RegisterGroup{} }},         // steps.go
	{12, "add_dependency", func() Request { return &AddDependency{} }},         // steps.go
	{13, "see_member", func() Request { return &RecordMember{} }},              // members.go
	{14, "rerun_step", func() Request { return &RerunStep{} }},                 // rerun.go
	{15, "remove_member", func() Request { return &RemoveMember{} }},           // members.go
	{16, "update_workspace", func() Request { return &UpdateWorkspace{} }},     // workspaces.go
	{17, "pause_workspace", func() Request { return &PauseWorkspace{} }},       // workspaces.go
	{18, "resume_workspace", func() Request { return &ResumeWorkspace{} }},     // workspaces.go
	{19, "archive_workspace", func() Request { return &ArchiveWorkspace{} }},   // workspaces.go
	{20, "register_manifests", func() Request { return &RegisterManifests{} }}, // manifests.go
	{21, "archive_module", func() Request { return &ArchiveModule{} }},         // manifests.go
	{22, "submit_input", func() Request { return &SubmitInput{} }},             // inputs.go
	{23, "respond_input", func() Request { return &RespondInput{} }},           // inputs.go
	{24, "dismiss_input", func() Request { return &DismissInput{} }},           // inputs.go
	{25, "suspend", func() Request { return &Suspend{} }},                      // suspend.go
	{26, "pack_runs", func() Request { return &PackRuns{} }},                   // packs.go
	{27, "unpack_runs", func() Request { return &UnpackRuns{} }},               // unpack.go
	{28, "erase_leftovers", func() Request { return &EraseLeftovers{} }},       // unpack.go
	{29, "forget_runs", func() Request { return &DeletePackedRuns{} }},         // packs.go
	{30, "merge_packs", func() Request { return &MergePacks{} }},               // packs.go
	{31, "persist_asset", func() Request { return &PersistAsset{} }},           // assets.go
	{32, "use_asset", func() Request { return &UseAsset{} }},                   // assets.go
	{33, "forget_assets", func() Request { return &DeleteAssets{} }},           // assets.go
	{34, "raise_schema", func() Request { return &RaiseSchema{} }},             // schema.go
	{35, "retire_member", func() Request { return &RetireMember{} }},           // members.go
	{36, "extend_lease", func() Request { return &ExtendLease{} }},             // leases.go
	{37, "end_lease", func() Request { return &EndLease{} }},                   // leases.go
	{38, "note_contact", func() Request { return &RecordContact{} }},           // leases.go
	{39, "lose_node", func() Request { return &LoseNode{} }},                   // leases.go
	{40, "keep_member", func() Request { return &KeepMember{} }},               // members.go
	{41, "set_secret", func() Request { return &SetSecret{} }},                 // secrets.go
	{42, "delete_secret", func() Request { return &DeleteSecret{} }},           // secrets.go
	{43, "create_token", func() Request { return &CreateToken{} }},             // tokens.go
	{44, "revoke_token", func() Request { return &RevokeToken{} }},             // tokens.go
	{45, "create_join_token", func() Request { return &CreateJoinToken{} }},    // jointokens.go
	{46, "use_join_token", func() Request { return &UseJoinToken{} }},          // jointokens.go
	{47, "put_alert", func() Request { return &PutAlert{} }},                   // alerts.go
	{48, "delete_alert", func() Request { return &DeleteAlert{} }},             // alerts.go
	{49, "test_alert", func() Request { return &TestAlert{} }},                 // alerts.go
	{50, "settle_notice", func() Request { return &SettleNotification{} }},     // alerts.go
	{51, "look_for_alerts", func() Request { return &EvaluateAlerts{} }},       // alertevents.go
	{52, "put_schedule", func() Request { return &PutSchedule{} }},             // schedules.go
	{53, "pause_schedule", func() Request { return &PauseSchedule{} }},         // schedules.go
	{54, "delete_schedule", func() Request { return &DeleteSchedule{} }},       // schedules.go
	{55, "run_schedule", func() Request { return &RunSchedule{} }},             // schedules.go
	{56, "add_issuer", func() Request { return &AddIssuer{} }},                 // issuers.go
	{57, "remove_issuer", func() Request { return &RemoveIssuer{} }},           // issuers.go
	{58, "renew_issuer_keys", func() Request { return &RenewIssuerKeys{} }},    // issuers.go
	{59, "set_limit", func() Request { return &SetLimit{} }},                   // limits.go
	{60, "deploy", func() Request { return &Deploy{} }},                        // deployments.go
	{61, "remove_deployment", func() Request { return &RemoveDeployment{} }},   // undeploy.go
	{62, "save_checkpoints", func() Request { return &SaveCheckpoints{} }},     // checkpoints.go
	{63, "open_stream", func() Request { return &OpenStream{} }},               // streams.go
	{64, "write_stream", func() Request { return &WriteStream{} }},             // streams.go
	{65, "merge_chunks", func() Request { return &MergeChunks{} }},             // chunks.go
	{66, "label_run", func() Request { return &LabelRun{} }},                   // labels.go
	{67, "drain_node", func() Request { return &DrainNode{} }},                 // drains.go
	{68, "pause_trigger", func() Request { return &PauseTrigger{} }},           // triggers.go
	{69, "forget_trigger", func() Request { return &ResetTrigger{} }},          // triggers.go
	{70, "note_trouble", func() Request { return &NotePollError{} }},           // triggers.go
	{71, "note_found", func() Request { return &NoteFound{} }},                 // triggerevents.go
	{76, "set_calendar", func() Request { return &SetCalendar{} }},             // calendars.go
	{77, "delete_calendar", func() Request { return &DeleteCalendar{} }},       // calendars.go
	{80, "add_webhook", func() Request { return &AddWebhook{} }},               // webhooks.go
	{81, "change_webhook", func() Request { return &ChangeWebhook{} }},         // webhooks.go
	{82, "remove_webhook", func() Request { return &RemoveWebhook{} }},         // webhooks.go
	{83, "call_webhook", func() Request { return &CallWebhook{} }},             // webhooks.go
	{84, "note_refusal", func() Request { return &NoteRefusal{} }},             // webhooks.go
	{85, "keep_upload", func() Request { return &KeepUpload{} }},               // uploads.go
	{86, "start_at_desk", func() Request { return &StartAtDesk{} }},            // desk.go
	{87, "stop_at_desk", func() Request { return &StopAtDesk{} }},              // desk.go
	{88, "wish_mail", func() Request { return &RequestMail{} }},                // desk.go
	{90, "repair_step", func() Request { return &RepairStep{} }},               // repair.go
	{92, "read_calls", func() Request { return &ReadCalls{} }},                 // replay.go
	{93, "forget_memory", func() Request { return &ResetMemoryEstimate{} }},    // memory_reset.go
	{100, "read_variable", func() Request { return &ReadVariable{} }},          // variables_access.go
	{101, "write_variable", func() Request { return &WriteVariable{} }},        // variables_access.go
	{102, "set_variable", func() Request { return &SetVariable{} }},            // variables.go
	{103, "delete_variable", func() Request { return &DeleteVariable{} }},      // variables.go
	{110, "send_event", func() Request { return &SendEvent{} }},                // events.go
	{111, "emit_event", func() Request { return &EmitEvent{} }},                // events.go
	{112, "delete_event", func() Request { return &DeleteEvent{} }},            // events.go
	{113, "await_event", func() Request { return &AwaitEvent{} }},              // eventwaits.go
	{114, "call_event_webhook", func() Request { return &CallEventWebhook{} }}, // eventwebhooks.go
	{115, "consume_event", func() Request { return &ConsumeEvent{} }},          // eventconsumption.go
	{120, "open_connection", func() Request { return &OpenConnection{} }},      // connections.go
	{121, "submit_calls", func() Request { return &SubmitCalls{} }},            // connections.go
	{122, "cancel_calls", func() Request { return &CancelCalls{} }},            // connections.go
	{123, "close_connection", func() Request { return &CloseConnection{} }},    // connections.go
	{132, "move_run", func() Request { return &MoveRun{} }},                    // move.go
	{133, "keep_limits", func() Request { return &KeepLimits{} }},              // limits_kept.go
	{134, "sync_cleanup", func() Request { return &SyncCleanup{} }},            // cleanup.go
	{135, "reject_cached", func() Request { return &RejectCached{} }},          // cache_misses.go
	{145, "delete_events", func() Request { return &DeleteEvents{} }},          // eventdeletion.go
	{146, "evict_cached", func() Request { return &EvictCached{} }},            // retention.go
	{147, "rewrite_pack", func() Request { return &RewritePack{} }},            // retention.go
	{148, "release_uploads", func() Request { return &ReleaseUploads{} }},      // uploads.go
	{149, "start_run", func() Request { return &StartRun{} }},                  // startrun.go
	{150, "change_env", func() Request { return &ChangeEnv{} }},                // env.go
	{151, "redefine_code", func() Request { return &RedefineCode{} }},          // env.go
	{160, "claim_once", func() Request { return &ClaimOnce{} }},                // once.go
	{161, "forget_once", func() Request { return &ForgetOnce{} }},              // once_retention.go
	{162, "erase_once", func() Request { return &EraseOnce{} }},                // once_retention.go
	{163, "revoke_tasks", func() Request { return &RevokeTasks{} }},            // celery.go
}

// kindsByType indexes kinds.
var kindsByType = func() map[reflect.Type]requestKind {
	byType := map[reflect.Type]requestKind{}
	for _, k := range kinds {
		byType[reflect.TypeOf(k.newRequest())] = k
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
func IsDeferrable(r Request) bool {
	switch r := r.(type) {
	case *RegisterGroup, *AddDependency, *ExtendLease, *EndLease:
		return true
	case *KeepLimits:
		return !r.Keep // otherwise the function waits for the reply
	case *SaveCheckpoints:
		return len(r.Writes) > 0 || r.Observed != nil // an empty request checks whether earlier ones are stored
	}
	return false
}

// SessionField returns a pointer to the field that holds the session on whose behalf an agent makes
// the request, or nil if agents never make this request.
func SessionField(r Request) *string {
	if r, ok := r.(interface{ session() *string }); ok {
		return r.session()
	}
	return nil
}

// Response is the result of a request: the IDs that the requester needs. Which fields are set
// depends on the request.
type Response struct {
	RunID       string `codec:"r,omitempty"`
	StepID      string `codec:"s,omitempty"`
	ExecutionID string `codec:"e,omitempty"`
	Module      string `codec:"m,omitempty"`
	Target      string `codec:"t,omitempty"`
	WorkspaceID string `codec:"w,omitempty"`
	InputID     string `codec:"i,omitempty"`
	TokenID     string `codec:"ti,omitempty"`
	// Asset is the asset that was created or requested.
	Asset *state.Reference `codec:"as,omitempty"`
	// Lease is the lease of an execution, in milliseconds.
	Lease int64 `codec:"l,omitempty"`
	// Interruption is that of a workflow, or nil. Ready reports that its clean-up can begin.
	Interruption *state.Interruption `codec:"ir,omitempty"`
	Ready        bool                `codec:"iy,omitempty"`
	// Version is the version of a deployment.
	Version int `codec:"v,omitempty"`
	// Stream is the stream that was opened, Length its number of items, and Ended whether it has
	// ended.
	Stream string `codec:"st,omitempty"`
	Length int64  `codec:"sl,omitempty"`
	Ended  bool   `codec:"se,omitempty"`
	// NotificationID identifies the notification that was created.
	NotificationID string `codec:"n,omitempty"`
	// Webhook is the ID of the webhook that was changed, and Sealed its encrypted secret. Repeated
	// reports that an earlier delivery started the run, or that a new call may repeat an earlier one.
	Webhook  string `codec:"wh,omitempty"`
	Sealed   string `codec:"ws,omitempty"`
	Repeated bool   `codec:"wr,omitempty"`
	// Replaces is the number of an earlier step for the same call, which the new one runs again.
	Replaces int `codec:"rp,omitempty"`
	// New reports that no earlier attempt of the caller has made the call, in a durable run.
	New bool `codec:"nw,omitempty"`
	// Event is the number of the event that was sent. See AwaitEvent and EmitEvent for Stale.
	Event int64 `codec:"ev,omitempty"`
	Stale bool  `codec:"es,omitempty"`
	// Wait is the response to AwaitEvent.
	Wait *WaitResponse `codec:"ew,omitempty"`
	// Deletion is the response to DeleteEvents.
	Deletion *EventDeletion `codec:"ed,omitempty"`
	// Key is the response to ClaimOnce.
	Key string `codec:"ok,omitempty"`
	// Calls is the response to ReadCalls.
	Calls *Calls `codec:"cl,omitempty"`
	// Variable is the response to ReadVariable and WriteVariable.
	Variable *VariableResponse `codec:"va,omitempty"`
	// Executions is the response to SubmitCalls and CancelCalls.
	Executions *ExecutionList `codec:"ex,omitempty"`
}

// Reply is the response to one request, sent after its log entry is committed.
type Reply struct {
	Response Response `codec:"a"`
	Err      *Error   `codec:"e,omitempty"`
	// Index is the log index from which the decision is visible to reads.
	Index uint64 `codec:"i"`
}

// Error is the refusal of a request. Code is stable; Message is human-readable.
type Error struct {
	Code    string            `codec:"c"`
	Message string            `codec:"m"`
	Hint    string            `codec:"h,omitempty"`
	Details map[string]string `codec:"d,omitempty"`
}

func (e *Error) Error() string { return e.Code + ": " + e.Message }

// Error codes.
const (
	CodeNotFound     = "not_found"
	CodeBadRequest   = "bad_request"
	CodeExpired      = "expired"
	CodeNotSupported = "not_supported"
	CodeFenced       = "fenced"
	CodeCancelled    = "cancelled"
	CodeTooLarge     = "too_large"
	CodeInternal     = "internal"
	// CodeInputMismatch means that the run has a different question under the same key.
	CodeInputMismatch = "input_mismatch"
	// CodeDiskFull means that too few nodes have free disk space. The leader itself refuses the
	// request, before any decision.
	CodeDiskFull = "disk_full"
	// CodeUpgradeNeeded means that some nodes run a version that is too old for the request.
	CodeUpgradeNeeded = "upgrade_needed"
	// CodeAlreadyResponded means that the input already has a response.
	CodeAlreadyResponded = "already_responded"
	// CodeUnauthorized means that the client has no valid token, and CodeForbidden that its token
	// does not permit the request.
	CodeUnauthorized = "unauthorized"
	CodeForbidden    = "forbidden"
	// CodeInContact means that a node cannot be declared lost because it is still in contact.
	CodeInContact = "in_contact"
	// CodeConcurrentDeploy means a version conflict: the current version of a deployment is not
	// the one that the deployer last saw.
	CodeConcurrentDeploy = "deployed_meanwhile"
	// CodeOverloaded and CodeUnavailable mean that the leader cannot handle the request now. The
	// request may be retried.
	CodeOverloaded  = "overloaded"
	CodeUnavailable = "unavailable"
	// CodeModuleServed means that the module is served by another deployment, or directly by a
	// node.
	CodeModuleServed = "module_served"
)

func refuse(code, format string, args ...any) *Error {
	return &Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

type envelope struct {
	Kind Kind   `codec:"k"`
	Body []byte `codec:"b"`
	// Schema is the schema number that the request requires, or 0 for the baseline. A node that
	// does not support it refuses the request, citing the format's Feature and Release.
	Schema  int    `codec:"s,omitempty"`
	Feature string `codec:"w,omitempty"`
	Release string `codec:"r,omitempty"`
	// By is the requesting client, if any.
	By *Principal `codec:"p,omitempty"`
}

// wire is the encoding of requests between nodes. Unknown fields are dropped, because a request is
// decided by the leader's version.
var wire = func() *codec.MsgpackHandle {
	h := &codec.MsgpackHandle{WriteExt: true}
	h.TimeNotBuiltin = true
	return h
}()

var (
	wireEncoders = state.NewEncoders(wire)
	wireFormats  = &state.FormatIndex{Formats: state.Introduced}
)

// EncodeRequest encodes a request for another node.
func EncodeRequest(r Request) ([]byte, error) {
	var by *Principal
	if a, ok := r.(*Authenticated); ok {
		by, r = &a.By, a.Request
	}
	k, ok := kindsByType[reflect.TypeOf(r)]
	if !ok {
		return nil, fmt.Errorf("encode request: %T is not a registered request type", r)
	}
	e := envelope{Kind: k.kind, By: by}
	if f := formatOf(wireFormats, r); f.Schema > state.Baseline {
		e.Schema, e.Feature, e.Release = f.Schema, f.Feature, f.Release
	}
	var err error
	if e.Body, err = wireEncoders.Encode(r); err != nil {
		return nil, fmt.Errorf("encode request %s: %w", k.name, err)
	}
	return wireEncoders.Encode(e)
}

// DecodeRequest decodes the output of EncodeRequest. A request from a newer version becomes an
// Unknown.
func DecodeRequest(data []byte) (Request, error) {
	var e envelope
	if err := codec.NewDecoderBytes(data, wire).Decode(&e); err != nil {
		return nil, fmt.Errorf("decode request: %w", err)
	}
	if e.Schema > state.Baseline && e.Schema > wireFormats.MaxSchema() { // MaxSchema reads the whole table
		return &Unknown{What: e.Feature, Release: e.Release, Schema: e.Schema}, nil
	}
	for _, k := range kinds {
		if k.kind != e.Kind {
			continue
		}
		r := k.newRequest()
		if err := codec.NewDecoderBytes(e.Body, wire).Decode(r); err != nil {
			return nil, fmt.Errorf("decode request %s: %w", k.name, err)
		}
		if e.By != nil {
			r = &Authenticated{*e.By, r}
		}
		return r, nil
	}
	return nil, fmt.Errorf("decode request: kind %d is unknown to this version", e.Kind)
}

// validType reports whether requests may use a target type.
func validType(t state.TargetType) bool { return t == state.TypeTask || t == state.TypeWorkflow }
