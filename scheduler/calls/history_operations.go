package calls

import (
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// Journal lists the questions, sends and event waits of a step's earlier attempts.
type Journal struct {
	// Recurrence is the RecurrenceStart of the attempt, on which the names of operations depend.
	Recurrence int         `codec:"r,omitempty"`
	Operations []Operation `codec:"o,omitempty"`
	// Decided has the operations whose outcome was decided before the latest change.
	Decided []Operation `codec:"d,omitempty"`
	// Passed means that a strict run may return without those. Only migrate.History sets it.
	Passed bool `codec:"-"`
	// Task is the number of the step if it is a task. Only Decided is then compared.
	Task int `codec:"t,omitempty"`
}

// Operation is a question, a send of an event, or a wait for one.
type Operation struct {
	Kind OperationKind `codec:"k"`
	// Names identify the operation across attempts. Any one of them is enough.
	Names []string `codec:"n"`
	// Expected reports that a deterministic replay makes it again. Changed reports that it would, but
	// the code has just changed. The other fields are set only in these cases.
	Expected bool `codec:"e,omitempty"`
	Changed  bool `codec:"c,omitempty"`
	// ByGenerator reports that the generator of a map has made it, so a replay may not get that far.
	ByGenerator bool `codec:"g,omitempty"`
	// Subject is the key of the event, or the start of the question's template.
	Subject string `codec:"s,omitempty"`
	// Values are the question's small placeholders.
	Values []state.Value `codec:"v,omitempty"`
	// Decision is set only in Journal.Decided.
	Decision *Decision `codec:"d,omitempty"`
}

// Decision describes a question that was answered, or a wait that has ended.
type Decision struct {
	// Input is the number of its input.
	Input int `codec:"i"`
	// Follows is the step of the last of History.ChangedCalls before it, or 0.
	Follows  int  `codec:"f,omitempty"`
	TimedOut bool `codec:"t,omitempty"`
}

// OperationKind is the Python name of an operation.
type OperationKind string

// The kinds of operations.
const (
	OperationAsk  OperationKind = "Prompt"
	OperationSend OperationKind = "send_event"
	OperationWait OperationKind = "wait_for_event"
)

// maxShownBytes limits the template and each placeholder in an Operation.
const maxShownBytes = 200

func questionOperation(template string, placeholders []state.Placeholder, names ...string) Operation {
	o := Operation{Kind: OperationAsk, Subject: strings.ToValidUTF8(template[:min(len(template), maxShownBytes)], "")}
	o.Names = slices.DeleteFunc(names, func(name string) bool { return name == "" })
	for _, p := range placeholders {
		if references, _ := p.Value.SplitExtras(); len(p.Value.Data) > 0 && len(p.Value.Data) <= maxShownBytes && len(references) == 0 {
			o.Values = append(o.Values, p.Value)
		}
	}
	return o
}

// Question returns the operation of a request by the workflow.
func (j *Journal) Question(r *SubmitInput) Operation {
	return questionOperation(r.Template, r.Placeholders, r.inputKey(j.caller()), r.FormerKey, r.Alias)
}

// Send returns the operation of a request by the workflow.
func (j *Journal) Send(r *EmitEvent) Operation {
	return Operation{Kind: OperationSend, Names: []string{r.identityIn(stepEventScope(j.caller()))}, Subject: r.Key}
}

// EventWait returns the operation of a wait. It stands for all waits with the key, because their
// number depends on timing.
func EventWait(key string) Operation {
	return Operation{Kind: OperationWait, Names: []string{"wait " + key}, Subject: key}
}

func (j *Journal) caller() *state.Execution {
	return &state.Execution{Step: max(j.Task, 1), RecurrenceStart: j.Recurrence}
}

type positionedOperation struct {
	Operation
	at position
}

// operations collects the operations of a workflow. Like calls, they are expected again until
// that part of the history is discarded.
type operations []positionedOperation

// inputOperation returns the operation that has created an input, and reports whether an equal
// operation finds that input again.
func inputOperation(in *state.Input) (o Operation, repeats bool) {
	alias, _, _ := strings.Cut(in.Alias, " ")
	o = questionOperation(in.Template, in.Placeholders, in.Key, alias)
	if in.Event != nil {
		o = EventWait(in.Event.Key)
	}
	// A handle or a file in a question may be a different one after a retry.
	return o, len(o.Names) > 0 && !slices.ContainsFunc(in.Placeholders, func(p state.Placeholder) bool {
		return p.Value.Local || slices.ContainsFunc(p.Value.References, func(r state.Reference) bool { return r.Kind != "fragment" })
	})
}

func (list *operations) addInput(in *state.Input, at position, expected bool) {
	o, repeats := inputOperation(in)
	o.Expected = expected && repeats
	*list = append(*list, positionedOperation{o, at})
}

// add appends the operations of an attempt.
func (list *operations) add(v *state.View, e *state.Execution) {
	for sent := range v.SentEvents(e.ID()) {
		o := Operation{Kind: OperationSend, Names: []string{sent.Call}, Expected: true, Subject: sent.Key}
		*list = append(*list, positionedOperation{o, position{e.Attempt, sent.Request}})
	}
	if v.Run(e.Run).Inputs == 0 {
		return
	}
	own, expected := map[string]bool{}, map[string]bool{}
	for _, o := range *list {
		for _, name := range o.Names {
			own[name], expected[name] = true, expected[name] || o.Expected
		}
	}
	for in := range v.InputsByExecution(e.ID()) {
		list.addInput(in, position{e.Attempt, in.Request}, true)
	}
	for h := range v.Hits(e.ID()) {
		id, ok := state.ParseInputID(h.Input)
		if !ok || v.Input(id) == nil {
			continue
		}
		// It is a question of another step or recurrence, or an operation that is expected once more.
		in := v.Input(id)
		if o, _ := inputOperation(in); len(o.Names) > 0 && !expected[o.Names[0]] && (own[o.Names[0]] || in.Event == nil) {
			list.addInput(in, position{e.Attempt, h.Request}, own[o.Names[0]])
			expected[o.Names[0]] = true
		}
	}
}

// drop stops expecting the operations from one position up to another, which may be nil.
func (list operations) drop(from position, until *position) {
	for i, o := range list {
		if (o.Expected || o.Changed) && o.at.compare(from) >= 0 && (until == nil || o.at.compare(*until) < 0) {
			list[i].Operation = Operation{Kind: o.Kind, Names: o.Names}
		}
	}
}

// markChanged stops expecting the operations, but keeps them for one attempt: a check of the new code
// compares them, and a function that has just become strict owes them.
func (list operations) markChanged() {
	for i, o := range list {
		list[i].Expected, list[i].Changed = false, o.Expected
	}
}

// forgetChanged drops the operations that markChanged has kept.
func (list operations) forgetChanged() {
	for i, o := range list {
		if o.Changed {
			list[i].Operation = Operation{Kind: o.Kind, Names: o.Names}
		}
	}
}

// journal returns the journal of an attempt. A task has one only for its decisions, because it may
// repeat its other operations.
func (r *replay) journal(e *state.Execution, calls []ChangedCall) *Journal {
	j := &Journal{Recurrence: e.RecurrenceStart, Decided: r.decidedOperations(calls)}
	if !r.isRoot {
		if len(j.Decided) == 0 || r.v.Step(e.ID().StepID()).Items > 0 {
			return nil
		}
		j.Task = e.Step
		r.operations.drop(position{}, nil)
	}
	r.operations.drop(position{}, &r.checkpointAt)
	for _, c := range r.calls {
		if len(r.operations) > 0 && wasRerun(r.v, c.firstExecution(), r.asOf) { // as for calls
			r.operations.drop(c.at, nil)
			break
		}
	}
	slices.SortStableFunc(r.operations, func(a, b positionedOperation) int { return a.at.compare(b.at) })
	for _, o := range r.operations {
		o.ByGenerator = r.byGenerator[o.at]
		j.Operations = append(j.Operations, o.Operation)
	}
	return j
}
