package archive

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/packs"
)

// retentionInterval is how often the leader checks for expired archived runs.
const retentionInterval = 30 * time.Second

// deleteRunsBatchSize is the maximum number of runs in one DeletePackedRuns request.
const deleteRunsBatchSize = 2000

// applyRetention removes the archived runs that exceed the limits on age, number and size. Runs
// that are needed stay, as do those with unknown outcomes.
func (p *Archiver) applyRetention(ctx context.Context) error {
	v := p.State.View()
	seen := map[string]bool{}
	needed := sync.OnceValues(func() (*Needed, error) { return p.Reader.Needed(ctx, v) })
	for pack := range v.Packs() {
		if seen[pack.Workspace] {
			continue
		}
		seen[pack.Workspace] = true
		if err := p.applyRetentionIn(ctx, v, pack.Workspace, needed); err != nil {
			return err
		}
	}
	return nil
}

func (p *Archiver) applyRetentionIn(ctx context.Context, v *state.View, workspace string, getNeeded func() (*Needed, error)) error {
	excess, err := p.Excess(ctx, Limits{View: v}, workspace, nil)
	if err != nil {
		return err
	}
	for pack := range v.PacksByWorkspace(workspace) {
		expired, err := p.Reader.withoutUnknownOutcomes(ctx, v, pack, excess[pack.ID])
		if err != nil {
			return err
		}
		if len(expired) == 0 {
			continue
		}
		needed, err := getNeeded()
		if err != nil {
			return err
		}
		expired = slices.DeleteFunc(expired, needed.has)
		for batch := range slices.Chunk(expired, deleteRunsBatchSize) {
			if err := p.removeUnlessNeeded(ctx, needed, batch, &packs.DeletePackedRuns{Pack: pack.ID, Runs: batch}); err != nil {
				return err
			}
		}
		if len(expired) > 0 {
			p.Logger.Info("removed archived runs that exceeded the retention limits", "workspace", workspace, "runs", len(expired))
		}
	}
	return nil
}

// Excess returns the runs of a workspace that exceed the limits on age, number and size, by the ID
// of their pack. Open failures get the room first, and then the newest runs. A preview passes the
// finished runs that are not archived yet, newest first. Their pack's ID is "".
func (p *Archiver) Excess(
	ctx context.Context, limits Limits, workspace string, unarchived []FinishedRun,
) (map[string][]string, error) {
	s := &selection{
		allowances: newAllowances(limits, workspace),
		now:        p.LogTime(),
		excess:     map[string][]string{},
		decided:    map[string]bool{},
		packs:      map[string]*packTally{},
	}
	failures, unread := p.OpenFailures(ctx, limits.View, workspace)
	for _, pack := range unread {
		if !p.Reader.isFileLost(ctx, limits.View, pack) {
			return nil, fmt.Errorf("cannot find the open failures in the archive file %s yet", pack.ID)
		}
	}
	slices.SortStableFunc(failures, func(a, b FinishedRun) int { return cmp.Compare(b.FinishedAt, a.FinishedAt) })
	for _, run := range failures {
		if run.Pack != nil || len(unarchived) > 0 {
			s.decide(run)
			s.decided[run.ID] = true
		}
	}
	for _, run := range unarchived {
		s.decide(run)
	}
	for pack := range limits.View.PacksByWorkspace(workspace) { // newest first
		if pack.Runs == "" || s.keepWhole(pack) {
			continue
		}
		if p.Reader.isFileLost(ctx, limits.View, pack) {
			s.decideLost(pack)
			continue
		}
		file, err := p.Reader.open(ctx, pack.BlobKey)
		if err != nil {
			return nil, err
		}
		for _, run := range slices.Backward(file.Runs()) {
			if pack.Has(run.Run) {
				s.decide(FinishedRun{run.Run, run.Module + "/" + run.Target, run.CompletedAt, pack})
			}
		}
	}
	return s.excess, ctx.Err() // a cancelled search has not found all open failures
}

// selection divides the runs of a workspace into those that stay and the excess.
type selection struct {
	*allowances
	now     int64
	excess  map[string][]string // by the ID of the pack
	decided map[string]bool     // the open failures
	packs   map[string]*packTally
}

// packTally is the size of each of a pack's runs, and the number of those that are decided.
type packTally struct {
	runBytes, decided int64
}

func (s *selection) tally(pack *state.Pack) *packTally {
	id := packID(pack)
	if s.packs[id] == nil {
		s.packs[id] = &packTally{runBytes: recordBytes(pack)}
	}
	return s.packs[id]
}

func packID(pack *state.Pack) string {
	if pack == nil {
		return ""
	}
	return pack.ID
}

func (s *selection) decide(run FinishedRun) {
	if s.decided[run.ID] {
		return
	}
	tally := s.tally(run.Pack)
	tally.decided++
	if !s.keep(run, tally.runBytes, s.now) {
		s.excess[packID(run.Pack)] = append(s.excess[packID(run.Pack)], run.ID)
	}
}

// keepWhole keeps all runs of a pack, if they fit without a doubt. That saves reading its file.
func (s *selection) keepWhole(pack *state.Pack) bool {
	if !s.areShared(pack) || pack.First+s.shared.maxAge < s.now {
		return false
	}
	tally := s.tally(pack)
	runs := int64(pack.Count()) - tally.decided
	rest := *s.shared
	if !rest.take(runs, runs*tally.runBytes) {
		return false
	}
	*s.shared = rest
	return true
}

// decideLost decides the runs of a lost file, whose ages and workflows are unknown.
func (s *selection) decideLost(pack *state.Pack) {
	if !s.areShared(pack) {
		return
	}
	for id := range pack.RunIDs() {
		s.decide(FinishedRun{ID: id, Workflow: "/", FinishedAt: s.now, Pack: pack})
	}
}
