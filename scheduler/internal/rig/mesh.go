package rig

import (
	"fmt"

	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

func (r *Rig) WantSchema(want int) {
	r.Helper()
	if got := r.Store.View().Schema(); got != want {
		r.Errorf("the schema number is %d, want %d", got, want)
	}
}

// Migrate converts stored data like a new leader, and returns the number of entries that it took.
func (r *Rig) Migrate() (entries int) {
	r.Helper()
	in := core.Input{Now: r.Now, Random: r.IDs, Log: func(message string, args ...any) { r.Error(message, args) }}
	err := scheduler.Migrate(r.Store, in, func(entry []byte) error {
		entries++
		return r.Store.Apply(entry)
	})
	if err != nil {
		r.Fatal(err)
	}
	return entries
}

// Token creates a token on behalf of a principal (nil for the mesh itself), and returns the new
// token's principal.
func (r *Rig) Token(principal *core.Principal, role, project string, workspaces ...string) *core.Principal {
	r.Helper()
	id := r.OKAs(principal, r.NewToken(role, project, workspaces...)).TokenID
	p := core.TokenPrincipal(r.Store.View().Token(id))
	return &p
}

func (r *Rig) NewToken(role, project string, workspaces ...string) *auth.CreateToken {
	return &auth.CreateToken{Hash: fmt.Sprintf("%064x", r.IDs.Uint64()), Role: role, Project: project, Workspaces: workspaces}
}

func (r *Rig) OnBehalfOf(principal *core.Principal, q core.Request) core.Request {
	if principal == nil {
		return q
	}
	return &scheduler.Authenticated{By: *principal, Request: q}
}

// OKAs is like OK, on behalf of a principal unless that is nil.
func (r *Rig) OKAs[R any](principal *core.Principal, q core.RequestFor[R]) R {
	r.Helper()
	return r.Accepted(r.OnBehalfOf(principal, q)).To(q).Response
}

// NewWorkspace creates a workspace and returns its ID.
func (r *Rig) NewWorkspace(project, name, base string) string {
	r.Helper()
	return r.OK(&workspaces.CreateWorkspace{Project: project, Name: name, Base: base}).WorkspaceID
}

// RefusedWithDetail commits one request that must be refused with the given field and reason.
func (r *Rig) RefusedWithDetail(field, reason string, request core.Request) {
	r.Helper()
	err := r.Step(request)[0].Err
	if err == nil || err.Code != core.CodeBadRequest || err.Details[field] != reason {
		r.Errorf("%s %+v returned %v, want detail %s: %s", scheduler.Name(request), request, err, field, reason)
	}
}
