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
)

const (
	// freshFor is how long code counts as new. Only new code is imported by the nodes in turn,
	// because some of them have already served older code.
	freshFor = 10 * time.Minute
	// turnTimeout is how long a node waits for the nodes ahead of it, which may be slow rather than
	// dead.
	turnTimeout = 30 * time.Second
	// turnPollInterval is how often a node checks whether it is its turn.
	turnPollInterval = 200 * time.Millisecond
	// lostAfter is how long a node ahead may be missing before it counts as lost. Gossip about a
	// node that has just restarted may cross with older messages.
	lostAfter = 5 * time.Second
	// trustedStarts is how many consecutive starts may die during the import of code that was
	// served before. Every start imports all code, so the cause is usually something else.
	trustedStarts = 3
	// provenTTL is how long a node keeps the record that it has served some code. The other nodes
	// avoid new code for less time than that.
	provenTTL = 24 * time.Hour
)

// importGuard records which deployed code this node is importing, so that code that crashes one
// node does not crash all of them (node/RULES.md 12).
type importGuard struct {
	dir    string // one file per import in progress
	proven string // one empty file per code version this node has served

	mu       sync.Mutex // guards the fields below
	stopping bool
	served   map[string]bool // the names of the files in proven
	suspects map[string]suspect
	turns    map[string]*turn
}

// suspect is code that was being imported when the node died.
type suspect struct {
	Starts int       `json:"starts"` // consecutive starts that died during its import
	New    bool      `json:"new"`    // no node had served it for long
	At     time.Time `json:"at"`
}

// until returns the time until which the node does not import the code. Code that was served before
// is retried immediately for the first trustedStarts starts. Each further crash during its import
// quadruples the wait.
func (s suspect) until() time.Time {
	times := s.Starts
	if !s.New {
		times -= trustedStarts
	}
	if times < 1 {
		return time.Time{}
	}
	return s.At.Add(freshFor << min(2*(times-1), 20))
}

// turn is a node's state while it waits for its turn to import code.
type turn struct {
	since time.Time
	ahead map[string]string    // names of the nodes that come first, by ID
	gone  map[string]time.Time // when each was first seen missing
}

// machineBoot returns an identifier for the machine's current boot.
func machineBoot() string {
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id") // without it, all boots count as one
	return "boot-" + strings.TrimSpace(string(id))
}

// openImportGuard reads the records of an earlier start. boot identifies the machine's boot: if the
// machine has rebooted since, the code is not suspected.
func openImportGuard(dir, boot string) (*importGuard, error) {
	t := &importGuard{dir: filepath.Join(dir, boot), proven: dir + "-proven", served: map[string]bool{}, suspects: map[string]suspect{}, turns: map[string]*turn{}}
	entries, err := os.ReadDir(t.dir)
	if errors.Is(err, os.ErrNotExist) {
		err = errors.Join(os.RemoveAll(dir), os.MkdirAll(t.dir, 0o700))
	}
	err = errors.Join(err, t.readProven())
	for _, e := range entries {
		var s suspect
		text, err := os.ReadFile(filepath.Join(t.dir, e.Name()))
		if err == nil && json.Unmarshal(text, &s) == nil {
			t.suspects[e.Name()] = s
		}
	}
	if err != nil {
		return nil, fmt.Errorf("read the records of interrupted imports: %w", err)
	}
	return t, nil
}

func (t *importGuard) readProven() error {
	if err := os.MkdirAll(t.proven, 0o700); err != nil {
		return err
	}
	entries, err := os.ReadDir(t.proven)
	for _, e := range entries {
		if info, err := e.Info(); err == nil && time.Since(info.ModTime()) > provenTTL {
			_ = os.Remove(filepath.Join(t.proven, e.Name())) // the next start tries again
			continue
		}
		t.served[e.Name()] = true
	}
	return err
}

// markProven records that the node imported code and survived.
func (t *importGuard) markProven(code string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.served[code] = true
	_ = os.WriteFile(filepath.Join(t.proven, code), nil, 0o600) // on error, the next start is merely more cautious
}

// isProven reports whether this node has served code before. If so, other nodes' suspicions of it
// are ignored.
func (t *importGuard) isProven(code string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.served[code]
}

// begin records that the node is importing code, until end is called.
func (t *importGuard) begin(code string, isNew bool) (end func(), err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.stopping {
		return func() {}, nil
	}
	marker := filepath.Join(t.dir, code)
	text, err := json.Marshal(suspect{Starts: t.suspects[code].Starts + 1, New: isNew && !t.served[code], At: time.Now()})
	if err == nil {
		err = os.WriteFile(marker, text, 0o600)
	}
	if err != nil {
		return nil, fmt.Errorf("record the start of the import: %w", err)
	}
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.suspects, code)
		_ = os.Remove(marker) // if it remains, the next start may skip this code and logs why
	}, nil
}

// markCleanShutdown is called when the node begins a graceful shutdown, however long that takes, so
// that the next start tries all code again.
func (t *importGuard) markCleanShutdown() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stopping = true
	_ = os.RemoveAll(t.dir)
}

// suspected returns the code that this node does not import, and until when. Other nodes avoid only
// new code, because they have already served the rest.
func (t *importGuard) suspected(onlyNew bool) map[string]time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := map[string]time.Time{}
	for code, s := range t.suspects {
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
func (t *importGuard) isNext(code, self string, alive map[string]servingNode, removed func(id string) bool, now time.Time) (ok bool, lost string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	mine := t.turns[code]
	if mine == nil {
		mine = &turn{since: now, ahead: map[string]string{}, gone: map[string]time.Time{}}
		for id, c := range alive {
			if c.pending && strings.Compare(id, self) < 0 {
				mine.ahead[id] = c.name
			}
		}
		t.turns[code] = mine
	}
	busy := 0
	for _, id := range slices.Sorted(maps.Keys(mine.ahead)) {
		c, present := alive[id]
		if present {
			delete(mine.gone, id)
		} else if mine.gone[id].IsZero() {
			mine.gone[id] = now
		}
		switch {
		case !present && removed(id):
			delete(mine.ahead, id)
		case !present && now.Sub(mine.gone[id]) < lostAfter:
			return false, ""
		case !present:
			return false, mine.ahead[id]
		case c.pending:
			busy++
		default:
			delete(mine.ahead, id)
		}
	}
	return busy < max(1, (len(alive)-1)/2) || now.Sub(mine.since) > turnTimeout, ""
}

// drop discards the turns of code that is no longer needed.
func (t *importGuard) drop(needed func(code string) bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.turns, func(code string, _ *turn) bool { return !needed(code) })
}

// isNew reports whether code is too recent for any node to have served it for long.
func isNew(v *state.View, workspace, code string) bool {
	_, version := v.DeployedAs(workspace, code)
	return version == nil || time.Since(time.UnixMilli(version.At)) < freshFor
}

// deferImport reports whether the node should postpone importing code, and lowers delay to the time
// of the next check. It sets changed if there is a reason that has not been published yet. The
// caller must hold mu.
func (d *deployments) deferImport(v *state.View, workspace, code string, delay *time.Duration, changed *bool) bool {
	reason, held := d.held(v, workspace, code)
	if !held {
		return false
	}
	if reason == "" {
		*delay = min(*delay, turnPollInterval)
		return true
	}
	*delay = min(*delay, minRetryDelay)
	if t := d.loadErrors[code]; t == nil || t.reason != cannotServe+reason {
		d.n.Log.Error("skipping import of deployed code", "code", code, "reason", reason)
		d.loadErrors[code] = &loadError{reason: cannotServe + reason}
		*changed = true
	}
	return true
}

// cannotServe is the prefix of a node's message about code that it does not serve. The CLI matches
// on its first word.
const cannotServe = "cannot serve it: "

// held reports whether this node must postpone importing code that its workspace needs. An empty
// reason means that other nodes come first.
func (d *deployments) held(v *state.View, workspace, code string) (reason string, held bool) {
	if why := d.suspicion(code); why != "" {
		return why, true
	}
	row := v.Workspace(workspace)
	if row == nil || !isNew(v, workspace, code) || d.guard.isProven(code) {
		return "", false
	}
	alive := map[string]servingNode{}
	for member, m := range d.n.inWorkspace(row) { // including unresponsive ones
		alive[member.ID] = servingNode{member.Name, m.Errors[code] == "" && !offers(v, member.ID, code)}
	}
	next, lost := d.guard.isNext(code, d.n.Self, alive, d.n.Members.Removed, time.Now())
	if lost != "" {
		return "node " + lost + " disappeared before it had imported this code, so this node is waiting for it to return", true
	}
	return "", !next
}

// suspicion returns why no node should import code, or "" if the code is not suspected.
func (d *deployments) suspicion(code string) string {
	const after = " died while importing this code. Deploy different code. If this code was not the cause, stop and start "
	if _, is := d.guard.suspected(false)[code]; is {
		return "this node" + after + "the node to retry"
	}
	if d.guard.isProven(code) {
		return ""
	}
	manifests := d.n.Gossip.Manifests()
	for _, member := range d.n.Gossip.Members() {
		m, err := decodeManifest(manifests[member.ID])
		if until, is := m.Suspects[code]; err == nil && is && until.After(time.Now()) {
			return "node " + member.Name + after + "that node to retry"
		}
	}
	return ""
}

// offers reports whether a node has imported code.
func offers(v *state.View, node, code string) bool {
	for s := range v.SessionsByNode(node) {
		if s.State != state.SessionLost && slices.ContainsFunc(s.Targets, func(t state.DeclaredTarget) bool { return t.Code == code }) {
			return true
		}
	}
	return false
}
