package core

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// Roles. Each role's name is also the name of the permission that the role adds. A request requires
// one of these permissions.
const (
	// RoleRead allows reading everything.
	RoleRead = "read"
	// RoleSubmit also allows starting, cancelling and rerunning runs, answering inputs, and
	// registering workflows.
	RoleSubmit = "submit"
	// RoleWorker also allows executing work submitted by others, and sending Python objects, which
	// can run arbitrary code wherever they are loaded.
	RoleWorker = "worker"
	// RoleOperate also allows pausing, renaming and archiving workspaces, and declaring that a
	// machine is powered off.
	RoleOperate = "operate"
	// RoleAdmin allows everything.
	RoleAdmin = "admin"
)

// Roles maps each role to its permissions.
var Roles = map[string][]string{
	RoleRead:    {RoleRead},
	RoleSubmit:  {RoleRead, RoleSubmit, RoleDesk},
	RoleWorker:  {RoleRead, RoleSubmit, RoleDesk, RoleWorker},
	RoleOperate: {RoleRead, RoleSubmit, RoleDesk, RoleOperate},
	RoleAdmin:   {RoleRead, RoleSubmit, RoleDesk, RoleWorker, RoleOperate, RoleAdmin},
}

// Principal is the client that makes a request, with its permissions.
type Principal struct {
	// Token is the ID of its token. It is empty if the principal has no token in the state.
	Token string `codec:"t,omitempty"`
	// Issuer is the ID of the OpenID provider that authenticated a user, and User is the user's ID
	// at that provider (the sub claim). Both are empty for other tokens.
	Issuer string `codec:"i,omitempty"`
	User   string `codec:"u,omitempty"`
	// ExpiresAt is when an issuer's token expires, in milliseconds by the clock of the node that
	// verified it, or 0 for other tokens. It is not sent to other nodes.
	ExpiresAt int64 `codec:"-"`
	// Signed means that the mesh verifies the token by its signature alone. It is not sent to other
	// nodes either.
	Signed bool `codec:"-"`
	// Visitor distinguishes the browsers in which a link was opened. It is empty for other tokens.
	Visitor string `codec:"v,omitempty"`
	// Name is the display name: the name of the token or, for example, "anonymous".
	Name string `codec:"n,omitempty"`
	Role string `codec:"r"`
	// Project is the project that the principal is restricted to, or "" if it is not restricted.
	Project string `codec:"p,omitempty"`
	// Workspaces are patterns: * matches all workspaces, NAME matches one, and PREFIX/* matches all
	// workspaces under a prefix.
	Workspaces []string `codec:"w"`
}

// Unlimited returns a principal that has every permission.
func Unlimited(name string) Principal {
	return Principal{Name: name, Role: RoleAdmin, Workspaces: []string{query.AllWorkspaces}}
}

// TokenPrincipal returns the principal that a token represents.
func TokenPrincipal(t *state.Token) Principal {
	return Principal{Token: t.ID, Issuer: t.Issuer, User: t.User, Name: t.Name, Role: t.Role, Project: t.Project, Workspaces: t.Workspaces}
}

// String returns a name for the principal, for use in messages.
func (p Principal) String() string {
	switch {
	case p.Token == "" || p.User != "":
		return p.Name
	case p.Name == "":
		return "token " + p.Token
	}
	return fmt.Sprintf("token %s (%s)", p.Token, p.Name)
}

// Label returns the principal's label in listings: its name, or else the ID of its token. It is ""
// for principals that need no token.
func (p Principal) Label() string {
	if p.Token == "" && p.User == "" {
		return ""
	}
	return cmp.Or(p.Name, p.Token)
}

// userCreatorPrefix is the prefix of the Creator of users authenticated by an issuer.
const userCreatorPrefix = "user:"

// Creator returns the value that rows store as their creator: the ID of a token, or the user. It is
// "" for principals that need no token.
func (p Principal) Creator() string {
	if p.User != "" {
		return userCreatorPrefix + p.User
	}
	return p.Token
}

// CreatorUser returns the user identified by a Creator value, if it identifies a user.
func CreatorUser(creator string) (user string, ok bool) {
	return strings.CutPrefix(creator, userCreatorPrefix)
}

// Allows reports whether the principal's role has the given permission.
func (p Principal) Allows(permission string) bool {
	return slices.Contains(RolePermissions(p.Role), permission)
}

// CanAccess reports whether the principal has access to a workspace of a project.
func (p Principal) CanAccess(project, workspace string) bool {
	return p.inProject(project) && slices.ContainsFunc(p.Workspaces, func(pattern string) bool { return query.CoversPattern(pattern, workspace) })
}

// CanAccessAll reports whether the principal has access to all workspaces of a project; "" means
// all projects.
func (p Principal) CanAccessAll(project string) bool {
	return p.inProject(project) && slices.Contains(p.Workspaces, query.AllWorkspaces)
}

func (p Principal) inProject(project string) bool { return p.Project == "" || p.Project == project }

// CheckRole returns an error if the principal's role lacks the given permission.
func (p Principal) CheckRole(permission string) error {
	if p.Allows(permission) {
		return nil
	}
	if p.DeskOnly() {
		e := Refuse(CodeForbidden, "%s is only valid for the desk", p)
		e.Hint, e.Details = "open /do/ in a browser", map[string]string{"role": RoleDesk}
		return e
	}
	if permission == RoleDesk {
		permission = RoleSubmit // unlike the desk role, the submit role needs no group
	}
	e := Refuse(CodeForbidden, "this requires the %s role, but %s has the %s role", permission, p, p.Role)
	e.Hint = "ask a mesh administrator for a token with that role: coflux tokens create --role " + permission
	return e
}

// OutOfScope returns the error for a request outside the principal's workspaces. target describes
// what was requested.
func (p Principal) OutOfScope(target string) error {
	allowed := strings.Join(p.Workspaces, ", ")
	if p.Project != "" {
		allowed += " in project " + p.Project
	}
	e := Refuse(CodeForbidden, "%s is limited to workspaces %s and has no access to %s", p, allowed, target)
	e.Hint = "ask a mesh administrator for a token that includes it"
	return e
}

// CheckWorkspace returns an error if the principal has no access to the workspace.
func (p Principal) CheckWorkspace(w *state.Workspace) error {
	if p.CanAccess(w.Project, w.Name) {
		return nil
	}
	return p.OutOfScope(w.Name)
}

// Current returns the principal as defined by its token in the current state. It returns an error
// if the token is not valid.
func (p Principal) Current(v *state.View, now int64) (Principal, error) {
	if p.Token == "" {
		return p, p.checkIssuerToken(v, now)
	}
	t := v.Token(p.Token)
	if t == nil || !t.Valid(now) {
		return p, Unauthorized(t)
	}
	current := TokenPrincipal(t)
	current.Visitor = p.Visitor
	return current, nil
}

// checkIssuerToken refuses a principal whose issuer has been removed, or whose token from that
// issuer has expired.
func (p Principal) checkIssuerToken(v *state.View, now int64) error {
	if p.Issuer == "" || v.Issuer(p.Issuer) != nil && (p.ExpiresAt == 0 || now < p.ExpiresAt) {
		return nil
	}
	e := Refuse(CodeUnauthorized, "the token of %s has expired, or the mesh no longer accepts tokens from its issuer", p)
	e.Hint = "log in again"
	return e
}

// Unauthorized returns an error that explains why a token is rejected. t is nil for an unknown
// token.
func Unauthorized(t *state.Token) error {
	e := Refuse(CodeUnauthorized, "this mesh does not recognize the token: it may belong to another mesh, or was not copied completely")
	switch {
	case t == nil:
	case t.RevokedAt != 0:
		e.Message = TokenPrincipal(t).String() + " was revoked"
	default:
		e.Message = TokenPrincipal(t).String() + " has expired"
	}
	e.Hint = "log in with another token"
	return e
}
