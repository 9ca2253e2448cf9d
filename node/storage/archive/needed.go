package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// Needed is the set of runs and assets that must not be removed: the unfinished runs, and whatever
// they and the rows outside runs can read, directly or indirectly (../../RULES.md 15). It only grows.
type Needed struct {
	reader *Reader

	mu      sync.Mutex        // guards the fields below: the final check of a cancelled removal may still run
	view    *state.View       // of the last update
	reasons map[string]string // by an ID as in state.Holds
	// archived holds the contents of runs, by the key of their file and their ID.
	archived  map[string]map[string]*Contents
	unscanned []UnscannedHolder
	added     []string // the IDs that the current update has added
}

// UnscannedHolder is something in use with a value whose references are unknown.
type UnscannedHolder struct {
	// Run is "" for a row outside runs. Description names the holder and the cause.
	Run, Description string
}

const notFinished = "it has not finished"

// Needed returns what is needed in v.
func (p *Reader) Needed(ctx context.Context, v *state.View) (*Needed, error) {
	n := &Needed{reader: p, reasons: map[string]string{}, archived: map[string]map[string]*Contents{}}
	if err := n.Update(ctx, v); err != nil {
		return nil, err
	}
	p.unscanned.Store(new(slices.Clone(n.unscanned)))
	return n, nil
}

// Unscanned returns the holders that could not be scanned in the last call of Needed.
func (p *Reader) Unscanned() []UnscannedHolder {
	if holders := p.unscanned.Load(); holders != nil {
		return *holders
	}
	return nil
}

// Reason returns why a run or an asset is needed, or "" if it is not.
func (n *Needed) Reason(id string) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.reasons[id]
}

// Update adds what has become needed in a later view. It examines only the rows that have changed.
// After an error, the set is as before.
func (n *Needed) Update(ctx context.Context, v *state.View) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.added = nil
	if err := n.update(ctx, v); err != nil {
		for _, id := range n.added {
			delete(n.reasons, id)
		}
		return err
	}
	n.view = v
	return nil
}

func (n *Needed) add(id, reason string) { n.reasons[id], n.added = reason, append(n.added, id) }

// holder is a needed run, or a row outside runs, whose references have yet to be followed.
type holder struct {
	run    string
	rows   []state.Row // nil for all rows of the run
	reason string      // for what it refers to; "" for a row outside runs
}

func (n *Needed) update(ctx context.Context, v *state.View) error {
	var queue []holder
	changed := map[string][]state.Row{} // by run
	for row := range v.RowsNotIn(n.view) {
		switch row := row.(type) {
		case *state.CachedValue, *state.Request: // nothing depends on them
			continue
		case *state.OnceKey: // its result refers to nothing, and a later call does not need its run
			continue
		case *state.Variable:
			if v.Variable(row.Workspace, row.Name).Value == nil {
				continue // the history of a deleted state must not keep personal data from being erased
			}
		}
		if run := state.RunOf(row); run != "" {
			changed[run] = append(changed[run], row)
		} else {
			queue = append(queue, holder{rows: []state.Row{row}})
		}
	}
	for run, rows := range changed {
		h := holder{run: run, rows: rows, reason: n.reasons[run]}
		if h.reason == "" {
			if v.Run(run) == nil || isFinished(v, run) {
				continue
			}
			n.add(run, notFinished)
			h.rows = nil
		}
		if n.reasons[run] == notFinished {
			h.reason = "the unfinished run " + run + " needs it"
		}
		queue = append(queue, h)
	}
	for ; len(queue) > 0; queue = queue[1:] {
		h := queue[0]
		ids, err := n.references(ctx, v, h)
		if err != nil {
			return err
		}
		if h.reason == "" && len(ids) > 0 {
			h.reason = h.String() + " refers to it"
		}
		for _, id := range ids {
			if n.reasons[id] != "" {
				continue
			}
			if n.add(id, h.reason); state.IsRunID(id) {
				queue = append(queue, holder{run: id, reason: h.reason})
			}
		}
	}
	return nil
}

func isFinished(v *state.View, run string) bool {
	for e := range v.RunExecutions(run, 0) {
		if e.Result == nil || e.Lease > 0 || e.Result.Link != "" && query.Outcome(v, e.ID()) == nil {
			return false
		}
	}
	return true
}

// references returns the IDs of the runs and the nested assets that a holder refers to.
func (n *Needed) references(ctx context.Context, v *state.View, h holder) ([]string, error) {
	contents, err := n.contents(ctx, v, h)
	if err != nil || contents == nil {
		return nil, err
	}
	ids, unscannable, err := n.reader.allReferences(ctx, v, contents)
	if err != nil {
		return nil, fmt.Errorf("cannot scan a value of %s for references: %w", h, err)
	}
	if unscannable != nil {
		n.unscanned = append(n.unscanned, UnscannedHolder{h.run, fmt.Sprintf("a value of %s %v", h, unscannable)})
	}
	return ids, nil
}

// allReferences returns the IDs of the runs and the nested assets in contents, including its
// unreported parts. unscannable describes a part that had to be skipped.
func (p *Reader) allReferences(ctx context.Context, v *state.View, contents *Contents) (ids []string, unscannable, err error) {
	ids = slices.Concat(contents.Needs, contents.Assets)
	for _, part := range contents.Unreported {
		found, err := p.scan(ctx, v, part)
		if errors.Is(err, errUnscannable) {
			unscannable = err
		} else if err != nil {
			return nil, nil, err
		}
		ids = append(ids, found...)
	}
	return ids, unscannable, nil
}

// String names the holder for users.
func (h holder) String() string {
	if h.run != "" {
		return "run " + h.run
	}
	switch row := h.rows[0].(type) {
	case *state.Variable:
		return "state " + row.Name + " or its history"
	case *state.Event:
		return "the queued event " + row.Key
	case *state.Schedule:
		return "schedule " + row.Name
	}
	return "a trigger or a webhook"
}

// contents returns what a holder refers to, or nil if it refers to nothing or no longer exists.
func (n *Needed) contents(ctx context.Context, v *state.View, h holder) (*Contents, error) {
	if h.rows == nil && v.Run(h.run) != nil {
		h.rows = slices.Collect(v.RunRows(h.run))
	}
	if h.rows != nil {
		inventory, err := n.reader.Inventory(ctx, v, h.rows)
		return inventory.Contents, err
	}
	pack := v.PackByRun(h.run)
	if pack == nil || !pack.Has(h.run) {
		return nil, nil
	}
	if n.archived[pack.BlobKey] == nil {
		inventories, err := n.reader.Inventories(ctx, v, pack)
		if err != nil {
			return nil, err
		}
		n.archived[pack.BlobKey] = map[string]*Contents{}
		for _, inventory := range inventories {
			n.archived[pack.BlobKey][inventory.Run] = inventory.Contents
		}
	}
	return n.archived[pack.BlobKey][h.run], nil
}

// errNeeded is the error for a removal of something that has become needed in the meantime.
var errNeeded = errors.New("a run has just started to use it")

var errUnchecked = errors.New("cannot check whether it is in use")

// The final check of a removal keeps the leader from making other decisions. If it needs longer than
// its timeout, for example to scan a new value, it is repeated with twice the timeout.
const minFinalCheckTimeout, maxFinalCheckTimeout = 50 * time.Millisecond, 4 * time.Second

// removeUnlessNeeded submits a request that removes the runs or assets with the given IDs, or their
// values. It returns errNeeded if any of them is needed in the state on which it would be decided.
func (p *Archiver) removeUnlessNeeded(ctx context.Context, n *Needed, ids []string, r core.Request) error {
	for timeout := minFinalCheckTimeout; ; timeout *= 2 {
		if err := n.Update(ctx, p.State.View()); err != nil { // so that little is left for the final check
			return err
		}
		reply, err := p.DoIf(ctx, r, func(v *state.View) error {
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			if err := n.Update(ctx, v); err != nil {
				return fmt.Errorf("%w: %w", errUnchecked, err)
			}
			if slices.ContainsFunc(ids, n.has) {
				return errNeeded
			}
			return nil
		})
		if err == nil && reply.Err != nil {
			return reply.Err
		}
		if !errors.Is(err, errUnchecked) || 2*timeout > maxFinalCheckTimeout {
			return err
		}
	}
}

func (n *Needed) has(id string) bool { return n.Reason(id) != "" }
