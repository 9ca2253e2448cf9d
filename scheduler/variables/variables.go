package variables

import (
	"regexp"
	"slices"
	"unicode/utf8"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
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
	return core.Refuse(core.CodeBadRequest, "%.200q is not a valid state name: use 1 to 200 letters, digits and _.:@+=-, starting with a letter, a digit or _", name)
}

// SetVariable is a client's request to set a variable.
type SetVariable struct {
	// RequestID is an optional ULID. A duplicate request with the same ID has no effect.
	RequestID       string
	Workspace, Name string
	Value           state.Value
}

func (r *SetVariable) Decide(d *core.Decision) (core.WorkspaceResponse, error) {
	return changeVariable(d, r.RequestID, r.Workspace, r.Name, &r.Value)
}

// DeleteVariable is a client's request to delete a workspace's own value of a variable.
type DeleteVariable struct {
	RequestID, Workspace, Name string // as in SetVariable
}

func (r *DeleteVariable) Decide(d *core.Decision) (core.WorkspaceResponse, error) {
	return changeVariable(d, r.RequestID, r.Workspace, r.Name, nil)
}

// changeVariable sets a variable for a client, or deletes it if value is nil.
func changeVariable(
	d *core.Decision,
	requestID, workspace, name string,
	value *state.Value,
) (core.WorkspaceResponse, error) {
	if previous, err := d.PreviousResponse(requestID); previous != "" || err != nil {
		return core.WorkspaceResponse{WorkspaceID: previous}, err
	}
	if _, err := d.RequireWorkspace(workspace); err != nil {
		return core.WorkspaceResponse{}, err
	}
	if err := CheckVariableName(name); err != nil {
		return core.WorkspaceResponse{}, err
	}
	if holder := d.VariableHolder(workspace, name); holder != nil {
		err := core.Refuse(CodeLocked, "state %s is locked by %s, which would overwrite the change", name, query.DescribeRun(&d.View, holder.Run))
		err.Hint = "the lock is held until the run ends: first wait for it with 'coflux runs inspect --wait " + holder.Run + "', or cancel it with 'coflux runs cancel " + holder.Run + "'"
		return core.WorkspaceResponse{}, err
	}
	if value != nil {
		if err := checkVariable(d, workspace, name, value); err != nil {
			return core.WorkspaceResponse{}, err
		}
	} else if own := d.Variable(workspace, name); own == nil || own.Value == nil {
		err := core.Refuse(core.CodeNotFound, "state %s has no value in this workspace", name)
		if base := d.InheritedVariable(workspace, name); base != nil {
			err.Hint = "the value is inherited from workspace " + d.Workspace(base.Workspace).Name
		}
		return core.WorkspaceResponse{}, err
	}
	d.AddVersion(&state.Variable{Workspace: workspace, Name: name, Value: value, SetBy: d.Author()})
	d.StoreResponse(requestID, workspace)
	return core.WorkspaceResponse{WorkspaceID: workspace}, nil
}

// checkVariable returns an error if the variable cannot be set to value.
func checkVariable(d *core.Decision, workspace, name string, value *state.Value) error {
	size := query.ContentSize(value)
	transient := len(query.StreamsIn([]state.Value{*value})) > 0
	for _, ref := range value.References {
		transient = transient || ref.Kind != "fragment"
	}
	switch {
	case transient:
		return core.Refuse(core.CodeBadRequest, "state %s cannot hold a handle, a stream, a file or an asset, because those are deleted with their run: store the result or the bytes instead", name)
	case size > query.MaxVariableBytes:
		return core.Refuse(core.CodeTooLarge, "the value of state %s is %d bytes: the maximum is %d MiB. Store the data elsewhere, and its location in the state", name, size, query.MaxVariableBytes>>20)
	case query.StoredSize(*value) > query.MaxUncommittedBytes:
		return core.Refuse(core.CodeTooLarge, "the value of state %s has %d separately stored parts, such as bytes or arrays, which is too many: combine them", name, len(value.References))
	}
	if own := d.Variable(workspace, name); own != nil && own.Value != nil {
		return nil
	}
	if d.VariableCount(workspace) >= query.MaxVariables {
		return core.Refuse(core.CodeTooLarge, "state %s cannot be added, because the workspace has the maximum of %d state values: delete some with 'coflux state delete'", name, query.MaxVariables)
	}
	return nil
}

// ExpireVariable removes a variable's history up to an expired deletion, which frees its blobs.
func ExpireVariable(d *core.Decision) {
	deletion := d.OldestVariableDeletion()
	for _, x := range slices.Collect(d.VariableHistory(deletion.Workspace, deletion.Name)) {
		if x.Version <= deletion.Version {
			d.Delete(x)
		}
	}
}
