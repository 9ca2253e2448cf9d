package calls

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// Size limits of a prompt.
const (
	MaxInputText        = 128 << 10 // bytes of template, schema, initial answer, title, key and labels together
	MaxPlaceholders     = 100
	maxPlaceholderBytes = 256 << 10 // as counted by SizeOf; the whole input is rewritten with its response
)

// SubmitInput requests human input on behalf of a running execution. Schema and Initial were
// validated when the request was received.
type SubmitInput struct {
	// Session is the fencing token of the agent that runs Execution.
	Session, Execution string
	// Number is the sequence number of the request within Execution, from 1. It identifies
	// duplicates.
	Number int64
	// Key identifies an equivalent input of the run, which is reused. If Key is empty, a new input
	// is always created.
	Key string
	// FormerKey is the value of Key in the first storage format, if that differs. With Ordinal, it is the
	// key under which a run with the old defaults may have shared the answer.
	FormerKey string `codec:",omitempty"`
	// Alias is Key computed from the canonical keys of the placeholders, or "" if they have none.
	Alias string `codec:",omitempty"`
	// Ordinal is set for a question whose answer is not shared. It is the question's position, from
	// 1, among the questions with this Key that Execution asks. Only other attempts of the same
	// step and recurrence can reuse the input.
	Ordinal int `codec:",omitempty"`

	Template     string
	Placeholders []state.Placeholder
	Schema       string
	Initial      []byte
	Title        string
	Actions      []string
	Requires     state.Tags
}

// InputResponse identifies the input that was created or answered.
type InputResponse struct {
	InputID string `codec:"i,omitempty"`
	// Repeated reports that SubmitInput has reused the input that the request names.
	Repeated bool `codec:"wr,omitempty"`
}

func (r *SubmitInput) SessionField() *string { return &r.Session }

func (r *SubmitInput) Decide(d *core.Decision) (InputResponse, error) {
	if r.Number < 1 {
		return InputResponse{}, core.Refuse(core.CodeBadRequest, "an execution's requests are numbered from 1, not %d",
			r.Number)
	}
	caller, err := d.LiveExecution(r.Session, r.Execution)
	if caller == nil {
		return InputResponse{}, err
	}
	if in := d.InputByCause(caller.ID(), r.Number); in != nil {
		return InputResponse{
			InputID: in.ID().String(),
		}, nil // a duplicate; checked after fencing so that a fenced execution gets no response
	}
	if h := d.Hit(caller.ID(), r.Number); h != nil {
		return InputResponse{InputID: h.Input}, nil
	}
	if err != nil {
		return InputResponse{}, err
	}
	if err := r.check(); err != nil {
		return InputResponse{}, err
	}
	placeholders := slices.SortedFunc(slices.Values(r.Placeholders), func(a, b state.Placeholder) int { return strings.Compare(a.Name, b.Name) })
	for i := range placeholders {
		if placeholders[i].Value, err = d.Resolve(caller.Workspace, placeholders[i].Value); err != nil {
			return InputResponse{}, err
		}
	}
	key := r.inputKey(caller)
	alias := inputAlias(d, caller, r)
	existing := findInput(d, caller, key, d.InputByKey)
	useFallbackKeys := existing == nil && (r.Ordinal == 0 || r.FormerKey != "")
	if useFallbackKeys {
		existing = cmp.Or(findInput(d, caller, r.FormerKey, d.InputByKey), findInput(d, caller, alias, d.InputByAlias))
	}
	if existing != nil {
		if !useFallbackKeys && !r.matches(existing, placeholders, wasReworded(d, existing, caller)) {
			return InputResponse{}, core.Refuse(
				core.CodeInputMismatch,
				"the run already has a different question with key %q, input %s: the template, placeholders, schema or requires differ",
				r.Key, existing.ID())
		}
		d.Put(&state.Hit{Parent: caller.ID().String(), Request: r.Number, Input: existing.ID().String()})
		return InputResponse{InputID: existing.ID().String()}, nil
	}
	isEqual := func(in *state.Input) bool {
		return r.Key != "" && (in.Key == r.Key || strings.HasPrefix(in.Key, r.Key+" (step "))
	}
	if err := checkMovedDecision(d, caller, r.Key, isEqual); err != nil {
		return InputResponse{}, err
	}
	if r.Ordinal != 0 {
		alias = "" // the next equal question must not find this one
	}
	run := *d.Run(caller.Run)
	run.Inputs++
	in := &state.Input{Run: run.ID, Number: run.Inputs, Workspace: caller.Workspace, Execution: caller.ID().String(), Request: r.Number, Key: key, Alias: alias,
		Template: r.Template, Placeholders: placeholders, Schema: r.Schema, Initial: r.Initial, Title: r.Title, Actions: r.Actions,
		Requires: r.Requires, CreatedAt: d.Now}
	d.Put(&run)
	d.Put(in)
	return InputResponse{InputID: in.ID().String()}, nil
}

// inputKey returns the key under which the input is stored.
func (r *SubmitInput) inputKey(caller *state.Execution) string {
	if r.Ordinal == 0 {
		return r.Key
	}
	return fmt.Sprintf("%s (step %d, recurrence %d, ask %d)", r.Key, caller.Step, caller.RecurrenceStart, r.Ordinal)
}

func (r *SubmitInput) check() error {
	size := len(r.Template) + len(r.Schema) + len(r.Initial) + len(r.Title) + len(r.Key) + len(r.Alias)
	for _, label := range r.Actions {
		size += len(label)
	}
	placeholderBytes := query.SizeOf(placeholderValues(r.Placeholders))
	for _, p := range r.Placeholders {
		placeholderBytes += len(p.Name)
	}
	switch {
	case r.Template == "":
		return core.Refuse(core.CodeBadRequest, "a prompt requires a template")
	case size > MaxInputText:
		return core.Refuse(core.CodeTooLarge, "the prompt's text fields total %d bytes: the maximum is %d. Pass long text in a placeholder", size, MaxInputText)
	case len(r.Placeholders) > MaxPlaceholders:
		return core.Refuse(core.CodeTooLarge, "a prompt can have at most %d placeholders, not %d: combine some of them", MaxPlaceholders, len(r.Placeholders))
	case placeholderBytes > maxPlaceholderBytes:
		return core.Refuse(core.CodeTooLarge, "the prompt's placeholders total %d bytes: the maximum is %d. Combine them, or show the data as an asset", placeholderBytes, maxPlaceholderBytes)
	case strings.ContainsRune(r.Key, 0):
		return core.Refuse(core.CodeBadRequest, "a prompt key must not contain NUL")
	case len(r.Actions) != 0 && len(r.Actions) != 2:
		return core.Refuse(core.CodeBadRequest, "a prompt's actions must be two labels, one to respond and one to dismiss")
	}
	if err := query.CheckTags(r.Requires); err != nil {
		return core.Refuse(core.CodeBadRequest, "requires: %s", err)
	}
	return nil
}

func placeholderValues(placeholders []state.Placeholder) []state.Value {
	values := make([]state.Value, 0, len(placeholders))
	for _, p := range placeholders {
		values = append(values, p.Value)
	}
	return values
}

// findInput returns the run's input with the given key, from the execution's workspace or the
// nearest workspace that it inherits from.
func findInput(d *core.Decision, caller *state.Execution, key string, find func(run, workspace, key string) *state.Input) *state.Input {
	if key == "" {
		return nil
	}
	for w := range d.Lineage(caller.Workspace) {
		if in := find(caller.Run, w.ID, key); in != nil {
			return in
		}
	}
	return nil
}

// wasReworded reports whether an input was created by another version of the caller's function.
func wasReworded(d *core.Decision, in *state.Input, caller *state.Execution) bool {
	id, _ := state.ParseExecutionID(in.Execution)
	asker := d.Execution(id)
	return asker.Module == caller.Module && asker.Target == caller.Target && codeDiffers(asker, caller)
}

// matches reports whether in asks the same question as r. The title, actions and initial answer may
// differ, and the template too if the code has changed; the original input's values are kept.
func (r *SubmitInput) matches(in *state.Input, placeholders []state.Placeholder, codeChanged bool) bool {
	return (in.Template == r.Template || codeChanged) && in.Schema == r.Schema && in.Requires.Canonical() == r.Requires.Canonical() &&
		equalPlaceholders(in.Placeholders, placeholders)
}

func equalPlaceholders(a, b []state.Placeholder) bool {
	key := func(v state.Value) string {
		return query.ArgumentsKey("", "", query.Params{All: true}, []state.Value{v})
	}
	return slices.EqualFunc(a, b, func(a, b state.Placeholder) bool {
		return a.Name == b.Name && (key(a.Value) == key(b.Value) || a.Value.Canonical != "" && a.Value.Canonical == b.Value.Canonical)
	})
}

// RespondInput is an external request that answers an open input. The value was validated on
// receipt against the schema, which never changes.
type RespondInput struct {
	// RequestID is a ULID. A duplicate request with the same ID is accepted again.
	RequestID string
	Input     string
	Value     state.Value
}

func (r *RespondInput) Decide(d *core.Decision) (InputResponse, error) {
	value := r.Value
	value.References = nil // plain JSON
	return respond(d, r.RequestID, r.Input, &state.Response{Type: state.ResponseValue, Value: &value})
}

// DismissInput is an external request that closes an open input without an answer.
type DismissInput struct {
	RequestID, Input string // as in RespondInput
}

func (r *DismissInput) Decide(d *core.Decision) (InputResponse, error) {
	return respond(d, r.RequestID, r.Input, &state.Response{Type: state.ResponseDismissed})
}

// respond closes an input for an external request. The request ID is stored in the response itself
// (../RULES.md 2).
func respond(d *core.Decision, requestID, input string, response *state.Response) (InputResponse, error) {
	id, ok := state.ParseInputID(input)
	if p := d.PackByRun(id.Run); p != nil {
		if err := d.RequireUnpacked(p.Workspace, id.Run); err != nil {
			return InputResponse{}, err
		}
	}
	in := d.Input(id)
	if !ok || in == nil || in.Event != nil {
		return InputResponse{}, core.Refuse(core.CodeNotFound, "input %s does not exist", input)
	}
	if r := in.Response; r != nil && (requestID == "" || r.RequestID != requestID || r.Type != response.Type) {
		return InputResponse{}, alreadyResponded(in)
	}
	if in.Response == nil {
		if _, err := d.RecordedResponse(requestID); err != nil {
			return InputResponse{}, err
		}
		response.RequestID, response.CreatedBy = requestID, d.Creator()
		d.EndInput(in, response)
	}
	return InputResponse{InputID: input}, nil
}

func alreadyResponded(in *state.Input) *core.Error {
	outcome := map[state.ResponseType]string{state.ResponseValue: "was already answered", state.ResponseDismissed: "was already dismissed",
		state.ResponseCancelled: "was already cancelled"}[in.Response.Type]
	return core.Refuse(core.CodeAlreadyResponded, "input %s %s", in.ID(), outcome)
}

// IsAwaited reports whether an execution has submitted the input or has waited for it, and that
// execution or one of its later attempts is unfinished.
func IsAwaited(v *state.View, id state.InputID) bool {
	seen := map[state.ExecutionID]bool{} // attempts form chains; visit each once
	for d := range v.InputWaits(id) {
		waiter, _ := state.ParseExecutionID(d.Execution)
		for e := v.Execution(waiter); e != nil && !seen[e.ID()]; {
			if seen[e.ID()] = true; e.Result == nil {
				return true
			}
			if e.Result.Retry > e.Attempt {
				e = v.Execution(state.ExecutionID{Run: e.Run, Step: e.Step, Attempt: e.Result.Retry})
			}
		}
	}
	in := v.Input(id)
	return in != nil && in.Event == nil && isSubmitted(v, in)
}

// isSubmitted reports whether the step of a question is unfinished, and has submitted it since its latest
// rerun or recurrence.
func isSubmitted(v *state.View, in *state.Input) bool {
	asker, _ := state.ParseExecutionID(in.Execution)
	latest := latestInWorkspace(v, asker.StepID(), in.Workspace)
	if latest == nil || latest.Result != nil {
		return false
	}
	var attempts []state.ExecutionID
	for e := latest; e != nil && e.RecurrenceStart == latest.RecurrenceStart; e = query.PredecessorOf(v, e) {
		if e.ID() == asker {
			return true
		}
		attempts = append(attempts, e.ID())
	}
	name := in.ID().String()
	for _, attempt := range attempts {
		for h := range v.Hits(attempt) {
			if h.Input == name {
				return true
			}
		}
	}
	return false
}

func latestInWorkspace(v *state.View, step state.StepID, workspace string) *state.Execution {
	latest := v.LatestAttempt(step)
	if latest == nil || latest.Workspace == workspace {
		return latest
	}
	for e := range v.AttemptsBefore(latest.ID()) {
		if e.Workspace == workspace {
			return e
		}
	}
	return nil
}
