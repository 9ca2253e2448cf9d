package state

import (
	"context"
	"encoding/json"
	"net/http"
	"strconv"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/bind"
	"github.com/coflux-mesh/coflux/node/api/values"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/node/value/preview"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/variables"
)

// Variables serves the variables of a workspace that have a value or a lock, by name.
func Variables(s *base.Service, w http.ResponseWriter, r *http.Request) (map[string]apitype.State, error) {
	id := r.PathValue("workspace")
	snap, err := s.ReadWorkspace(w, r, id)
	if err != nil {
		return nil, err
	}
	v, doc := snap.View, map[string]apitype.State{}
	add := func(name string) {
		if _, listed := doc[name]; !listed {
			doc[name] = newStateDoc(v, id, name)
		}
	}
	for base := range v.Lineage(id) {
		for x := range v.Variables(base.ID) {
			if x.Value != nil {
				add(x.Name)
			}
		}
	}
	for lock := range v.VariableQueues(id) {
		add(lock.Name)
	}
	return doc, nil
}

// Variable serves one variable with its current value and history. A name that was never used has
// no value.
func Variable(s *base.Service, w http.ResponseWriter, r *http.Request) (*apitype.State, error) {
	id, name := r.PathValue("workspace"), r.PathValue("name")
	snap, err := s.ReadWorkspace(w, r, id)
	if err != nil {
		return nil, err
	}
	if err := variables.CheckVariableName(name); err != nil {
		return nil, err
	}
	v := snap.View
	doc := newStateDoc(v, id, name)
	if doc.Current != nil {
		doc.Current.Content = NewExactValue(v, v.InheritedVariable(id, name).Value)
	}
	for x := range v.VariableHistory(id, name) {
		version := newStateVersion(x)
		version.Content = NewExactValue(v, x.Value)
		doc.History = append(doc.History, *version)
	}
	return &doc, nil
}

func newStateDoc(v *state.View, workspace, name string) (doc apitype.State) {
	if x := v.InheritedVariable(workspace, name); x != nil {
		doc.Current = newStateVersion(x)
	}
	for lock := range v.VariableQueue(workspace, name, 0) {
		if doc.LockedBy == nil {
			doc.LockedBy = apitype.OrNil(lock.Run)
		} else {
			doc.Waiting++
		}
	}
	return doc
}

func newStateVersion(x *state.Variable) *apitype.StateVersion {
	doc := &apitype.StateVersion{WorkspaceID: x.Workspace, Version: x.Version, Deleted: x.Value == nil, SetAt: x.SetAt,
		RunID: apitype.OrNil(x.Run), Workflow: apitype.OrNil(x.Workflow), SetBy: apitype.OrNil(x.SetBy)}
	if x.Value != nil {
		doc.Preview = preview.Arguments([]state.Value{*x.Value})
	}
	return doc
}

// NewExactValue returns the document from which Python reconstructs a value, or nil for nil.
func NewExactValue(v *state.View, value *state.Value) *apitype.ExactValue {
	if value == nil {
		return nil
	}
	text, _ := json.Marshal(values.NewValueDoc(v, value)) // never fails
	masked := value.Sealed != nil || value.Display != nil
	return &apitype.ExactValue{Value: text, Exact: value.ForDisplay().Pickle, Masked: masked}
}

// NewStateReads returns the variables that e's run has read, by name: the value read under the
// lock, or else the latest peek.
func NewStateReads(v *state.View, e *state.Execution) map[string]apitype.StateRead {
	reads, doc := map[string]*state.VariableRead{}, map[string]apitype.StateRead{}
	for read := range v.VariableReads(e.Run) {
		if lock := v.VariableLock(e.Run, e.Workspace, read.Name); lock == nil || lock.Read == 0 || lock.Read == read.Number {
			reads[read.Name] = read
		}
	}
	for name, read := range reads {
		doc[name] = apitype.StateRead{Content: NewExactValue(v, read.Value), FromClient: read.FromClient}
	}
	return doc
}

func SetVariable(s *base.Service, w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.SetStateRequest) error {
	var a bind.Argument
	rawValue := b.Raw("value") // null is a value, too
	switch isJSON := len(rawValue) > 0; {
	case req.Version != 0 && !isJSON && req.PythonValue == "":
	case req.Version != 0 || isJSON == (req.PythonValue != ""):
		b.Invalid("value", "the new value as JSON, unless pythonValue or version is given")
	case isJSON:
		a = bind.Parse(b, "value", []string{"json", string(rawValue)})
	default:
		a = bind.Parse(b, "pythonValue", []string{"value", req.PythonValue})
	}
	if err := b.Err(); err != nil {
		return err
	}
	if req.Version != 0 {
		return restoreVariable(s, w, r, req)
	}
	ctx, cancel := context.WithTimeout(r.Context(), base.ReadTimeout)
	defer cancel()
	if err := s.CheckWorkspace(ctx, r, req.WorkspaceID); err != nil {
		return err
	}
	if principal := base.PrincipalFromContext(r.Context()); a.RunsCode() && !principal.Allows(core.RoleWorker) {
		return &apitype.Error{Code: core.CodeForbidden, Message: "the value is a Python object, which can run arbitrary code when it is read: this also requires the permissions of the role worker, but " + principal.String() + " has the role " + principal.Role,
			Hint: "pass a value that JSON can represent, or use a token with the admin role"}
	}
	value, err := values.StoreArgument(r.Context(), s, a)
	if err != nil {
		return err
	}
	q := &variables.SetVariable{RequestID: req.RequestID, Workspace: req.WorkspaceID, Name: req.Name, Value: value}
	return s.ChangeWorkspace(w, r, q.Workspace, q, &q.RequestID)
}

// restoreVariable sets a variable to a value from its history. The stored value is reused, so it may
// be one that JSON cannot represent. The caller provides no code, and needs no further role.
func restoreVariable(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.SetStateRequest) error {
	base.RequestAuditRecord(r).AddSubject("version", strconv.FormatInt(req.Version, 10))
	snap, err := s.ReadWorkspace(w, r, req.WorkspaceID)
	if err != nil {
		return err
	}
	if err := variables.CheckVariableName(req.Name); err != nil {
		return err
	}
	for x := range snap.View.VariableHistory(req.WorkspaceID, req.Name) {
		if x.Version == req.Version && x.Value != nil {
			q := &variables.SetVariable{RequestID: req.RequestID, Workspace: req.WorkspaceID, Name: req.Name, Value: *x.Value}
			return s.ChangeWorkspace(w, r, q.Workspace, q, &q.RequestID)
		}
	}
	return &apitype.Error{Code: core.CodeNotFound, Message: "the history of state " + req.Name + " has no value with version " + strconv.FormatInt(req.Version, 10),
		Hint: "'coflux state history' lists the retained versions"}
}

func DeleteVariable(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.DeleteStateRequest) error {
	q := &variables.DeleteVariable{RequestID: req.RequestID, Workspace: req.WorkspaceID, Name: req.Name}
	return s.ChangeWorkspace(w, r, q.Workspace, q, &q.RequestID)
}
