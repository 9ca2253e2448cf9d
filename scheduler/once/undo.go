package once

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// UndoOnce is an external request that ends the current generation of a key, because it has had no
// effect or has been undone. It sets ChangeResponse.Once.
type UndoOnce struct {
	// RequestID is a ULID. A duplicate request with the same ID does nothing.
	RequestID, Workspace, Key string
	// Generation is the one that the user means, or 0 for any. The request is refused if a later one has begun.
	Generation int `codec:",omitempty"`
}

// ChangeResponse describes the keys that a request has recorded or undone.
type ChangeResponse struct {
	// WorkspaceID is set by UndoOnceInTask, for the audit log.
	WorkspaceID string        `codec:"w,omitempty"`
	Once        *OnceResponse `codec:"on,omitempty"`
}

func (r *UndoOnce) Decide(d *core.Decision) (ChangeResponse, error) {
	recorded, err := d.RecordedResponse(r.RequestID)
	if err != nil {
		return ChangeResponse{}, err
	}
	if generation, _ := strconv.Atoi(recorded); generation > 0 {
		return ChangeResponse{Once: &OnceResponse{Generation: generation}}, nil
	}
	if _, err := d.RequireWorkspace(r.Workspace); err != nil {
		return ChangeResponse{}, err
	}
	if err := r.checkGeneration(d.OnceKey(r.Workspace, r.Key)); err != nil {
		return ChangeResponse{}, err
	}
	resp, err := undoOnce(d, undo{workspace: r.Workspace, key: r.Key, cause: r.RequestID})
	if err != nil {
		return ChangeResponse{}, err
	}
	if gap := d.OnceGap(r.Workspace); gap != nil && !isReleased(d, r.Workspace, r.Key, gap) {
		held := "Calls with this key stay held. " + releaseOrClose(r.Key)
		resp.Warning = strings.TrimSpace(resp.Warning + "\n" + held)
	}
	d.RecordResponse(r.RequestID, strconv.Itoa(resp.Generation))
	return ChangeResponse{Once: resp}, nil
}

// checkGeneration refuses a command that is out of date, because it would undo the effect of a later call.
func (r *UndoOnce) checkGeneration(k *state.OnceKey) error {
	if r.Generation == 0 {
		return nil
	}
	if k == nil {
		return OnceKeyNotFound(r.Key)
	}
	if k.UndoableGeneration() == r.Generation {
		return nil
	}
	return &core.Error{Code: core.CodeBadRequest, Message: fmt.Sprintf("the key %q was not changed, because its last call with an effect is not that of generation %d", r.Key, r.Generation),
		Hint: "if the command is from an earlier error, rerun that run instead. To see the key, run: coflux once inspect " + query.ShellQuote(r.Key)}
}

// UndoOnceInTask is like UndoOnce, for a task. It ends one particular generation, and is therefore
// idempotent. It sets ChangeResponse.WorkspaceID, and ChangeResponse.Once to that generation.
type UndoOnceInTask struct {
	Session, Execution string
	Key                string
	// Generation is 0 for the one whose result the task's run has received.
	Generation int
}

func (r *UndoOnceInTask) SessionField() *string { return &r.Session }

func (r *UndoOnceInTask) Decide(d *core.Decision) (ChangeResponse, error) {
	e, err := d.LiveExecution(r.Session, r.Execution)
	if err != nil {
		return ChangeResponse{}, err
	}
	if e.Type != state.TypeTask || r.Generation < 0 {
		return ChangeResponse{}, core.Refuse(core.CodeBadRequest,
			"only a task can undo a key, and generations count from 1")
	}
	if err := CheckOnceKey(r.Key); err != nil {
		return ChangeResponse{}, err
	}
	k, generation := d.OnceKey(e.Workspace, r.Key), r.Generation
	if err := noteEarlierUsers(d, k); err != nil {
		return ChangeResponse{}, err
	}
	if generation == 0 {
		if generation, err = receivedGeneration(d, e, r.Key); err != nil {
			return ChangeResponse{}, err
		}
	}
	for _, user := range slices.Collect(d.ExecutionsByOnceKey(e.Workspace, r.Key)) {
		if user.Facts.Once.Number == generation && isCalledBy(d, e.Run, user.Run) {
			d.Put(user.WithFacts(func(f *state.Facts) {
				f.Once = &state.OnceGeneration{Key: r.Key, Number: generation, UndoneBy: cmp.Or(f.Once.UndoneBy, e.ID().StepID().String())}
			}))
		}
	}
	resp := ChangeResponse{WorkspaceID: e.Workspace, Once: &OnceResponse{Generation: generation}}
	switch {
	case k == nil:
	case generation == k.LastUndone && k.UndoneBy != "": // a rerun may have made the call again as a new step
		repeated := *k
		repeated.UndoneBy = e.ID().StepID().String()
		d.Put(&repeated)
		return resp, nil
	case generation <= k.LastUndone, k.IsOpen() && generation < k.Generation(), k.Status == state.OnceClosed:
		if r.Generation > 0 && k.Status == state.OnceSucceeded && k.Execution == "" {
			d.WarnRun(e, fmt.Sprintf("%s has left the key %q as it is, because a user has recorded a result for a later generation than %d. "+
				"If that is the effect that it undoes, run: coflux %s",
				e.Target, r.Key, generation, query.UndoCommand(k)))
		}
		return resp, nil
	case generation != k.Generation():
		return ChangeResponse{}, &core.Error{
			Code: core.CodeBadRequest,
			Message: fmt.Sprintf(
				"the key %q is in generation %d, and has no generation %d with an effect",
				r.Key,
				k.Generation(),
				generation,
			),
			Hint: "Pass the current().generation of the call that had the effect. " +
				"To undo the current generation, run: coflux " + query.UndoCommand(k)}
	case r.Generation > 0 && k.Status == state.OnceSucceeded && k.Execution == "":
		d.WarnRun(e, fmt.Sprintf("%s has undone the key %q, but a user had recorded its result, which may belong to a later generation than %d. "+
			"If that effect remains, record it again with 'coflux once record'.", e.Target, r.Key, generation))
	}
	undone, err := undoOnce(d, undo{workspace: e.Workspace, key: r.Key, generation: generation, step: e.ID().StepID().String(), cause: cmp.Or(query.IdempotencyKey(&d.View, e), r.Execution)})
	if err != nil {
		return ChangeResponse{}, err
	}
	d.WarnRun(e, undone.Warning)
	return resp, nil
}

// noteEarlierUsers stores the generation of a key, which may be nil, in the executions that have used
// it before the mesh had that format.
func noteEarlierUsers(d *core.Decision, k *state.OnceKey) error {
	if k == nil || k.Execution == "" || k.Generation() > 1 {
		return nil
	}
	if err := d.RequireUnpacked(k.Workspace, k.Owner().Run); err != nil {
		return err
	}
	for _, user := range append(slices.Collect(d.Linked(k.Owner())), d.Execution(k.Owner())) {
		if user != nil && user.Workspace == k.Workspace && query.FactsOf(user).Once == nil {
			d.Put(d.WithGeneration(user, k))
		}
	}
	return nil
}

// receivedGeneration returns the generation of a key whose result the run of e had received when it
// made the call e. It includes a result that a user has recorded for an unsuccessful call of that run.
func receivedGeneration(d *core.Decision, e *state.Execution, key string) (int, error) {
	calledAt, byStep := d.Step(e.ID().StepID()).CreatedAt, map[int]int{}
	recorded := 0
	if k := d.OnceKey(e.Workspace, key); k != nil && k.Status == state.OnceSucceeded && k.Execution == "" {
		recorded = k.Generation()
	}
	for user := range d.ExecutionsByOnceKey(e.Workspace, key) {
		outcome := query.Outcome(&d.View, user.ID())
		if user.Run != e.Run || user.CreatedAt > calledAt || outcome == nil {
			continue
		}
		if outcome.Type == state.ResultValue || user.Facts.Once.Number == recorded {
			byStep[user.Step] = user.Facts.Once.Number
		}
	}
	generations := slices.Compact(slices.Sorted(maps.Values(byStep)))
	if len(generations) == 1 {
		return generations[0], nil
	}
	problem := "no earlier call of this run has succeeded with the key %q"
	if len(generations) > 1 {
		problem = "this run has the results of several generations of the key %q"
	}
	return 0, &core.Error{Code: core.CodeBadRequest, Message: fmt.Sprintf(problem, key),
		Hint: "Check the key, or name the generation: return current().generation from the call that has the effect, and pass it to forget_undone()."}
}

// undo says that the effect of a key is gone.
type undo struct {
	workspace, key string
	// generation and step are those that a task names and belongs to. A user has neither.
	generation int
	step       string
	// cause makes the next idempotency key unique, even if a restore has lost generations.
	cause string
}

// UndoKey starts a new generation of a key, because the request with an ID reports that it has had no effect.
func UndoKey(d *core.Decision, k *state.OnceKey, requestID string) error {
	_, err := undoOnce(d, undo{workspace: k.Workspace, key: k.Key, cause: requestID})
	return err
}

func undoOnce(d *core.Decision, u undo) (*OnceResponse, error) {
	if err := CheckOnceKey(u.key); err != nil {
		return nil, err
	}
	resp, k := &OnceResponse{}, d.OnceKey(u.workspace, u.key)
	if k == nil {
		if err := checkOnceQuota(d, u.workspace, core.CodeBadRequest); err != nil {
			return nil, err
		}
		k = &state.OnceKey{Workspace: u.workspace, Key: u.key, EndedGenerations: max(u.generation-1, 0)}
		resp.Warning = fmt.Sprintf("The key %q had no record. Unless it has expired or was lost in a restore, check its spelling.", u.key)
	}
	if err := cmp.Or(checkNotRunning(d, k), checkNotRetrying(d, k), noteEarlierUsers(d, k)); err != nil {
		return nil, err
	}
	next := k.WithoutCall(state.OnceUndone, d.Now)
	next.IdempotencyKey = query.DeriveKey(query.OnceIdempotencyKey(k), "undone "+u.cause)
	next.UndoneBy = u.step
	gap := d.OnceGap(u.workspace) // there, each report stands for one lost generation
	isLost := u.step == "" && gap != nil && !isReleased(d, u.workspace, u.key, gap)
	if k.Status != state.OnceRefused && k.Status != state.OnceUndone || u.generation == k.Generation() || isLost {
		next.EndedGenerations, next.LastUndone = k.Generation(), k.Generation()
	}
	if k.Status == state.OnceSucceeded {
		resp.Warning = strings.TrimSpace(warnUnfinishedUsers(d, k, u.step) + "\n" + markRelatedKeys(d, k, u.step == ""))
	} else if k.Status == state.OnceFailed && !k.Resumes && u.step == "" {
		resp.Warning = "Its last call has failed, but may have had the effect, as when a response is lost. Check the receiver's records. If the effect remains, run: coflux once record --value VALUE " + query.ShellQuote(k.Key)
	}
	d.Put(next)
	resp.Generation = next.Generation()
	return resp, nil
}

// checkNotRetrying refuses to undo a key between the attempts of a call. The next one would repeat a
// request whose response was lost with a new idempotency key.
func checkNotRetrying(d *core.Decision, k *state.OnceKey) error {
	if k.Status != state.OnceFailed || k.Resumes {
		return nil
	}
	step := k.Owner().StepID()
	if next := d.LatestAttempt(step); next == nil || next.Result != nil || mustHoldOnce(d, next, k.Key) {
		return nil
	}
	return &core.Error{Code: core.CodeBadRequest, Message: fmt.Sprintf("the key %q is in use by step %s, which will try again, and may have had its effect", k.Key, step),
		Hint: "wait for it, or run 'coflux runs cancel " + step.String() + "'"}
}

// awaitUndo suspends e while the task that has ended the last generation may still fail, unless that
// task has made the call.
func awaitUndo(d *core.Decision, e *state.Execution, k *state.OnceKey) (suspended bool, err error) {
	step, _ := state.ParseStepID(k.UndoneBy)
	undoer := d.LatestAttempt(step)
	if undoer == nil || query.Outcome(&d.View, undoer.ID()) != nil || e.Interruption != nil || query.IsWithin(&d.View, e.ID().StepID(), step) {
		return false, nil
	}
	wait := state.Reference{Kind: state.KindExecution, ID: undoer.ID().String()}
	_, err = (&executions.Suspend{Session: e.Session, Execution: e.ID().String(), Handles: []state.Reference{wait}}).Decide(d)
	return true, err
}

// checkUndoSucceeded refuses the first call of a generation if the task that has ended the last one
// has failed since, as when a refund is refused.
func checkUndoSucceeded(d *core.Decision, k *state.OnceKey) error {
	step, ok := state.ParseStepID(k.UndoneBy)
	if !ok {
		return nil
	}
	if err := d.RequireUnpacked(k.Workspace, step.Run); err != nil || !hasUndoFailed(d, k) {
		return err
	}
	return &core.Error{Code: CodeOnceUnknown, Message: fmt.Sprintf("the effect of the key %q may remain, because the task that was to undo it has not succeeded (step %s)", k.Key, step),
		Hint: fmt.Sprintf("Find out what has happened. If the effect remains, rerun that task, "+
			"or keep the effect with: coflux once record --value VALUE %s\nIf it is gone, run: coflux %s",
			query.ShellQuote(k.Key), query.UndoCommand(k))}
}

// hasUndoFailed reports whether the task that has undone a key has ended without a value.
func hasUndoFailed(d *core.Decision, k *state.OnceKey) bool {
	step, _ := state.ParseStepID(k.UndoneBy)
	latest := d.LatestAttempt(step)
	if latest == nil { // its success would have cleared the field
		return k.UndoneBy != ""
	}
	outcome := query.Outcome(&d.View, latest.ID())
	return outcome != nil && outcome.Type != state.ResultValue
}

// isCalledBy reports whether a run is another run, or one of its descendants.
func isCalledBy(d *core.Decision, run, ancestor string) bool {
	for depth := 0; run != ancestor; depth++ {
		caller := d.CallerOfRun(run)
		if caller == nil || depth == query.MaxCallers {
			return false
		}
		run = caller.Run
	}
	return true
}
