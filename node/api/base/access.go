package base

import (
	"cmp"
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/coflux-mesh/coflux/node/api/bind"
	"github.com/coflux-mesh/coflux/node/api/openid"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/code/definition"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// Permission is the access that a route requires: a role, and whether the role must cover the whole
// mesh rather than individual workspaces.
type Permission struct {
	Role     string
	MeshWide bool
}

var (
	PermOpen        = Permission{"none", false}
	PermSuper       = Permission{"super", true} // only the super token
	PermRead        = Permission{core.RoleRead, false}
	PermDesk        = Permission{core.RoleDesk, false} // the only permission of the desk roles
	PermSubmit      = Permission{core.RoleSubmit, false}
	PermWorker      = Permission{core.RoleWorker, false}
	PermOperate     = Permission{core.RoleOperate, false}
	PermAdmin       = Permission{core.RoleAdmin, false}
	PermOperateMesh = Permission{core.RoleOperate, true}
	PermAdminMesh   = Permission{core.RoleAdmin, true}
)

type (
	principalKey struct{}
	forwardedKey struct{}
)

// PrincipalFromContext returns the authenticated client stored in ctx. If there is none, it returns
// a principal with no permissions.
func PrincipalFromContext(ctx context.Context) core.Principal {
	p, ok := ctx.Value(principalKey{}).(core.Principal)
	if !ok {
		return core.Principal{Name: "nobody"}
	}
	return p
}

// MarkForwarded marks a request as forwarded by another node of the mesh. Its token, if any, is
// checked again. A request without a token is accepted only if the forwarding node declares that it
// does not require one.
func MarkForwarded(r *http.Request) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), forwardedKey{}, true))
}

func IsForwarded(r *http.Request) bool {
	marked, _ := r.Context().Value(forwardedKey{}).(bool)
	return marked
}

// Authorize checks that the caller has the required permission, and returns the request with the
// caller's principal in its context.
func (s *Service) Authorize(r *http.Request, required Permission) (*http.Request, error) {
	if required == PermOpen {
		return r, nil
	}
	if required == PermSuper && !s.isSuperToken(s.requestToken(r)) {
		return nil, &apitype.Error{Code: core.CodeForbidden, Message: "this requires the super token",
			Hint: "send it as Authorization: Bearer TOKEN; the node verifies it against --super-token-hash"}
	}
	principal, err := s.Authenticate(r)
	if err != nil {
		return nil, err
	}
	RequestAuditRecord(r).SetPrincipal(principal)
	if required != PermSuper {
		err = principal.CheckRole(required.Role)
	}
	if err == nil && required.MeshWide && !principal.CanAccessAll("") {
		err = principal.OutOfScope("the whole mesh")
	}
	if err != nil {
		return nil, err
	}
	RequestBody(r).SetSender(cmp.Or(principal.Token, principal.Name))
	return r.WithContext(context.WithValue(r.Context(), principalKey{}, principal)), nil
}

// Authenticate identifies the client that makes a request. An invalid token is refused even if no
// token is required.
func (s *Service) Authenticate(r *http.Request) (principal core.Principal, err error) {
	bearerToken := s.requestToken(r)
	allowAnonymous := !s.NeedsToken || IsForwarded(r) && r.Header.Get(AnonymousHeader) != ""
	switch {
	case bearerToken == "" && r.Header.Get("Authorization") == "" && allowAnonymous:
		return core.Unlimited("anonymous"), nil
	case bearerToken == "":
		return principal, &apitype.Error{Code: core.CodeUnauthorized, Message: "this mesh needs a token", Hint: "log in with 'coflux login', or set COFLUX_TOKEN; programs send it as Authorization: Bearer TOKEN. Administrators create tokens with 'coflux tokens create'; to get the first token, run 'coflux-node admin-token' on a node"}
	case s.isSuperToken(bearerToken):
		return core.Unlimited("the super token"), nil
	case openid.IsJWT(bearerToken):
		return s.authenticateOpenID(r, bearerToken)
	}
	bearerToken, visitor, _ := strings.Cut(bearerToken, VisitorSeparator)
	token, err := trust.ParseToken(trust.APIPrefix, bearerToken)
	if err != nil {
		return principal, &apitype.Error{Code: core.CodeUnauthorized, Message: "invalid token: " + err.Error(), Hint: "copy the whole token again"}
	}
	if s.IsSignedToken != nil && s.IsSignedToken(token) {
		principal = core.Unlimited("the administrator of a node")
		principal.Signed = true
		return principal, nil
	}
	ctx, cancel := context.WithTimeout(r.Context(), ReadTimeout)
	defer cancel()
	var row *state.Token
	var now int64                               // mesh time; may be ahead of the local clock
	for _, stale := range []bool{true, false} { // the token may have just been created on another node
		snap, err := s.State.Read(ctx, stale)
		if err != nil {
			return principal, err
		}
		now = snap.View.Time()
		if row = snap.View.TokenByHash(token.Hash()); row != nil {
			break
		}
	}
	if row == nil || !row.Valid(max(now, time.Now().UnixMilli())) {
		if row != nil {
			RequestAuditRecord(r).SetPrincipal(core.TokenPrincipal(row))
		}
		return principal, core.Unauthorized(row)
	}
	if principal = core.TokenPrincipal(row); principal.IsLink() {
		if principal.Visitor = visitor; visitor == "" { // all such callers would share one identity
			RequestAuditRecord(r).SetPrincipal(principal)
			return core.Principal{}, LinkTokenError()
		}
	}
	return principal, nil
}

// watchToken calls onInvalid when the principal's token stops granting access. It runs until ctx is
// done.
func (s *Service) watchToken(ctx context.Context, principal core.Principal, onInvalid func()) {
	for ctx.Err() == nil {
		waitCtx, cancel := context.WithTimeout(ctx, RecheckInterval)
		snap, err := s.State.Read(waitCtx, true)
		if err != nil {
			<-waitCtx.Done()
			cancel()
			continue
		}
		v := snap.View.Watching()
		if _, err := principal.Current(v, time.Now().UnixMilli()); err != nil {
			onInvalid()
		} else {
			_ = v.Changed().Wait(waitCtx)
		}
		cancel()
	}
}

// watchSignedToken is like watchToken for a token that is verified by its signature. Such a token
// becomes invalid when it expires or the mesh secret changes.
func (s *Service) watchSignedToken(ctx context.Context, bearerToken string, onInvalid func()) {
	ticker := time.NewTicker(RecheckInterval)
	defer ticker.Stop()
	for {
		if token, err := trust.ParseToken(trust.APIPrefix, bearerToken); err != nil || !s.IsSignedToken(token) {
			onInvalid()
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

// Scope is what a request may access: one project and, within it, the workspaces of the principal.
type Scope struct {
	Project   string
	Principal core.Principal
}

// Scope returns the scope of a request.
func (s *Service) Scope(r *http.Request) (Scope, error) {
	project, err := s.ProjectOf(r)
	return Scope{project, PrincipalFromContext(r.Context())}, err
}

// Workspace returns a workspace, even an archived one. It returns a not_found error for a workspace
// of another project.
func (c Scope) Workspace(v *state.View, id string) (*state.Workspace, error) {
	w := v.Workspace(id)
	if w == nil || w.Project != c.Project {
		return nil, NotFound("workspace", id)
	}
	if !c.Principal.CanAccess(w.Project, w.Name) { // do not reveal its name either
		return w, c.Principal.OutOfScope("the workspace with id " + id)
	}
	return w, nil
}

// CheckRun refuses a run whose workspace is outside the scope, regardless of the workspace from
// which the run is viewed. It returns nil for a run that is unknown or belongs to another project;
// the caller reports such runs as not found.
func (c Scope) CheckRun(v *state.View, id string) error {
	if w := v.Workspace(v.RunWorkspace(id)); w != nil && w.Project == c.Project && !c.Principal.CanAccess(w.Project, w.Name) {
		return c.Principal.OutOfScope("the workspace of run " + id)
	}
	return nil
}

// Input returns the input with the given id, or a not_found error if it does not belong to the
// project.
func (c Scope) Input(v *state.View, id string) (*state.Input, error) {
	if parsed, ok := state.ParseInputID(id); ok {
		if in := v.Input(parsed); in != nil && in.Event == nil && v.Project(in.Workspace) == c.Project {
			_, err := c.Workspace(v, in.Workspace)
			return in, err
		}
	}
	return nil, NotFound("input", id)
}

// Asset returns the asset with the given id, or a not_found error if it was not created by an
// execution in the project.
func (c Scope) Asset(v *state.View, id string) (*state.Asset, error) {
	a := v.Asset(id)
	if a == nil || !a.VisibleTo(c.Project) {
		return nil, assetNotFound(id)
	}
	if c.Principal.CanAccessAll(c.Project) {
		return a, nil
	}
	for _, id := range a.Workspaces {
		if w := v.Workspace(id); w != nil && w.Project == c.Project && c.Principal.CanAccess(w.Project, w.Name) {
			return a, nil
		}
	}
	return nil, c.Principal.OutOfScope("the workspaces in which the asset was created")
}

// DeskWorkflow returns the definition of a workflow, and reports whether the caller may start it at
// the desk.
func (c Scope) DeskWorkflow(v *state.View, workspace, module, target string) (f apitype.Definition, ok bool) {
	f, ok = definition.Lookup(v, workspace, module, target)
	if _, err := c.Workspace(v, workspace); err != nil || !ok {
		return f, false
	}
	bind.ApplyLimits(f.Parameters)
	return f, c.Principal.MayStart(module, target, f.Share)
}
