package api

import (
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/coflux-mesh/coflux/node/api/openid"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler"
)

// permission is what a route needs: a role, and whether it concerns the whole mesh instead of single workspaces.
type permission struct {
	role string
	all  bool
}

var (
	permOpen     = permission{"none", false}
	permSuper    = permission{"super", true} // the super token alone
	permRead     = permission{scheduler.RoleRead, false}
	permDesk     = permission{scheduler.RoleDesk, false} // the only one that the roles of the desk have
	permSubmit   = permission{scheduler.RoleSubmit, false}
	permWorker   = permission{scheduler.RoleWorker, false}
	permOperate  = permission{scheduler.RoleOperate, false}
	permAdmin    = permission{scheduler.RoleAdmin, false}
	permOperates = permission{scheduler.RoleOperate, true}
	permAdmins   = permission{scheduler.RoleAdmin, true}
)

type (
	principalKey struct{}
	forwardedKey struct{}
)

// PrincipalOf gives the client that makes the request of a context. Without one, it may do nothing.
func PrincipalOf(ctx context.Context) scheduler.Principal {
	p, ok := ctx.Value(principalKey{}).(scheduler.Principal)
	if !ok {
		return scheduler.Principal{Name: "nobody"}
	}
	return p
}

// Forwarded marks a request that another node of the mesh has passed on. A token that it bears is
// checked again. Without a token it is let in only if the other node says that it asks for none.
func Forwarded(r *http.Request) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), forwardedKey{}, true))
}

func forwarded(r *http.Request) bool {
	marked, _ := r.Context().Value(forwardedKey{}).(bool)
	return marked
}

// allow gives the request with its principal, if that may use a route.
func (s *Server) allow(r *http.Request, needs permission) (*http.Request, error) {
	if needs == permOpen {
		return r, nil
	}
	if needs == permSuper && !s.super(s.bearer(r)) {
		return nil, &apitype.Error{Code: scheduler.CodeForbidden, Message: "only the super token allows this",
			Hint: "send it as Authorization: Bearer TOKEN; a node knows it by --super-token-hash"}
	}
	by, err := s.authenticate(r)
	if err != nil {
		return nil, err
	}
	noteOf(r).by(by)
	if needs != permSuper {
		err = by.Lacks(needs.role)
	}
	if err == nil && needs.all && !by.SeesAll("") {
		err = by.Outside("the whole mesh")
	}
	if err != nil {
		return nil, err
	}
	return r.WithContext(context.WithValue(r.Context(), principalKey{}, by)), nil
}

// authenticate finds out which client makes a request. A token that gives no access is refused, also where none is needed.
func (s *Server) authenticate(r *http.Request) (by scheduler.Principal, err error) {
	text := s.bearer(r)
	open := !s.NeedsToken || forwarded(r) && r.Header.Get(withoutToken) != ""
	switch {
	case text == "" && r.Header.Get("Authorization") == "" && open:
		return scheduler.Unlimited("anonymous"), nil
	case text == "":
		return by, &apitype.Error{Code: scheduler.CodeUnauthorized, Message: "this mesh needs a token", Hint: "log in with 'coflux login', or set COFLUX_TOKEN; programs send it as Authorization: Bearer TOKEN. Administrators make tokens with 'coflux tokens create', and the first one on a node, with 'coflux-node admin-token'"}
	case s.super(text):
		return scheduler.Unlimited("the super token"), nil
	case openid.Is(text):
		return s.vouched(r, text)
	}
	text, visitor, _ := strings.Cut(text, visitorMark)
	token, err := trust.ParseToken(trust.APIPrefix, text)
	if err != nil {
		return by, &apitype.Error{Code: scheduler.CodeUnauthorized, Message: "the token cannot be used: " + err.Error(), Hint: "copy it again as a whole"}
	}
	if s.Signed != nil && s.Signed(token) {
		by = scheduler.Unlimited("the administrator of a node")
		by.Signed = true
		return by, nil
	}
	ctx, cancel := context.WithTimeout(r.Context(), readTime)
	defer cancel()
	var row *state.Token
	var now int64                               // of the mesh, which may be ahead of this machine's clock
	for _, stale := range []bool{true, false} { // it may have been made a moment ago, at another node
		reading, err := s.State.Read(ctx, stale)
		if err != nil {
			return by, err
		}
		now = reading.View.Time()
		if row = reading.View.TokenByHash(token.Hash()); row != nil {
			break
		}
	}
	if row == nil || !row.Valid(max(now, time.Now().UnixMilli())) {
		if row != nil {
			noteOf(r).by(scheduler.Holder(row))
		}
		return by, scheduler.Unauthorized(row)
	}
	if by = scheduler.Holder(row); by.IsLink() {
		if by.Visitor = visitor; visitor == "" { // all who did that would be one person
			noteOf(r).by(by)
			return scheduler.Principal{}, onlyALink()
		}
	}
	return by, nil
}

// whileValid calls end when the token of a principal stops to give access, until ctx ends.
func (s *Server) whileValid(ctx context.Context, by scheduler.Principal, end func()) {
	for ctx.Err() == nil {
		wait, cancel := context.WithTimeout(ctx, relook)
		reading, err := s.State.Read(wait, true)
		if err != nil {
			<-wait.Done()
			cancel()
			continue
		}
		v := reading.View.Watching()
		if _, err := by.Now(v, time.Now().UnixMilli()); err != nil {
			end()
		} else {
			_ = v.Changed().Wait(wait)
		}
		cancel()
	}
}

// whileSigned does the same for a token that is recognised by its signature. It ends at its time, and with the secret of the mesh.
func (s *Server) whileSigned(ctx context.Context, text string, end func()) {
	ticker := time.NewTicker(relook)
	defer ticker.Stop()
	for {
		if token, err := trust.ParseToken(trust.APIPrefix, text); err != nil || !s.Signed(token) {
			end()
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

// scope is what a request may see: one project, and of that the workspaces of its principal.
type scope struct {
	project string
	by      scheduler.Principal
}

// scope is that of a request.
func (s *Server) scope(r *http.Request) (scope, error) {
	project, err := s.project(r)
	return scope{project, PrincipalOf(r.Context())}, err
}

// workspace gives a workspace, archived or not; not_found for one of another project.
func (c scope) workspace(v *state.View, id string) (*state.Workspace, error) {
	w := v.Workspace(id)
	if w == nil || w.Project != c.project {
		return nil, notFound("workspace", id)
	}
	if !c.by.Sees(w.Project, w.Name) { // its name is hidden, too
		return w, c.by.Outside("the one with the id " + id)
	}
	return w, nil
}

// run refuses a run of a workspace that the request may not see, from whatever workspace it is looked at. What is not known, or is
// another project's, does not exist: the caller says so.
func (c scope) run(v *state.View, id string) error {
	if w := v.Workspace(v.WorkspaceOf(id)); w != nil && w.Project == c.project && !c.by.Sees(w.Project, w.Name) {
		return c.by.Outside("that of the run " + id)
	}
	return nil
}

// input gives an input of the project, not_found for any other.
func (c scope) input(v *state.View, id string) (*state.Input, error) {
	if parsed, ok := state.ParseInputID(id); ok {
		if in := v.Input(parsed); in != nil && v.Project(in.Workspace) == c.project {
			_, err := c.workspace(v, in.Workspace)
			return in, err
		}
	}
	return nil, notFound("input", id)
}

// asset gives an asset that executions of the project have made, not_found for any other.
func (c scope) asset(v *state.View, id string) (*state.Asset, error) {
	a := v.Asset(id)
	if a == nil || !a.In(c.project) {
		return nil, notFound("asset", id)
	}
	if c.by.SeesAll(c.project) {
		return a, nil
	}
	for _, id := range a.Workspaces {
		if w := v.Workspace(id); w != nil && w.Project == c.project && c.by.Sees(w.Project, w.Name) {
			return a, nil
		}
	}
	return nil, c.by.Outside("those in which the asset was made")
}
