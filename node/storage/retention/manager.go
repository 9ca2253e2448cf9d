package retention

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/node/storage/runindex"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
)

const (
	// checkInterval is how often the leader checks whether a round is due.
	checkInterval = 10 * time.Second
	// After a survey, the leader pauses for a multiple of its duration: pauseFactor near the disk
	// limit, and relaxedPauseFactor below half of it.
	pauseFactor, relaxedPauseFactor = 10, 200
	maxPause                        = 5 * time.Minute
	// resultGrace is how many milliseconds a finished run is exempt from the limits, so that its
	// client can download the result. A shorter --archive-after shortens it.
	resultGrace = 60 * 1000
	// compactInterval is the minimum time between compactions, because the oldest file of a
	// workspace may lose runs continually.
	compactInterval = 3 * time.Minute
	// While replaced files are not collected, both intervals are longer by delayedFactor.
	delayedFactor = 10
)

// Config connects a Manager to the leader.
type Config struct {
	*archive.Archiver
	Index *runindex.Index
	// LogUsage returns the size of the logs on the nodes that respond.
	LogUsage func(context.Context) journal.Usage
	// Collect requests garbage collection. CollectionDelay returns why it is delayed, or "".
	Collect         func()
	CollectionDelay func() string
	// ClaimedBytes returns the size of the blobs that only their writers keep.
	ClaimedBytes func() int64
}

// Manager applies the limits on disk space and on the age of values during one term of the leader.
type Manager struct {
	Config
	lastError atomic.Value // a string: why the last round failed

	busy            chan struct{}  // holds a token during a survey and its use; guards the fields below
	fileRuns        map[string]int // the number of runs in each archive file, by key
	compactedAt     int64          // the log time of the last compaction
	removedIDs      int            // the number of deleted runs, at the last round
	successorsIndex uint64         // the log index up to which successors are stored
}

// New returns a Manager. Run applies the limits.
func New(cfg Config) *Manager { return &Manager{Config: cfg, busy: make(chan struct{}, 1)} }

// exclusively calls fn while no other survey uses memory. It recovers from panics, because the same
// runs would crash the next leader too.
func (m *Manager) exclusively(ctx context.Context, fn func() error) error {
	select {
	case m.busy <- struct{}{}:
		defer func() { <-m.busy }()
		return state.Recover(fn)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// lastRound describes a round, to schedule the next one.
type lastRound struct {
	limits string
	index  uint64
	// The next round starts at the log time notBefore if the state has changed, and at due if not.
	notBefore, due int64
}

// Run applies the limits until ctx is done.
func (m *Manager) Run(ctx context.Context) {
	var last lastRound
	for checks := 1; clock.Sleep(ctx, checkInterval); checks++ {
		if checks%int(successorInterval/checkInterval) == 0 && !m.State.View().Paused() {
			if err := m.exclusively(ctx, func() error { _, err := m.storeSuccessors(ctx); return err }); err != nil {
				m.Logger.Debug("cannot record the resolved failures right now", "error", err)
			}
		}
		v, now := m.State.View(), m.LogTime()
		paused := now < last.notBefore && last.notBefore-now <= maxPause.Milliseconds() // log time can be rewound
		if limits(v) == last.limits && (paused || v.Index() == last.index && now < last.due) {
			continue
		}
		last = lastRound{limits: limits(v), index: v.Index()}
		err := m.exclusively(ctx, func() error { return m.round(ctx, &last) })
		message := ""
		if err != nil {
			message, last.notBefore, last.due = err.Error(), m.LogTime()+time.Minute.Milliseconds(), 0
		}
		if m.lastError.Swap(message) != message && err != nil && ctx.Err() == nil {
			m.Logger.Warn("cannot apply the retention settings right now", "error", err)
		}
	}
}

func (m *Manager) round(ctx context.Context, round *lastRound) error {
	err, interval := m.enforce(ctx, round), compactInterval.Milliseconds()
	now := m.LogTime()
	if m.CollectionDelay() != "" {
		interval *= delayedFactor
		round.notBefore = max(round.notBefore, now+delayedFactor*checkInterval.Milliseconds())
	}
	if m.compactedAt <= now && now < m.compactedAt+interval {
		round.due = min(round.due, m.compactedAt+interval)
		return err
	}
	return errors.Join(err, m.compact(ctx))
}

// limits describes the settings that this package applies, or returns "" if there are none.
func limits(v *state.View) (description string) {
	for _, name := range []string{state.SettingKeepDisk, state.SettingKeepValues} {
		for s := range v.SettingsWithPrefix(name) {
			if s.Value > 0 {
				description += fmt.Sprintln(s.Name, s.Value)
			}
		}
	}
	return description
}

// enforce removes what exceeds the limits.
func (m *Manager) enforce(ctx context.Context, round *lastRound) error {
	if v := m.State.View(); limits(v) == "" || v.Paused() { // a restored mesh stays as it was saved
		return nil
	}
	start := m.LogTime()
	overridden := 0
	err := m.apply(ctx, func(s *survey) actions {
		var planned actions
		planned, round.due = s.plan(nil)
		grace := min(resultGrace, s.view.Setting(state.SettingArchiveAfter, resultGrace))
		if len(planned) > 0 {
			round.due = 0
		}
		for _, r := range s.runs {
			if r.usedAt+grace > s.now {
				delete(planned, r.Run)
			}
		}
		factor := int64(pauseFactor)
		if limit := s.view.Setting(state.SettingKeepDisk, 0); limit == 0 || s.bytesAfter(nil) < limit/2 {
			factor = relaxedPauseFactor
		}
		if now := m.LogTime(); round.notBefore == 0 {
			round.notBefore = now + min(factor*(now-start), maxPause.Milliseconds())
		}
		overridden = s.countOverridden(planned, nil)
		return planned
	})
	if err == nil && overridden > 0 {
		m.Logger.Warn("the disk limit has deleted runs of workflows with their own limits; to keep such runs, "+
			"raise it with 'coflux history set --keep-disk'", "runs", overridden)
	}
	return err
}

// apply carries out the actions that choose returns. It skips runs that change in the meantime.
func (m *Manager) apply(ctx context.Context, choose func(*survey) actions) error {
	ctx = blob.WithReserve(ctx)
	s, err := m.survey(ctx)
	if err != nil {
		return err
	}
	planned := choose(s)
	if len(planned) == 0 {
		return nil
	}
	if changed, err := m.storeSuccessors(ctx); err != nil {
		return err
	} else if changed {
		if s, err = m.survey(ctx); err != nil {
			return err
		}
		planned = choose(s)
	}
	cachedHandles, err := m.CachedHandles(ctx, planned) // only archived results can be evicted
	if err != nil {
		return err
	}
	if unarchived := slices.AppendSeq(s.byPack(planned)[""], maps.Keys(cachedHandles)); len(unarchived) > 0 {
		if err := m.ArchiveNow(ctx, unarchived); err != nil {
			return err
		}
		if s, err = m.survey(ctx); err != nil {
			return err
		}
		planned = choose(s)
		if cachedHandles, err = m.CachedHandles(ctx, planned); err != nil {
			return err
		}
	}
	for _, held := range cachedHandles {
		for _, id := range held {
			delete(planned, id)
		}
	}
	defer m.Collect()
	if err := m.EvictCached(ctx, planned); err != nil {
		return err
	}
	var errs []error
	done := map[archive.Action]int{}
	m.compactedAt = 0 // other files may have earlier versions of the runs
	for pack, runs := range s.byPack(planned) {
		if pack == "" {
			continue
		}
		if err := m.Rewrite(ctx, pack, planned, s.needed); err != nil {
			errs = append(errs[:0], err) // the other files still free their space
			continue
		}
		for _, id := range runs {
			done[planned[id]]++
		}
	}
	if len(done) > 0 {
		m.Logger.Info("removed finished runs or their large values", "deleted", done[archive.Delete], "expired", done[archive.Expire])
	}
	return errors.Join(errs...)
}

// byPack groups the runs that have an action by their pack, which is "" for those in the tables.
func (s *survey) byPack(planned actions) map[string][]string {
	packs := map[string][]string{}
	for _, r := range s.runs {
		if planned[r.Run] != archive.Keep && !r.deleted {
			packs[r.pack] = append(packs[r.pack], r.Run)
		}
	}
	return packs
}

// compact rewrites the archive files that still contain deleted runs, or earlier versions of
// restored ones. These keep their blobs, and may be personal data.
func (m *Manager) compact(ctx context.Context) (lastErr error) {
	v := m.State.View()
	fileRuns, removedIDs := map[string]int{}, v.ForgottenRuns()
	for pack := range v.Packs() {
		if removedIDs += pack.RemovedCount(); pack.Runs == "" {
			continue
		}
		n, known := m.fileRuns[pack.BlobKey]
		if !known {
			inventories, err := m.Reader.Inventories(ctx, v, pack)
			if err != nil {
				lastErr = err
				continue
			}
			n = len(inventories)
		}
		if fileRuns[pack.BlobKey] = n; n > pack.Count() {
			m.compactedAt = m.LogTime()
			if err := m.Compact(ctx, pack.ID); err != nil {
				lastErr = err
			}
		}
	}
	if removedIDs != m.removedIDs {
		m.Collect()
	}
	m.fileRuns, m.removedIDs = fileRuns, removedIDs
	return lastErr
}
