package modules

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/pyexec/platform"
)

const (
	// newCodePeriod is how long code counts as new. Nodes take turns only when importing new code,
	// because some nodes have already served older code.
	newCodePeriod = 10 * time.Minute
	// turnTimeout is how long a node waits for the nodes ahead of it, which may be slow rather than
	// dead.
	turnTimeout = 30 * time.Second
	// turnPollInterval is how often a node checks whether it is its turn.
	turnPollInterval = 200 * time.Millisecond
	// nodeLostTimeout is how long a node earlier in the import order may be missing before it
	// counts as lost. Gossip about a node that has just restarted may race with older messages.
	nodeLostTimeout = 5 * time.Second
	// maxToleratedCrashes is how many consecutive starts may crash while importing previously
	// served code before that code is suspected. Every start imports the current code, so the cause
	// is usually something else.
	maxToleratedCrashes = 3
	// servedRecordTTL is how long a node keeps the record that it has served a code version. It is
	// longer than the time for which other nodes avoid new code.
	servedRecordTTL = 24 * time.Hour
)

// importGuard records which deployed code this node is importing, so that code that crashes one
// node does not crash all of them (node/RULES.md 12).
type importGuard struct {
	dir       string // one file per import in progress
	servedDir string // one empty file per code version this node has served

	mu       sync.Mutex // guards the fields below
	stopping bool
	served   map[string]bool // the names of the files in servedDir
	suspects map[string]suspect
	turns    map[string]*turn
}

// suspect is code that was being imported when the node died.
type suspect struct {
	Starts int       `json:"starts"` // consecutive starts that crashed during its import
	New    bool      `json:"new"`    // the code was new: no node had served it for long
	At     time.Time `json:"at"`
}

// until returns the time until which the node does not import the code. Code that was served before
// is retried immediately for the first maxToleratedCrashes starts. Each further crash during its
// import quadruples the wait.
func (s suspect) until() time.Time {
	crashes := s.Starts
	if !s.New {
		crashes -= maxToleratedCrashes
	}
	if crashes < 1 {
		return time.Time{}
	}
	return s.At.Add(newCodePeriod << min(2*(crashes-1), 20))
}

// turn is a node's state while it waits for its turn to import code.
type turn struct {
	since        time.Time
	ahead        map[string]string    // names of the nodes that come first, by ID
	missingSince map[string]time.Time // when each of these nodes was first seen missing
}

// machineBootID returns an identifier for the machine's current boot.
func machineBootID() string {
	id, _ := platform.BootID() // if this fails, reboots are not detected
	return "boot-" + id
}

// openImportGuard reads the records of an earlier start. boot identifies the machine's boot: if the
// machine has rebooted since, the code is not suspected.
func openImportGuard(dir, boot string) (*importGuard, error) {
	g := &importGuard{dir: filepath.Join(dir, boot), servedDir: dir + "-proven", served: map[string]bool{}, suspects: map[string]suspect{}, turns: map[string]*turn{}}
	entries, err := os.ReadDir(g.dir)
	if errors.Is(err, os.ErrNotExist) {
		err = errors.Join(os.RemoveAll(dir), os.MkdirAll(g.dir, 0o700))
	}
	err = errors.Join(err, g.loadServed())
	for _, e := range entries {
		var s suspect
		data, err := os.ReadFile(filepath.Join(g.dir, e.Name()))
		if err == nil && json.Unmarshal(data, &s) == nil {
			g.suspects[e.Name()] = s
		}
	}
	if err != nil {
		return nil, fmt.Errorf("read the records of interrupted imports: %w", err)
	}
	return g, nil
}

func (g *importGuard) loadServed() error {
	if err := os.MkdirAll(g.servedDir, 0o700); err != nil {
		return err
	}
	entries, err := os.ReadDir(g.servedDir)
	for _, e := range entries {
		if info, err := e.Info(); err == nil && time.Since(info.ModTime()) > servedRecordTTL {
			_ = os.Remove(filepath.Join(g.servedDir, e.Name())) // the next start tries again
			continue
		}
		g.served[e.Name()] = true
	}
	return err
}

// markServed records that the node imported code and survived.
func (g *importGuard) markServed(code string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.served[code] = true
	_ = os.WriteFile(filepath.Join(g.servedDir, code), nil, 0o600) // on error, the next start is merely more cautious
}

// forgetServed removes the records of code that no longer exists.
func (g *importGuard) forgetServed(exists func(code string) bool) {
	g.mu.Lock()
	codes := slices.Collect(maps.Keys(g.served))
	g.mu.Unlock()
	codes = slices.DeleteFunc(codes, exists)
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, code := range codes {
		delete(g.served, code)
		_ = os.Remove(filepath.Join(g.servedDir, code)) // a later start tries again
	}
}

// hasServed reports whether this node has served the code before. If so, it ignores other nodes'
// reports that the code is suspect.
func (g *importGuard) hasServed(code string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.served[code]
}

// begin records that the node is importing code, until end is called.
func (g *importGuard) begin(code string, isNew bool) (end func(), err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.stopping {
		return func() {}, nil
	}
	marker := filepath.Join(g.dir, code)
	data, err := json.Marshal(suspect{Starts: g.suspects[code].Starts + 1, New: isNew && !g.served[code], At: time.Now()})
	if err == nil {
		err = os.WriteFile(marker, data, 0o600)
	}
	if err != nil {
		return nil, fmt.Errorf("record the start of the import: %w", err)
	}
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		delete(g.suspects, code)
		_ = os.Remove(marker) // if it remains, the next start may skip this code and logs why
	}, nil
}

// markCleanShutdown is called when the node begins a graceful shutdown, however long that takes, so
// that the next start tries all code again.
func (g *importGuard) markCleanShutdown() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.stopping = true
	_ = os.RemoveAll(g.dir)
}

// suspected returns the code that this node refuses to import, and until when. Other nodes avoid
// only new code, because they have already served the rest.
func (g *importGuard) suspected(onlyNew bool) map[string]time.Time {
	g.mu.Lock()
	defer g.mu.Unlock()
	all := map[string]time.Time{}
	for code, s := range g.suspects {
		if until := s.until(); until.After(time.Now()) && (s.New || !onlyNew) {
			all[code] = until
		}
	}
	return all
}

// servingNode is a node that serves the same workspace.
type servingNode struct {
	name    string
	pending bool // it has not imported the code yet
}

// isNext reports whether it is this node's turn to import new code. alive holds the nodes that
// serve the workspace, by ID. lost names a node that disappeared before it had finished.
func (g *importGuard) isNext(code, self string, alive map[string]servingNode, removed func(id string) bool, now time.Time) (ok bool, lost string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	turnState := g.turns[code]
	if turnState == nil {
		turnState = &turn{since: now, ahead: map[string]string{}, missingSince: map[string]time.Time{}}
		for id, c := range alive {
			if c.pending && strings.Compare(id, self) < 0 {
				turnState.ahead[id] = c.name
			}
		}
		g.turns[code] = turnState
	}
	busy := 0
	for _, id := range slices.Sorted(maps.Keys(turnState.ahead)) {
		c, present := alive[id]
		if present {
			delete(turnState.missingSince, id)
		} else if turnState.missingSince[id].IsZero() {
			turnState.missingSince[id] = now
		}
		switch {
		case !present && removed(id):
			delete(turnState.ahead, id)
		case !present && now.Sub(turnState.missingSince[id]) < nodeLostTimeout:
			return false, ""
		case !present:
			return false, turnState.ahead[id]
		case c.pending:
			busy++
		default:
			delete(turnState.ahead, id)
		}
	}
	return busy < max(1, (len(alive)-1)/2) || now.Sub(turnState.since) > turnTimeout, ""
}

// drop discards the turn state of code that is no longer needed.
func (g *importGuard) drop(needed func(code string) bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	maps.DeleteFunc(g.turns, func(code string, _ *turn) bool { return !needed(code) })
}

// isNew reports whether code is too recent for any node to have served it for long.
func isNew(v *state.View, workspace, code string) bool {
	_, version := v.DeploymentByCode(workspace, code)
	return version == nil || time.Since(time.UnixMilli(version.At)) < newCodePeriod
}

// deferImport reports whether the node should postpone importing code, and lowers delay to the time
// of the next check. It sets changed if there is a reason that has not been published yet. The
// caller must hold mu.
func (d *deploymentSet) deferImport(v *state.View, workspace, code string, delay *time.Duration, changed *bool) bool {
	reason, postpone := d.mustPostpone(v, workspace, code)
	if !postpone {
		return false
	}
	if reason == "" {
		*delay = min(*delay, turnPollInterval)
		return true
	}
	*delay = min(*delay, minRetryDelay)
	if loadErr := d.loadErrors[code]; loadErr == nil || loadErr.reason != cannotServePrefix+reason {
		d.mods.Log.Error("skipping import of deployed code", "code", code, "reason", reason)
		d.loadErrors[code] = &loadError{reason: cannotServePrefix + reason}
		*changed = true
	}
	return true
}

// cannotServePrefix is the prefix of a node's message about code that it does not serve. The CLI
// matches on its first word.
const cannotServePrefix = "cannot serve it: "

// mustPostpone reports whether this node must postpone importing code that its workspace needs. An
// empty reason means that other nodes come first.
func (d *deploymentSet) mustPostpone(v *state.View, workspace, code string) (reason string, postpone bool) {
	if suspectReason := d.suspectReasonFor(code); suspectReason != "" {
		return suspectReason, true
	}
	row := v.Workspace(workspace)
	// The nodes of a secondary workspace import on demand, so one that is ahead may never take its turn.
	if row == nil || d.mods.isSecondary() || !isNew(v, workspace, code) || d.guard.hasServed(code) {
		return "", false
	}
	alive := map[string]servingNode{}
	for member, m := range d.mods.workspaceNodes(row) { // including unresponsive ones
		if !m.onDemand {
			alive[member.ID] = servingNode{member.Name, m.Errors[code] == "" && !hasImported(v, member.ID, code)}
		}
	}
	myTurn, lost := d.guard.isNext(code, d.mods.Self, alive, d.mods.Members.Removed, time.Now())
	if lost != "" {
		return "node " + lost + " disappeared before it had imported this code, so this node is waiting for it to return", true
	}
	return "", !myTurn
}

// suspectReasonFor returns the reason why no node should import code, or "" if the code is not
// suspected.
func (d *deploymentSet) suspectReasonFor(code string) string {
	const crashMessage = " died while importing this code. Deploy different code. If this code was not the cause, stop and start "
	if _, suspected := d.guard.suspected(false)[code]; suspected {
		return "this node" + crashMessage + "the node to retry"
	}
	if d.guard.hasServed(code) {
		return ""
	}
	manifests := d.mods.Gossip.Manifests()
	for _, member := range d.mods.Gossip.Members() {
		m, err := decodeManifest(manifests[member.ID])
		if d.mods.isSecondary() {
			m = m.Secondary[d.mods.Agent.Open.WorkspaceID]
		}
		if until, suspected := m.Suspects[code]; err == nil && suspected && until.After(time.Now()) {
			return "node " + member.Name + crashMessage + "that node to retry"
		}
	}
	return ""
}

// hasImported reports whether a node has imported code.
func hasImported(v *state.View, node, code string) bool {
	for s := range v.SessionsByNode(node) {
		if s.State != state.SessionLost && s.HasCode(code) {
			return true
		}
	}
	return false
}
