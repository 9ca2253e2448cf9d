package scheduler

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// The roles. Each is also the name of what it allows beyond the others, which is what a request needs.
const (
	// RoleRead: look at everything.
	RoleRead = "read"
	// RoleSubmit: also start, cancel and repeat runs, answer inputs, register workflows.
	RoleSubmit = "submit"
	// RoleWorker: also run what others submit, and send Python objects, which can run any code where they are read.
	RoleWorker = "worker"
	// RoleOperate: also pause, rename and archive workspaces, and state that a machine is off.
	RoleOperate = "operate"
	// RoleAdmin: everything.
	RoleAdmin = "admin"
)

// roles says what each role allows.
var roles = map[string][]string{
	RoleRead:    {RoleRead},
	RoleSubmit:  {RoleRead, RoleSubmit, RoleDesk},
	RoleWorker:  {RoleRead, RoleSubmit, RoleDesk, RoleWorker},
	RoleOperate: {RoleRead, RoleSubmit, RoleDesk, RoleOperate},
	RoleAdmin:   {RoleRead, RoleSubmit, RoleDesk, RoleWorker, RoleOperate, RoleAdmin},
}

// Everywhere is the pattern of all workspaces.
const Everywhere = "*"

// Principal is the client that makes a request, and what it may do.
type Principal struct {
	// Token is the id of its token; empty for a principal that has none in the state.
	Token string `codec:"t,omitempty"`
	// Issuer is the id of the OpenID provider that vouches for a person, and User the id of the person there (the claim sub); empty for other tokens.
	Issuer string `codec:"i,omitempty"`
	User   string `codec:"u,omitempty"`
	// Until is when the token of an issuer expires by the clock of the node that has checked it, ms; 0 for other tokens. It stays there.
	Until int64 `codec:"-"`
	// Signed says that the mesh recognises the token by its signature alone. It stays there, too.
	Signed bool `codec:"-"`
	// Visitor tells the browsers apart in which a link was opened; empty for other tokens.
	Visitor string `codec:"v,omitempty"`
	// Name is for people: the name of the token, or for example "anonymous".
	Name string `codec:"n,omitempty"`
	Role string `codec:"r"`
	// Project that it is confined to, "" for none.
	Project string `codec:"p,omitempty"`
	// Workspaces are patterns: * for all, NAME for one, and PREFIX/* for those below a prefix.
	Workspaces []string `codec:"w"`
}

// Unlimited gives a principal that may do everything.
func Unlimited(name string) Principal {
	return Principal{Name: name, Role: RoleAdmin, Workspaces: []string{Everywhere}}
}

// Holder gives the principal that holds a token.
func Holder(t *state.Token) Principal {
	return Principal{Token: t.ID, Issuer: t.Issuer, User: t.User, Name: t.Name, Role: t.Role, Project: t.Project, Workspaces: t.Workspaces}
}

// String names it in a sentence.
func (p Principal) String() string {
	switch {
	case p.Token == "" || p.User != "":
		return p.Name
	case p.Name == "":
		return "the token " + p.Token
	}
	return fmt.Sprintf("the token %s (%s)", p.Token, p.Name)
}

// Label is what lists show of it: its name, or else the id of its token; "" for principals that need no token.
func (p Principal) Label() string {
	if p.Token == "" && p.User == "" {
		return ""
	}
	return cmp.Or(p.Name, p.Token)
}

// ofUser begins the Creator of people for whom an issuer vouches.
const ofUser = "user:"

// Creator is what rows keep of their maker: the id of a token, or the user; "" for principals that need no token.
func (p Principal) Creator() string {
	if p.User != "" {
		return ofUser + p.User
	}
	return p.Token
}

// UserOf gives the user of a Creator, if it is one.
func UserOf(creator string) (user string, ok bool) { return strings.CutPrefix(creator, ofUser) }

// Allows tells whether its role allows what a request needs.
func (p Principal) Allows(need string) bool { return slices.Contains(allowed(p.Role), need) }

// Sees tells whether it is for a workspace of a project.
func (p Principal) Sees(project, workspace string) bool {
	return p.in(project) && slices.ContainsFunc(p.Workspaces, func(pattern string) bool { return covers(pattern, workspace) })
}

// SeesAll tells whether it is for all workspaces of a project; "" stands for all projects.
func (p Principal) SeesAll(project string) bool {
	return p.in(project) && slices.Contains(p.Workspaces, Everywhere)
}

func (p Principal) in(project string) bool { return p.Project == "" || p.Project == project }

// covers tells whether a pattern matches a name, or all that another pattern matches. It compares whole segments.
func covers(pattern, name string) bool {
	below, ok := strings.CutSuffix(pattern, "*")
	return pattern == name || pattern == Everywhere || ok && strings.HasPrefix(name, below)
}

// validPattern tells whether a text is one of the patterns that a Principal may have.
func validPattern(pattern string) bool {
	return pattern == Everywhere || ValidWorkspace(strings.TrimSuffix(pattern, "/*"))
}

// Lacks refuses a request for whose kind the role of the principal is too small.
func (p Principal) Lacks(need string) error {
	if p.Allows(need) {
		return nil
	}
	if p.DeskOnly() {
		e := refuse(CodeForbidden, "%s is for the desk alone", p)
		e.Hint, e.Details = "open /do/ in a browser", map[string]string{"role": RoleDesk}
		return e
	}
	if need == RoleDesk {
		need = RoleSubmit // which needs no group
	}
	e := refuse(CodeForbidden, "this needs the role %s, and %s has the role %s", need, p, p.Role)
	e.Hint = "ask an administrator of the mesh for a token with that role: coflux tokens create --role " + need
	return e
}

// Outside refuses what lies outside the workspaces of the principal; where says what that is.
func (p Principal) Outside(where string) error {
	only := strings.Join(p.Workspaces, ", ")
	if p.Project != "" {
		only += " of the project " + p.Project
	}
	e := refuse(CodeForbidden, "%s is for the workspaces %s, and not for %s", p, only, where)
	e.Hint = "ask an administrator of the mesh for a token that includes it"
	return e
}

// Enters refuses a workspace that the principal is not for.
func (p Principal) Enters(w *state.Workspace) error {
	if p.Sees(w.Project, w.Name) {
		return nil
	}
	return p.Outside(w.Name)
}
