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
	// freshFor is how long code counts as new. Only then do the nodes import it in turn. Later, some of them have served it.
	freshFor = 10 * time.Minute
	// turnPatience is how long a node waits for the nodes before it, which may be slow and not dead.
	turnPatience = 30 * time.Second
	// turnPoll is how often it looks whether its turn has come.
	turnPoll = 200 * time.Millisecond
	// lostAfter is how long a node that comes first may be missing: news of one that has just started again may cross older ones.
	lostAfter = 5 * time.Second
	// trustedStarts is how many starts in a row may end during the import of code that was served before. Each start imports all code, so something else
	// has mostly ended the node.
	trustedStarts = 3
	// rememberFor is how long a node remembers which code it has served. The others leave new code alone for less time.
	rememberFor = 24 * time.Hour
)

// takeovers note which deployed code this node imports, so that code which ends one node does not end all of them (node/RULES.md 12).
type takeovers struct {
	dir    string // has a file for each code that is being imported
	proven string // a directory with an empty file for each code that this node has served

	mu       sync.Mutex // guards the rest
	stopping bool
	served   map[string]bool // the names of the files in proven
	suspects map[string]suspect
	turns    map[string]*turn
}

// suspect is code that was being imported when the node ended.
type suspect struct {
	Starts int       `json:"starts"` // consecutive starts that have ended during its import
	New    bool      `json:"new"`    // no node had served it for long
	At     time.Time `json:"at"`
}

// until gives the time until which the node does not import the code. Code that was served before may be tried again at once for the first
// trustedStarts. Each further start that ends with it waits four times as long.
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

// turn is what a node remembers while it waits for its turn to import code.
type turn struct {
	since time.Time
	ahead map[string]string    // names of the nodes that come first, by id
	gone  map[string]time.Time // since when they are missing
}

// machineBoot names the start of this machine.
func machineBoot() string {
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id") // without it, all count as one
	return "boot-" + strings.TrimSpace(string(id))
}

// openTakeovers reads the notes of an earlier start. boot names the start of the machine: if that has ended since, the code is not to blame.
func openTakeovers(dir, boot string) (*takeovers, error) {
	t := &takeovers{dir: filepath.Join(dir, boot), proven: dir + "-proven", served: map[string]bool{}, suspects: map[string]suspect{}, turns: map[string]*turn{}}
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
		return nil, fmt.Errorf("read which code this node was taking over: %w", err)
	}
	return t, nil
}

func (t *takeovers) readProven() error {
	if err := os.MkdirAll(t.proven, 0o700); err != nil {
		return err
	}
	entries, err := os.ReadDir(t.proven)
	for _, e := range entries {
		if info, err := e.Info(); err == nil && time.Since(info.ModTime()) > rememberFor {
			_ = os.Remove(filepath.Join(t.proven, e.Name())) // the next start tries again
			continue
		}
		t.served[e.Name()] = true
	}
	return err
}

// prove notes that the node has imported code and lives on.
func (t *takeovers) prove(code string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.served[code] = true
	_ = os.WriteFile(filepath.Join(t.proven, code), nil, 0o600) // without it, the next start is only more careful
}

// isProven tells whether this node has served code before. Then it does not matter what other nodes say against it.
func (t *takeovers) isProven(code string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.served[code]
}

// begin notes that the node is importing code, until end is called.
func (t *takeovers) begin(code string, isNew bool) (end func(), err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.stopping {
		return func() {}, nil
	}
	note := filepath.Join(t.dir, code)
	text, err := json.Marshal(suspect{Starts: t.suspects[code].Starts + 1, New: isNew && !t.served[code], At: time.Now()})
	if err == nil {
		err = os.WriteFile(note, text, 0o600)
	}
	if err != nil {
		return nil, fmt.Errorf("note that the code is taken over: %w", err)
	}
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.suspects, code)
		_ = os.Remove(note) // if it stays, the next start may not import this code, and logs the reason
	}, nil
}

// forgive is called when the node begins to stop as it should, however long that takes: the next start tries all code again.
func (t *takeovers) forgive() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stopping = true
	_ = os.RemoveAll(t.dir)
}

// suspected gives the code that this node does not import, and until when. The other nodes only leave new code alone, because they have served the rest.
func (t *takeovers) suspected(onlyNew bool) map[string]time.Time {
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

// isNext tells whether it is this node's turn to import new code. alive are the nodes that serve the workspace, by id. lost names a node that went
// before it was done.
func (t *takeovers) isNext(code, self string, alive map[string]servingNode, removed func(id string) bool, now time.Time) (yes bool, lost string) {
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
		c, there := alive[id]
		if there {
			delete(mine.gone, id)
		} else if mine.gone[id].IsZero() {
			mine.gone[id] = now
		}
		switch {
		case !there && removed(id):
			delete(mine.ahead, id)
		case !there && now.Sub(mine.gone[id]) < lostAfter:
			return false, ""
		case !there:
			return false, mine.ahead[id]
		case c.pending:
			busy++
		default:
			delete(mine.ahead, id)
		}
	}
	return busy < max(1, (len(alive)-1)/2) || now.Sub(mine.since) > turnPatience, ""
}

// drop forgets the turns of code that is not needed.
func (t *takeovers) drop(needed func(code string) bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.turns, func(code string, _ *turn) bool { return !needed(code) })
}

// isNew tells whether no node has served code for long.
func isNew(v *state.View, workspace, code string) bool {
	_, version := v.DeployedAs(workspace, code)
	return version == nil || time.Since(time.UnixMilli(version.At)) < freshFor
}

// leaves tells whether the node does not import code for now, and lowers the time after which it checks again. If there is a reason that it has not
// published yet, leaves sets news. mu is held.
func (d *deployments) leaves(v *state.View, workspace, code string, again *time.Duration, news *bool) bool {
	reason, held := d.held(v, workspace, code)
	if !held {
		return false
	}
	if reason == "" {
		*again = min(*again, turnPoll)
		return true
	}
	*again = min(*again, firstRetry)
	if t := d.troubles[code]; t == nil || t.why != cannotServe+reason {
		d.n.Log.Error("deployed code is left alone", "code", code, "reason", reason)
		d.troubles[code] = &trouble{why: cannotServe + reason}
		*news = true
	}
	return true
}

// cannotServe begins what a node says of code that it does not serve. The command line looks for its first word.
const cannotServe = "cannot serve it: "

// held tells whether this node does not import code for now, although its workspace needs it. If there is no reason, other nodes come first.
func (d *deployments) held(v *state.View, workspace, code string) (reason string, held bool) {
	if why := d.suspicion(code); why != "" {
		return why, true
	}
	row := v.Workspace(workspace)
	if row == nil || !isNew(v, workspace, code) || d.takeovers.isProven(code) {
		return "", false
	}
	alive := map[string]servingNode{}
	for member, m := range d.n.inWorkspace(row) { // also those that are slow to answer
		alive[member.ID] = servingNode{member.Name, m.Troubles[code] == "" && !offers(v, member.ID, code)}
	}
	next, lost := d.takeovers.isNext(code, d.n.Self, alive, d.n.Members.Removed, time.Now())
	if lost != "" {
		return "the node " + lost + " went away before it had this code, so this one waits until it is back", true
	}
	return "", !next
}

// suspicion says why no node should import code, "" if nothing is known against it.
func (d *deployments) suspicion(code string) string {
	const after = " ended while it took this code over. Deploy other code. If this code was not the cause, stop and start "
	if _, is := d.takeovers.suspected(false)[code]; is {
		return "this node" + after + "the node, and it is tried again"
	}
	if d.takeovers.isProven(code) {
		return ""
	}
	manifests := d.n.Gossip.Manifests()
	for _, member := range d.n.Gossip.Members() {
		m, err := decodeManifest(manifests[member.ID])
		if until, is := m.Suspects[code]; err == nil && is && until.After(time.Now()) {
			return "the node " + member.Name + after + "that node, and it is tried again"
		}
	}
	return ""
}

// offers tells whether a node has imported code.
func offers(v *state.View, node, code string) bool {
	for s := range v.SessionsByNode(node) {
		if s.State != state.SessionLost && slices.ContainsFunc(s.Targets, func(t state.DeclaredTarget) bool { return t.Code == code }) {
			return true
		}
	}
	return false
}
