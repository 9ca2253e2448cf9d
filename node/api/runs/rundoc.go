package runs

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"
	"strconv"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/values"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/node/value/preview"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/repair"
)

func newDependency(v *state.View, d *state.Dependency) any {
	targetID := d.On
	if d.BlobKey != "" {
		return values.NewAssetReference(v, state.Reference{ID: targetID, BlobKey: d.BlobKey})
	}
	if id, ok := state.ParseInputID(targetID); ok {
		doc := apitype.InputDependency{Type: "input", InputID: targetID}
		if in := v.Input(id); in != nil {
			doc.InputStatus = newInputStatus(v, in)
		}
		return doc
	}
	if _, ok := state.ParseStreamID(targetID); ok {
		return apitype.StreamDependency{Type: "stream", StreamID: targetID}
	}
	return apitype.ResultDependency{Type: "result", Execution: values.NewExecRef(v, targetID, "", "")}
}

// VisibleRun is a run as viewed from a workspace of its project. It shows the executions in the
// run's own workspace and in the viewing workspace. Steps with no such executions are hidden.
type VisibleRun struct {
	*state.Run
	ViewedFrom string
}

// FindVisibleRun returns a run as viewed from a workspace. ok is false if the workspace's project
// has no such run.
func FindVisibleRun(v *state.View, workspace, id string) (r VisibleRun, ok bool) {
	run := v.Run(id)
	if run == nil || run.Workspace != workspace && v.Project(run.Workspace) != v.Project(workspace) {
		return VisibleRun{}, false
	}
	return VisibleRun{run, workspace}, true
}

func (r VisibleRun) ShowsExecution(e *state.Execution) bool {
	return e.Workspace == r.Workspace || e.Workspace == r.ViewedFrom
}

func (r VisibleRun) showsStream(s *state.Stream) bool {
	return s.Workspace == r.Workspace || s.Workspace == r.ViewedFrom
}

// Latest returns the newest visible attempt of a step, or nil if there is none.
func (r VisibleRun) Latest(v *state.View, step int) (latest *state.Execution) {
	for e := range v.Attempts(state.StepID{Run: r.ID, Number: step}) {
		if r.ShowsExecution(e) {
			latest = e
		}
	}
	return latest
}

// Status returns the status that the list of runs shows, or that of a rerun in the viewing workspace.
func (r VisibleRun) Status(v *state.View) string {
	root := r.Latest(v, 1)
	if root == nil {
		return StatusQueued
	}
	last := query.Last(v, root.ID())
	if last == nil || last.Result != nil {
		return RunStatus(last)
	}
	return NewWaitingRuns(v, root.Workspace).statusOf(r.ID, last)
}

// NewRunDoc builds the full run document. It returns nil if the run is not visible from the
// workspace.
func NewRunDoc(v *state.View, workspace, id string) *apitype.RunDoc {
	run, ok := FindVisibleRun(v, workspace, id)
	if !ok {
		return nil
	}
	doc := emptyRunDoc(v, run.Run)
	reasons := NewReasons(v)
	for step := range v.Steps(id) {
		if d := newStepDoc(v, run, step, reasons); len(d.Executions) > 0 {
			doc.Steps[step.ID().String()] = d
		}
	}
	return doc
}

func emptyRunDoc(v *state.View, run *state.Run) *apitype.RunDoc {
	doc := &apitype.RunDoc{CreatedAt: run.CreatedAt, CreatedBy: values.NewActor(v, run.CreatedBy), Schedule: run.Schedule, Labels: run.Labels, ValuesExpiredAt: run.ValuesExpiredAt, Requires: apitype.NormalizeTags(run.Requires), Steps: map[string]*apitype.StepDoc{}}
	doc.Refresh = NewRefresh(run.Refresh)
	if run.DismissedAttempt != 0 {
		root, _ := repair.LatestRoot(v, run)
		doc.Dismissed = root != nil && root.Attempt == run.DismissedAttempt
	}
	doc.UnhandledFailures, doc.UnhandledError = archive.UnhandledFailures(v, run)
	if run.Parent != "" {
		parent := values.NewExecRef(v, run.Parent, "", "")
		doc.Parent = &parent
	}
	return doc
}

func newStepDoc(v *state.View, run VisibleRun, s *state.Step, queueReasons reasons) *apitype.StepDoc {
	doc := &apitype.StepDoc{
		StepNumber: s.Number,
		Module:     s.Module,
		Target:     s.Target,
		ParentID:   apitype.OrNil(s.Parent),
		Arguments:  []*apitype.ValueDoc{},
		Parameters: s.Signature.Names(),
		CacheConfig: newCache(
			s.Cache,
		),
		CacheKey:   keyPrefix(s.CacheKey),
		MemoKey:    keyPrefix(s.MemoKey),
		Retries:    newRetries(s.Retries),
		Timeout:    s.Timeout,
		Requires:   RequiredTags(v, s.Requires),
		Recurrent:  s.Recurrent,
		Durable:    s.Durable,
		Items:      s.Items,
		Item:       newBatchItem(s),
		CreatedAt:  s.CreatedAt,
		Executions: map[string]*apitype.ExecutionDoc{},
		Streams:    map[string]apitype.StreamFacts{},
	}
	for i := range s.Arguments {
		doc.Arguments = append(doc.Arguments, values.NewValueDoc(v, &s.Arguments[i]))
	}
	var last *state.Execution
	for e := range v.Attempts(s.ID()) {
		if run.ShowsExecution(e) {
			execution := newExecutionDoc(v, e)
			execution.Reason = queueReasons.forExecution(e)
			doc.Executions[strconv.Itoa(e.Attempt)] = execution
			last = e
		}
	}
	if last != nil {
		doc.Checkpoints, doc.Events = newCheckpointDocs(v, last), latestEventWaits(v, last)
	}
	for stream := range v.StreamsByStep(s.ID()) {
		if run.showsStream(stream) {
			doc.Streams[stream.ID().String()] = newStreamSummary(v, stream)
		}
	}
	return doc
}

func newBatchItem(s *state.Step) *apitype.BatchItem {
	if s.Item == nil {
		return nil
	}
	return &apitype.BatchItem{Batch: s.Item.Batch, Index: s.Item.Index, Retried: s.Item.Retried}
}

func newCache(c *state.Cache) *apitype.Cache {
	if c == nil {
		return nil
	}
	params := json.RawMessage("true")
	if !c.All {
		params, _ = json.Marshal(apitype.OrEmpty(c.Params)) // never fails
	}
	return &apitype.Cache{Params: params, MaxAge: c.MaxAge, Namespace: apitype.OrNil(c.Namespace), Version: apitype.OrNil(c.Version)}
}

func newRetries(r *state.Retries) *apitype.Retries {
	if r == nil {
		return nil
	}
	return &apitype.Retries{Limit: r.Limit, BackoffMin: r.BackoffMin, BackoffMax: r.BackoffMax, Exponential: r.Exponential}
}

// cleanupDeadline returns when the clean-up of e, which may be nil, expires, or 0 if there is none.
func cleanupDeadline(e *state.Execution) int64 {
	if e == nil || !e.CleaningUp() {
		return 0
	}
	return e.Interruption.Deadline
}

func newExecutionDoc(v *state.View, e *state.Execution) *apitype.ExecutionDoc {
	doc := &apitype.ExecutionDoc{
		ExecutionID: e.ID().String(), WorkspaceID: e.Workspace, Node: nodeName(v, e.Node), SilentSince: contactLostAt(v, e), CreatedAt: e.CreatedAt, CreatedBy: values.NewActor(v, e.CreatedBy),
		ExecuteAfter: base.TimeOrNil(e.ExecuteAfter), AssignedAt: base.TimeOrNil(e.AssignedAt), CompletedAt: base.TimeOrNil(e.CompletedAt),
		Groups: map[string]*string{}, Assets: values.ExecutionAssets(v, e.ID()), Dependencies: map[string]any{},
		Children: []apitype.Child{}, Inputs: submittedInputs(v, e.ID()),
		Result: values.NewResultDoc(v, e.Result), Metrics: map[string]any{}, Used: newUsageDoc(e),
		FailedItems: e.FailedItems, Warnings: repair.CurrentWarnings(v, e), Repair: newRepairDoc(e.Repair),
		CleanupDeadline: cleanupDeadline(e), CachedFrom: newCacheOrigin(v, e), Inline: e.InlineIn != 0,
		Released: e.IsReleased(),
	}
	if deployment, version := query.ExecutedVersion(v, e); version != nil {
		doc.Deployment = &apitype.Deployed{Name: deployment.Name, Version: version.Number, By: version.By, At: version.At, Git: (*apitype.GitCommit)(version.Git)}
	} else if e.Code == "" && e.Node != "" {
		doc.Files = e.Files[:min(len(e.Files), 10)]
	}
	for g := range v.Groups(e.ID()) {
		doc.Groups[strconv.Itoa(g.ID)] = apitype.OrNil(g.Name)
	}
	for d := range v.Dependencies(e.ID()) {
		if !isEventWait(v, d.On) {
			doc.Dependencies[d.On] = newDependency(v, d)
		}
	}
	doc.Children = NewChildDocs(v, e.ID())
	return doc
}

// NewChildDocs lists an execution's calls in order: the steps that it created and, once each, the
// existing steps that it reused.
func NewChildDocs(v *state.View, parent state.ExecutionID) []apitype.Child {
	type call struct {
		request int64
		doc     apitype.Child
	}
	var calls []call
	for c := range v.Children(parent) {
		calls = append(calls, call{c.Request, apitype.Child{StepID: c.ID().String(), Attempt: 1, GroupID: c.Group}})
	}
	created := len(calls)
	for h := range v.Hits(parent) {
		if id, ok := state.ParseExecutionID(h.Execution); ok {
			calls = append(calls, call{h.Request, apitype.Child{StepID: id.StepID().String(), Attempt: id.Attempt, GroupID: h.Group}})
		}
	}
	if len(calls) > created {
		slices.SortFunc(calls, func(a, b call) int { return cmp.Compare(a.request, b.request) })
	}
	docs, seen := []apitype.Child{}, map[string]bool{}
	for _, c := range calls {
		name := c.doc.StepID + ":" + strconv.Itoa(c.doc.Attempt)
		if len(calls) > created && seen[name] {
			continue
		}
		seen[name] = true
		docs = append(docs, c.doc)
	}
	return docs
}

// keyPrefix returns the part of a key that is displayed.
func keyPrefix(key string) *string {
	return apitype.OrNil(key[:min(len(key), 10)])
}

// nodeName returns the name of the node with the given id, or nil if id is empty.
func nodeName(v *state.View, id string) *string {
	if id == "" {
		return nil
	}
	return new(v.NodeName(id))
}

func newUsageDoc(e *state.Execution) *apitype.Usage {
	u := e.Usage
	if u == nil {
		return nil
	}
	return &apitype.Usage{CPUMs: float64(u.CPU) / 1000, ReadBytes: u.Read, WrittenBytes: u.Written, Memory: u.Memory, Exact: u.Exact, MemoryOf: u.Available, OutOfMemory: u.OOMKilled}
}

// contactLostAt returns when contact was lost with the agent that runs an execution, or nil if the
// agent is in contact.
func contactLostAt(v *state.View, e *state.Execution) *int64 {
	if e.Result != nil || e.Session == "" {
		return nil
	}
	if s := v.Session(e.Session); s != nil {
		return base.TimeOrNil(s.UnresponsiveSince)
	}
	return nil
}

func newRepairDoc(r *state.Repair) *apitype.Repair {
	if r == nil {
		return nil
	}
	doc := &apitype.Repair{HandedIn: r.ResultProvided, Note: r.Note}
	var replaced []state.Value
	for _, a := range r.OldArguments {
		if doc.Arguments = append(doc.Arguments, a.Index+1); !a.Added() {
			replaced = append(replaced, a.Value)
		}
		if bytes.HasPrefix(a.Value.Data, []byte(`"`)) {
			doc.Texts = append(doc.Texts, a.Index+1)
		}
	}
	doc.Before = preview.Arguments(replaced)
	return doc
}

// NewRefresh converts a stored refresh, which may be nil.
func NewRefresh(r *state.Refresh) *apitype.Refresh {
	if r == nil {
		return nil
	}
	return &apitype.Refresh{Tasks: r.Tasks}
}
