package core

import (
	"cmp"
	"strconv"

	"github.com/cespare/xxhash/v2"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/oklog/ulid/v2"
)

// Deduplication windows for external requests, in milliseconds of log time.
const (
	// RequestWindow is how long a request's ULID is recognized. An older one is refused as expired
	// (../RULES.md 2).
	RequestWindow = 10 * 60 * 1000
	// IdempotencyWindow is how long an idempotency key maps to the run that it created.
	IdempotencyWindow = 24 * 60 * 60 * 1000
)

// SubmitRun is an external request that starts a run.
type SubmitRun struct {
	// RequestID is a ULID. A duplicate request with the same ID returns the same run.
	RequestID      string
	Workspace      string
	Module, Target string
	Arguments      []state.Value
	// Options override the workflow's registered options. An empty option is turned off if it is
	// listed in Given, the names of the explicitly set options.
	state.Options
	Given          []string
	IdempotencyKey string
	// At is the start time, in milliseconds of log time, or 0 to start immediately.
	At int64 `codec:",omitempty"`
	// ForAlert is as in state.Run.
	ForAlert bool `codec:",omitempty"`
	// Labels are the labels of the run.
	Labels state.Labels `codec:",omitempty"`
	// Sent is the code to run, or nil if nodes serve the workflow. Sent code has no registered
	// options.
	Sent *state.SentCode `codec:",omitempty"`
	// Refresh is as in state.Run.
	Refresh *state.Refresh `codec:",omitempty"`
	// Trace is as in state.Step.
	Trace state.TraceContext `codec:",omitempty"`
	// Signature is the one for which Arguments were given, or "" for the registered one.
	Signature state.Signature `codec:",omitempty"`
	// Tenant is as in state.Run.
	Tenant string `codec:",omitempty"`
}

func (r *SubmitRun) Decide(d *Decision) (ExecutionResponse, error) {
	if id, err := r.ExistingRun(d); id != "" || err != nil {
		return d.ExistingRunResponse(r.Workspace, id, err)
	}
	if err := r.Check(d); err != nil {
		return ExecutionResponse{}, err
	}
	run, err := r.Start(d, nil)
	if err != nil {
		return ExecutionResponse{}, err
	}
	d.RecordResponse(r.RequestID, run)
	return RootResponse(run, r.Module, r.Target), r.RecordKey(d, run, "")
}

// Check validates the start time, the priority, the labels, the tenant and the refresh.
func (r *SubmitRun) Check(d *Decision) error {
	if r.At < 0 || r.At > d.Now+maxScheduleAhead {
		return Refuse(CodeBadRequest, "a run must start immediately or within the next 100 years")
	}
	return cmp.Or(CheckPriority(r.Priority), CheckLabels(r.Labels), checkTenant(r.Tenant), d.CheckRefresh(r.Workspace, r.Refresh))
}

// CheckPriority returns an error if a priority is invalid. A nil priority is valid.
func CheckPriority(p *int) error {
	if p != nil && (*p < 0 || *p > state.MaxPriority) {
		return Refuse(CodeBadRequest, "a priority must be from 0 to %d, not %d", state.MaxPriority, *p)
	}
	return nil
}

// maxScheduleAhead is how far in the future a run may be scheduled, in milliseconds.
const maxScheduleAhead = 100 * 365 * 24 * 60 * 60 * 1000

// Start creates the run and queues its root. schedule is the schedule that starts the run, or nil.
func (r *SubmitRun) Start(d *Decision, schedule *state.Schedule) (string, error) {
	zone := ""
	if schedule != nil {
		zone = schedule.Plan.Zone
	}
	return r.StartPeriod(d, schedule, nil, zone)
}

// StartPeriod is like Start, for a trigger or backfill that may choose the run's period. zone is that of At.
func (r *SubmitRun) StartPeriod(
	d *Decision, schedule *state.Schedule, period *state.RunPeriod, zone string,
) (string, error) {
	if _, err := d.RequireWorkspace(r.Workspace); err != nil {
		return "", err
	}
	o := r.Options
	if r.Sent == nil {
		o = d.Options(r.Workspace, r.Module, r.Target, r.Options, r.Given)
	} else if err := d.CheckSent(r.Workspace, r.Sent); err != nil {
		return "", err
	}
	if err := query.CheckTags(o.Requires); err != nil {
		return "", Refuse(CodeBadRequest, "requires: %s", err)
	}
	arguments, err := d.ResolveAll(r.Workspace, r.Arguments)
	if err != nil {
		return "", err
	}
	if err := d.RequireAwaitedUnpacked(r.Workspace, o.WaitFor, arguments); err != nil {
		return "", err
	}
	run := &state.Run{
		ID: d.NewRunID(), Workspace: r.Workspace,
		Module: r.Module, Target: r.Target, CreatedAt: d.Now, Steps: 1, RequestID: r.RequestID,
		Requires: o.Requires, Memo: o.Memo, Durable: o.Durable, CreatedBy: d.Creator(),
		ScheduledAt: r.At, ForAlert: r.ForAlert, Labels: r.Labels.With(nil), Refresh: query.RefreshSince(r.Refresh, d.Now), Tenant: r.Tenant,
	}
	run.Period = period
	run.Zone = zone
	if period != nil {
		run.OriginSchedule = period.OriginSchedule
	}
	if r.IdempotencyKey != "" {
		run.KeyHash = xxhash.Sum64String(r.IdempotencyKey)
	}
	if r.Sent == nil {
		d.MarkDefaults(run, d.CodeForModule(r.Workspace, r.Module))
	} else {
		d.MarkDefaults(run, "")
	}
	if schedule != nil {
		run.Schedule = schedule.Name
	}
	if o.Priority != nil {
		run.Priority = *o.Priority - state.NormalPriority
	}
	step := &state.Step{
		Run: run.ID, Number: 1, Module: r.Module, Target: r.Target, Type: state.TypeWorkflow,
		Arguments: arguments, CreatedAt: d.Now, Durable: o.Durable, Sent: r.Sent, Key: query.NewRunKey(run), Trace: r.Trace.Sanitized(),
	}
	if r.Signature != "" {
		d.SetSignature(step, r.Signature)
	} else {
		d.SetSignature(step, query.RegisteredSignature(&d.View, r.Workspace, r.Module, r.Target))
	}
	d.MaskArguments(r.Workspace, step)
	if err := SetOptions(step, o); err != nil {
		return "", err
	}
	if err := d.keyDatesAsInPython(r.Workspace, step); err != nil {
		return "", err
	}
	if o.Memo {
		step.MemoKey = query.ArgumentsKey(query.CalleeKey(r.Module+":"+r.Target, r.Sent), "", query.Params{All: true}, r.Arguments)
	}
	d.Put(run)
	d.Put(step)
	d.Hooks.BeginPeriod(d, run)
	root := d.NewAttempt(step, run.Workspace, 1, state.TierRoot)
	root.Order, root.Job.Expires = d.position, step.Expires
	d.Enqueue(root, max(step.Delay, r.At-d.Now))
	return run.ID, nil
}

// ExistingRun returns the run that the request or its idempotency key has already created.
func (r *SubmitRun) ExistingRun(d *Decision) (run string, err error) {
	if run, err = d.RecordedResponse(r.RequestID); run != "" || err != nil || r.IdempotencyKey == "" {
		return run, err
	}
	k, err := r.KeyRecord(d)
	return k.Result, err
}

// RecordedResponse returns the stored response to an external request, or "" if the request is new.
// A request older than the deduplication window is refused.
func (d *Decision) RecordedResponse(requestID string) (resp string, err error) {
	id, perr := ulid.ParseStrict(requestID)
	if perr != nil {
		return "", Refuse(CodeBadRequest, "request ID %q is not a ULID", requestID)
	}
	if k := d.Request(state.RequestULID, "", requestID); k != nil {
		return k.Result, nil
	}
	if at := int64(id.Time()); at <= d.Now-RequestWindow || at > d.Now+RequestWindow {
		return "", &Error{Code: CodeExpired, Message: "the request ID is older than the deduplication window, so the request was not executed",
			Hint:    "resubmit it with a new ID; if the ID was new, the client's clock is off by more than ten minutes",
			Details: map[string]string{"logTime": strconv.FormatInt(d.Now, 10)}}
	}
	return "", nil
}

// RecordResponse stores the response to a request until the request's ID would be refused as
// expired.
func (d *Decision) RecordResponse(requestID, resp string) {
	id, _ := ulid.ParseStrict(requestID)
	d.Put(&state.Request{Kind: state.RequestULID, ID: requestID, Result: resp,
		ExpiresAt: max(d.Now, int64(id.Time())) + RequestWindow})
}

func RootResponse(run, module, target string) ExecutionResponse {
	step := state.StepID{Run: run, Number: 1}
	return ExecutionResponse{RunID: run, StepID: step.String(), ExecutionID: step.String() + ":1", Module: module,
		Target: target}
}

// ExistingRunResponse returns a Response that identifies the run created by an earlier request,
// regardless of this request's parameters.
func (d *Decision) ExistingRunResponse(workspace, run string, err error) (ExecutionResponse, error) {
	if err != nil {
		return ExecutionResponse{}, err
	}
	if r := d.Run(run); r != nil {
		return RootResponse(r.ID, r.Module, r.Target), nil
	}
	if err := d.RequireUnpacked(workspace, run); err != nil {
		return ExecutionResponse{}, err
	}
	return RootResponse(run, "", ""), nil // the run's record was removed; do not run it again
}

// NewAttempt creates an attempt of a step, to be queued.
func (d *Decision) NewAttempt(s *state.Step, workspace string, attempt int, tier state.Tier) *state.Execution {
	run := d.Run(s.Run)
	e := &state.Execution{
		Run: s.Run, Step: s.Number, Attempt: attempt, Workspace: workspace, Module: s.Module, Target: s.Target,
		Type: s.Type, Tier: tier, CreatedAt: d.Now, Due: true, Requires: effectiveTags(run, s).Canonical(),
		MemoKey: s.MemoKey, Once: s.Once, DeferKey: s.DeferKey, CacheKey: s.CacheKey, Priority: run.Priority,
		Code: d.codeFor(s, workspace, attempt), Job: state.Job{Owner: cmp.Or(run.CreatedBy, run.OriginCreatedBy)},
	}
	if tier == state.TierRoot {
		e.Job.Tenant = run.Tenant
	}
	if s.Number == 1 && attempt > 1 && run.Schedule != "" && workspace == run.Workspace {
		d.Hooks.ReopenBackfill(d, run)
	}
	d.inheritJob(e, cmp.Or(s.Parent, run.Parent))
	e.HasCachedCaller = d.callerRecordsInputs(cmp.Or(s.Parent, run.Parent))
	d.joinCeleryQueue(e)
	e.Files, e.EnvRevision = d.preferredFiles(e, s), d.envFor(e, cmp.Or(s.Parent, run.Parent))
	if len(s.WaitFor) > 0 {
		e.Wait = state.WaitAll
	}
	return e
}

// inheritJob makes a new attempt part of the job of the attempt that it follows, or of its caller.
func (d *Decision) inheritJob(e *state.Execution, parent string) {
	for earlier := range d.AttemptsBefore(e.ID()) {
		if earlier.Result == nil {
			e.Job = earlier.Job
			return
		}
		break
	}
	id, ok := state.ParseExecutionID(parent)
	if !ok {
		return
	}
	if caller := d.Execution(id); caller != nil {
		e.Job.Pinned = caller.Job.Pinned
		if e.Job.Start = cmp.Or(caller.Job.Start, caller.AssignedAt); caller.JobID() != e.Run {
			e.Job.Run = caller.JobID()
		}
	}
}

// Enqueue adds a new attempt to the queue, or sets its timer if it has a delay, in milliseconds.
func (d *Decision) Enqueue(e *state.Execution, delay int64) {
	if delay > 0 {
		e.ExecuteAfter, e.Due = d.Now+delay, false
	}
	if e.Wait == state.WaitAll {
		d.awaitArguments(e)
	}
	d.Hooks.FollowMove(d, e)
	d.Put(e)
	if e.DeferKey != "" {
		d.collapse(e)
	}
	d.OnDue(e.ID())
}

func (d *Decision) NewRunID() string {
	suffix := d.RunIDSuffix()
	return d.NewID("R", state.RunIDLength, func(id string) bool { return d.Run(id+suffix) != nil || d.PackByRun(id+suffix) != nil }) + suffix
}

// NewID returns an ID made of prefix and n random characters, plus one more for each collision.
func (d *Decision) NewID(prefix string, n int, taken func(string) bool) string {
	for {
		id := []byte(prefix)
		for range n {
			id = append(id, state.IDAlphabet[d.random.IntN(len(state.IDAlphabet))])
		}
		if !taken(string(id)) {
			return string(id)
		}
		n++
	}
}
