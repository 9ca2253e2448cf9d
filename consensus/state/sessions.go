package state

import (
	"iter"
	"slices"
)

// WorkerPrefix is the prefix of the node ID of a worker: an agent that runs as a standalone process
// and is not a node of the mesh. IDs of nodes never start with it.
const WorkerPrefix = "worker-"

// SessionState is the state of a session. The values must never change.
type SessionState uint8

const (
	// SessionOpen accepts work.
	SessionOpen SessionState = iota + 1
	// SessionDraining finishes its current work, and accepts only calls that this work waits for
	// and that no other session can run.
	SessionDraining
	// SessionLost is fenced: its messages no longer have any effect, and its executions are being
	// abandoned.
	SessionLost
)

// DeclaredTarget is one target that a session can run.
type DeclaredTarget struct {
	Module string     `codec:"m"`
	Name   string     `codec:"n"`
	Type   TargetType `codec:"y"`
	// Secrets are the space-separated names of the secrets that its executions receive.
	Secrets string `codec:"s,omitempty"`
	// ProjectSecrets are those that its project lists, which its trigger receives too.
	ProjectSecrets string `codec:"~p,omitempty"`
	// Limits are the named concurrency limits that apply to its executions.
	Limits []DeclaredLimit `codec:"l,omitempty"`
	// Code is the deployed code that contains the target, or "" for the node's local code.
	Code string `codec:"c,omitempty"`
	// Python is the release that runs Code, if it is not the session's own.
	Python string `codec:"py,omitempty"`
	// Resources are the node resources reserved for each of its executions.
	Resources Amounts `codec:"ne,omitempty"`
	// SharedCalls is the number of its calls that may run concurrently in one process, or 0.
	SharedCalls int `codec:"~~s,omitempty"`
	// Requires are the tags that the code declares for the target. Calls may override them, so they
	// are for display only.
	Requires Tags `codec:"rq,omitempty"`
	// Files is a digest of the node's local files for the module and its imports. Equal digests
	// mean the same code.
	Files string `codec:"f,omitempty"`
	// Trigger is the digest of the trigger source that the code declares for a workflow, or "" for
	// none.
	Trigger string `codec:"tr,omitempty"`
	// Partial reports that the session omits other targets of the same old code, because they have no
	// queued or running executions.
	Partial bool `codec:"~~~p,omitempty"`
	// Signature is that of the function.
	Signature Signature `codec:"~~~s,omitempty"`
	// Once is the template of its once= key. It is only for warnings.
	Once string `codec:"~~~~o,omitempty"`
	// CodeHash covers the code of a workflow and all that it refers to. It is "" for a task, and if unknown.
	CodeHash string `codec:"ch,omitempty"`
	// AcksLate reports that it is a Celery task with acks_late.
	AcksLate bool `codec:"al,omitempty"`
}

// DeclaredBytes returns about how much of a session's row the targets take.
func DeclaredBytes(targets []DeclaredTarget) (bytes int) {
	for i := range targets {
		t := &targets[i]
		if len(t.Limits)+len(t.Resources)+len(t.Requires) > 0 {
			encoded, _ := encode(t) // it has only plain fields
			bytes += len(encoded)
			continue
		}
		const overhead = 20
		bytes += overhead + len(t.Module) + len(t.Name) + len(t.Type) + len(t.Secrets) + len(t.ProjectSecrets) + len(t.Code) + len(t.Files) + len(t.Trigger) + len(t.Once)
		bytes += len(t.CodeHash)
	}
	return bytes
}

// Class returns the class of the target in a workspace, without tags.
func (t *DeclaredTarget) Class(workspace string) Class {
	return Class{Workspace: workspace, Module: t.Module, Target: t.Name, Type: t.Type, Code: t.Code}
}

// FilesDigest returns the digest of the files from which the session runs a class, or "" if it has
// no local files.
func (s *Session) FilesDigest(c Class) string {
	for i := range s.Targets {
		if t := &s.Targets[i]; t.Name == c.Target && t.Class(s.Workspace) == c.Untagged() { // placement calls this for each free agent
			return t.Files
		}
	}
	return ""
}

// AcksLate reports whether the session declares a class as a Celery task with acks_late.
func (s *Session) AcksLate(c Class) bool {
	for i := range s.Targets {
		if t := &s.Targets[i]; t.AcksLate && t.Name == c.Target && t.Class(s.Workspace) == c.Untagged() {
			return true
		}
	}
	return false
}

// CodeHash returns the CodeHash that the session declares for a class, or "".
func (s *Session) CodeHash(c Class) string {
	for i := range s.Targets {
		if t := &s.Targets[i]; t.Name == c.Target && t.Class(s.Workspace) == c.Untagged() {
			return t.CodeHash
		}
	}
	return ""
}

// Session is one registration of an agent. Its ID is the fencing token: an agent gets a new one at
// each start and after each loss.
type Session struct {
	rowCommon
	ID        string `codec:"id"`
	Workspace string `codec:"w"`
	// Node and Boot identify the node that the session belongs to, and the boot of that node.
	Node     string           `codec:"n"`
	NodeName string           `codec:"nn"`
	Boot     string           `codec:"b"`
	Slots    int              `codec:"l"`
	Targets  []DeclaredTarget `codec:"t,omitempty"`
	State    SessionState     `codec:"s"`
	OpenedAt int64            `codec:"o"`
	// Reason is a message that explains why the session was lost.
	Reason string `codec:"r,omitempty"`
	// Provides are the tags that the session offers. Work must require one value of each tag in
	// Accepts.
	Provides Tags `codec:"pv,omitempty"`
	Accepts  Tags `codec:"ac,omitempty"`
	// Schema is the highest schema number whose frames the agent supports.
	Schema int `codec:"sc,omitempty"`
	// Lease is how long its executions may be out of contact, in milliseconds, unless their own
	// rows have a longer lease. It is fixed when the session is opened.
	Lease int64 `codec:"le,omitempty"`
	// UnresponsiveSince is the log time of the session's last contact if it is currently
	// unresponsive, and 0 otherwise.
	UnresponsiveSince int64 `codec:"ss,omitempty"`
	// Resources are the resources available to its executions.
	Resources Amounts `codec:"rs,omitempty"`
	// Drained means that the session is draining only because an operator has drained its machine,
	// or because its disk is full. Its agent keeps running.
	Drained bool `codec:"dr,omitempty"`
	// Failed means that the session was lost while it was open, not during a drain or a shutdown.
	Failed bool `codec:"~~f,omitempty"`
	// Deadline is the log time at which a worker with a time limit interrupts its executions, or 0.
	Deadline int64 `codec:"~~~d,omitempty"`
	// Report is nil unless the session is a worker that runs deployed code.
	Report *CodeReport `codec:"~~~r,omitempty"`
	// FullDisk is set while a worker lacks disk space.
	FullDisk *FullDisk `codec:"~~~~f,omitempty"`
	// NodeSlots is 0 unless the workspace is a secondary one of its node. The node's sessions then share
	// NodeSlots and Resources, and its secondary sessions also share Slots.
	NodeSlots int `codec:"~~~~n,omitempty"`
}

// IsSecondary reports whether the session serves a workspace other than the first of its node.
func (s *Session) IsSecondary() bool { return s.NodeSlots > 0 }

// FullDisk describes the disk of a worker that takes no work. The field names are part of the wire
// format of scheduler requests and must not change.
type FullDisk struct {
	Directory string
	Needed    int64 // the free bytes at which the worker resumes
	// InUse reports that the space is taken by values that its executions have read, and so returns
	// only when they end.
	InUse bool `codec:",omitempty"`
}

// WaitsForDisk reports whether the session takes no work because its disk is full.
func (s *Session) WaitsForDisk() bool {
	return s.FullDisk != nil && s.State == SessionDraining && s.Drained
}

// CodeReport describes which deployed code a worker can run. Nodes publish the same by gossip. The
// field names are part of the wire format of scheduler requests and must not change.
type CodeReport struct {
	// Python is the release of its interpreter, such as 3.12.4. Platform is as in a node's manifest.
	Python, Platform string
	// Errors holds the reasons why it does not serve code, by code ID.
	Errors map[string]string `codec:",omitempty"`
}

// HasCode reports whether the session has imported deployed code.
func (s *Session) HasCode(code string) bool {
	return slices.ContainsFunc(s.Targets, func(t DeclaredTarget) bool { return t.Code == code })
}

// OpenOrDrained reports whether the session is open, or would be if its machine were not drained.
func (s *Session) OpenOrDrained() bool {
	return s.State == SessionOpen || s.State == SessionDraining && s.Drained
}

func (*Session) table() Table  { return TableSessions }
func (s *Session) key() string { return s.ID }

// Serves reports whether the session has declared the class's target, with the same type, code and
// workspace, regardless of tags. For sent code, it reports whether the session has the runtime.
func (s *Session) Serves(c Class) bool {
	if IsSent(c.Code) {
		return s.Workspace == c.Workspace && s.hasRuntime(SentRuntime(c.Code))
	}
	for i := range s.Targets {
		if s.Targets[i].Class(s.Workspace) == c.Untagged() {
			return true
		}
	}
	return false
}

// Tally counts the executions assigned to a session. It is separate from the session's row, which
// is large and rarely changes.
type Tally struct {
	rowCommon
	Session string `codec:"s"`
	// Executions is the total number of executions ever assigned to the session.
	Executions int `codec:"n"`
}

func (*Tally) table() Table  { return TableTallies }
func (t *Tally) key() string { return t.Session }

// Tally returns the execution counter of a session, or nil if nothing has been assigned to it.
func (v *View) Tally(session string) *Tally { return getRow[*Tally](v, TableTallies, "id", session) }

// Session returns the session with the given ID, or nil if there is none.
func (v *View) Session(id string) *Session { return getRow[*Session](v, TableSessions, "id", id) }

// Sessions walks all sessions by ID.
func (v *View) Sessions() iter.Seq[*Session] { return walk[*Session](v, TableSessions, "id", "", "") }

// SessionsByNode walks the sessions of one node.
func (v *View) SessionsByNode(node string) iter.Seq[*Session] {
	return walk[*Session](v, TableSessions, "node", join(node), "")
}

// SessionsByWorkspace walks the sessions of one workspace.
func (v *View) SessionsByWorkspace(workspace string) iter.Seq[*Session] {
	return walk[*Session](v, TableSessions, "workspace", join(workspace), "")
}
