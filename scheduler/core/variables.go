package core

import (
	"regexp"
	"slices"
	"unicode/utf8"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// Limits on variables, which the user-facing API calls state.
const (
	// MaxVariableBytes is the maximum size of a value, including its blobs.
	MaxVariableBytes = 16 << 20
	// MaxVariables is the maximum number of variables with a value in a workspace.
	MaxVariables = 10_000
	// MaxVariableVersions is the number of versions retained per variable.
	MaxVariableVersions = 20
	// DeletedVariableRetention is how long the history of a deleted variable is kept, in
	// milliseconds.
	DeletedVariableRetention = 30 * 24 * 3600 * 1000
	// MaxRunVariables limits the number of locks per run, and MaxUncommittedBytes limits the total
	// size of a run's writes as counted by storedSize, because one log entry commits them all.
	MaxRunVariables     = 100
	MaxUncommittedBytes = 192 << 10
)

// CodeLocked means that a run holds the lock of a variable.
const CodeLocked = "locked"

// variableNamePattern matches names that are also valid as a segment of a URL path.
// The length is checked separately, because a counted repetition would compile to megabytes.
var variableNamePattern = regexp.MustCompile(`^[\pL\pN_][\pL\pN_.:@+=-]*$`)

// CheckVariableName returns an error if name is not a valid name for a variable.
func CheckVariableName(name string) error {
	if utf8.RuneCountInString(name) <= 200 && variableNamePattern.MatchString(name) {
		return nil
	}
	return Refuse(CodeBadRequest, "%.200q is not a valid state name: use 1 to 200 letters, digits and _.:@+=-, starting with a letter, a digit or _", name)
}

// SetVariable is a client's request to set a variable.
type SetVariable struct {
	// RequestID is an optional ULID. A duplicate request with the same ID has no effect.
	RequestID       string
	Workspace, Name string
	Value           state.Value
}

func (r *SetVariable) Decide(d *Decision) (Response, error) {
	return d.changeVariable(r.RequestID, r.Workspace, r.Name, &r.Value)
}

// DeleteVariable is a client's request to delete a workspace's own value of a variable.
type DeleteVariable struct {
	RequestID, Workspace, Name string // as in SetVariable
}

func (r *DeleteVariable) Decide(d *Decision) (Response, error) {
	return d.changeVariable(r.RequestID, r.Workspace, r.Name, nil)
}

// changeVariable sets a variable for a client, or deletes it if value is nil.
func (d *Decision) changeVariable(requestID, workspace, name string, value *state.Value) (Response, error) {
	if previous, err := d.PreviousResponse(requestID); previous != "" || err != nil {
		return Response{WorkspaceID: previous}, err
	}
	if _, err := d.RequireWorkspace(workspace); err != nil {
		return Response{}, err
	}
	if err := CheckVariableName(name); err != nil {
		return Response{}, err
	}
	if holder := d.VariableHolder(workspace, name); holder != nil {
		err := Refuse(CodeLocked, "state %s is locked by %s, which would overwrite the change", name, DescribeRun(&d.View, holder.Run))
		err.Hint = "the lock is held until the run ends: first wait for it with 'coflux runs inspect --wait " + holder.Run + "', or cancel it with 'coflux runs cancel " + holder.Run + "'"
		return Response{}, err
	}
	if value != nil {
		if err := d.checkVariable(workspace, name, value); err != nil {
			return Response{}, err
		}
	} else if own := d.Variable(workspace, name); own == nil || own.Value == nil {
		err := Refuse(CodeNotFound, "state %s has no value in this workspace", name)
		if base := d.InheritedVariable(workspace, name); base != nil {
			err.Hint = "the value is inherited from workspace " + d.Workspace(base.Workspace).Name
		}
		return Response{}, err
	}
	d.addVersion(&state.Variable{Workspace: workspace, Name: name, Value: value, SetBy: d.Author()})
	d.StoreResponse(requestID, workspace)
	return Response{WorkspaceID: workspace}, nil
}

// checkVariable returns an error if the variable cannot be set to value.
func (d *Decision) checkVariable(workspace, name string, value *state.Value) error {
	size := ContentSize(value)
	transient := len(StreamsIn([]state.Value{*value})) > 0
	for _, ref := range value.References {
		transient = transient || ref.Kind != "fragment"
	}
	switch {
	case transient:
		return Refuse(CodeBadRequest, "state %s cannot hold a handle, a stream, a file or an asset, because those are deleted with their run: store the result or the bytes instead", name)
	case size > MaxVariableBytes:
		return Refuse(CodeTooLarge, "the value of state %s is %d bytes: the maximum is %d MiB. Store the data elsewhere, and its location in the state", name, size, MaxVariableBytes>>20)
	case storedSize(*value) > MaxUncommittedBytes:
		return Refuse(CodeTooLarge, "the value of state %s has %d separately stored parts, such as bytes or arrays, which is too many: combine them", name, len(value.References))
	}
	if own := d.Variable(workspace, name); own != nil && own.Value != nil {
		return nil
	}
	if d.VariableCount(workspace) >= MaxVariables {
		return Refuse(CodeTooLarge, "state %s cannot be added, because the workspace has the maximum of %d state values: delete some with 'coflux state delete'", name, MaxVariables)
	}
	return nil
}

// addVersion makes x the committed version of its variable, and trims the history.
func (d *Decision) addVersion(x *state.Variable) {
	history := slices.Collect(d.VariableHistory(x.Workspace, x.Name))
	x.Version, x.SetAt = 1, d.Now
	if len(history) > 0 {
		x.Version = history[0].Version + 1
	}
	if hadValue := len(history) > 0 && history[0].Value != nil; hadValue && x.Value == nil {
		d.Put(&state.VariableCount{Workspace: x.Workspace, Values: d.VariableCount(x.Workspace) - 1})
	} else if !hadValue && x.Value != nil {
		d.Put(&state.VariableCount{Workspace: x.Workspace, Values: d.VariableCount(x.Workspace) + 1})
	}
	for _, old := range history[min(len(history), MaxVariableVersions-1):] {
		d.Delete(old)
	}
	d.Put(x)
}

func NextVariableExpiry(v *state.View) int64 {
	if deletion := v.OldestVariableDeletion(); deletion != nil {
		return deletion.SetAt + DeletedVariableRetention
	}
	return 0
}

// ExpireVariable removes a variable's history up to an expired deletion, which frees its blobs.
func (d *Decision) ExpireVariable() {
	deletion := d.OldestVariableDeletion()
	for _, x := range slices.Collect(d.VariableHistory(deletion.Workspace, deletion.Name)) {
		if x.Version <= deletion.Version {
			d.Delete(x)
		}
	}
}

// DescribeRun returns a run's ID and workflow, as in "run R (shop/order)".
func DescribeRun(v *state.View, id string) string {
	if run := v.Run(id); run != nil {
		return "run " + id + " (" + run.Module + "/" + run.Target + ")"
	}
	return "run " + id
}
