package state

import "iter"

// SessionState is where a session stands. The numbers are for ever.
type SessionState uint8

const (
	// SessionOpen takes work.
	SessionOpen SessionState = iota + 1
	// SessionDraining finishes what it has, and takes only calls that this waits for and no other session can run.
	SessionDraining
	// SessionLost is fenced: nothing it says changes anything any more, what it held is being abandoned.
	SessionLost
)

// DeclaredTarget is one target that a session can run.
type DeclaredTarget struct {
	Module string     `codec:"m"`
	Name   string     `codec:"n"`
	Type   TargetType `codec:"y"`
	// Secrets are the names of those that its executions get, with a space between two.
	Secrets string `codec:"s,omitempty"`
	// Limits are the names that its executions need, and how many may run at once.
	Limits []DeclaredLimit `codec:"l,omitempty"`
	// Code is the deployed code that has it, "" for what the node has by itself.
	Code string `codec:"c,omitempty"`
	// Needs are the resources of a node that each of its executions has for itself.
	Needs Amounts `codec:"ne,omitempty"`
	// Requires are the tags that the code gives the target. Calls may say otherwise, so it is only shown.
	Requires Tags `codec:"rq,omitempty"`
	// Files is a digest of those that the node itself has of the module and of what it imports: equal = the same code.
	Files string `codec:"f,omitempty"`
	// Trigger is the digest of the source that the code gives a workflow, "" for none.
	Trigger string `codec:"tr,omitempty"`
}

// Class of the target in a workspace, without tags.
func (t *DeclaredTarget) Class(workspace string) Class {
	return Class{Workspace: workspace, Module: t.Module, Target: t.Name, Type: t.Type, Code: t.Code}
}

// FilesOf is the digest of the files from which a session runs a class, "" if it has none of its own.
func (s *Session) FilesOf(c Class) string {
	for i := range s.Targets {
		if t := &s.Targets[i]; t.Name == c.Target && t.Class(s.Workspace) == c.Untagged() { // placement asks for each free agent
			return t.Files
		}
	}
	return ""
}

// Session is one registration of an agent. Its id is the fencing token: an agent gets a new one at each start and
// after each loss.
type Session struct {
	rowCommon
	ID        string `codec:"id"`
	Workspace string `codec:"w"`
	// Node and Boot tell which start of which node it belongs to.
	Node     string           `codec:"n"`
	NodeName string           `codec:"nn"`
	Boot     string           `codec:"b"`
	Slots    int              `codec:"l"`
	Targets  []DeclaredTarget `codec:"t,omitempty"`
	State    SessionState     `codec:"s"`
	OpenedAt int64            `codec:"o"`
	// Reason why it was lost, a sentence.
	Reason string `codec:"r,omitempty"`
	// Provides are the tags that it offers, Accepts those of which work must require one each.
	Provides Tags `codec:"pv,omitempty"`
	Accepts  Tags `codec:"ac,omitempty"`
	// Schema is the highest schema number whose frames the agent understands.
	Schema int `codec:"sc,omitempty"`
	// Lease is how long its executions may be without contact, milliseconds, unless their own rows say more. It is fixed when the
	// session is opened.
	Lease int64 `codec:"le,omitempty"`
	// SilentSince is the log time of its last contact while it is out of contact, 0 otherwise.
	SilentSince int64 `codec:"ss,omitempty"`
	// Resources are what it has for executions that need some.
	Resources Amounts `codec:"rs,omitempty"`
	// Drained says that it drains only because a person has drained its machine. Its agent does not know of that, and goes on.
	Drained bool `codec:"dr,omitempty"`
}

// Stays tells whether the session is open, or would be if its machine were not drained.
func (s *Session) Stays() bool {
	return s.State == SessionOpen || s.State == SessionDraining && s.Drained
}

func (*Session) table() Table  { return TableSessions }
func (s *Session) key() string { return s.ID }

// Serves tells whether the session declared the class's target with its type and code, in its workspace, whatever its tags.
func (s *Session) Serves(c Class) bool {
	for i := range s.Targets {
		if s.Targets[i].Class(s.Workspace) == c.Untagged() {
			return true
		}
	}
	return false
}

// Tally counts what a session was given. It is apart from the session's row, which is large and seldom changes.
type Tally struct {
	rowCommon
	Session string `codec:"s"`
	// Executions that were ever given to it.
	Executions int `codec:"n"`
}

func (*Tally) table() Table  { return TableTallies }
func (t *Tally) key() string { return t.Session }

// Tally reads what a session was given, nil for nothing.
func (v *View) Tally(session string) *Tally { return one[*Tally](v, TableTallies, "id", session) }

// Session reads a session, nil when there is none.
func (v *View) Session(id string) *Session { return one[*Session](v, TableSessions, "id", id) }

// Sessions walks all sessions by id.
func (v *View) Sessions() iter.Seq[*Session] { return walk[*Session](v, TableSessions, "id", "", "") }

// SessionsByNode walks the sessions of one node.
func (v *View) SessionsByNode(node string) iter.Seq[*Session] {
	return walk[*Session](v, TableSessions, "node", join(node), "")
}

// SessionsByWorkspace walks the sessions of one workspace.
func (v *View) SessionsByWorkspace(workspace string) iter.Seq[*Session] {
	return walk[*Session](v, TableSessions, "workspace", join(workspace), "")
}
