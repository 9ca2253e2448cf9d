package archive

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/packs"
)

// Default retention limits for archived runs: the age in milliseconds since a run ended and, per
// workspace, the number of runs and the total size of their files in bytes.
const (
	DefaultKeepAge   = 90 * 24 * 60 * 60 * 1000
	DefaultKeepRuns  = 1_000_000
	DefaultKeepBytes = 20 << 30
)

// retentionInterval is how often the leader checks for expired archived runs.
const retentionInterval = 30 * time.Second

// deleteRunsBatchSize is the maximum number of runs in one DeletePackedRuns request.
const deleteRunsBatchSize = 2000

// applyRetention removes the runs that exceed the retention limits: runs older than the maximum
// age, and the oldest runs if the count or size limit is exceeded. Runs that are needed stay,
// as do those with unknown outcomes.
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
	all := slices.Collect(v.PacksByWorkspace(workspace))
	keepRuns := v.ScopedSetting(state.SettingKeepRuns, workspace, "", DefaultKeepRuns)
	keepBytes := v.ScopedSetting(state.SettingKeepBytes, workspace, "", DefaultKeepBytes)
	var runs, bytes int64
	counts := map[string]int64{} // by workflow, for workflows with their own limit
	for _, pack := range all {   // newest first
		if pack.Runs == "" {
			continue
		}
		bytes += pack.Size
		quota := keepRuns - runs
		runs += int64(pack.Count())
		expired, err := p.expiredRuns(ctx, v, pack, quota, bytes > keepBytes, counts)
		if err != nil {
			return err
		}
		expired, err = p.Reader.withoutUnknownOutcomes(ctx, v, pack, expired)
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

// expiredRuns returns the runs of a file that are not retained: runs that exceed the quota
// (counting from the newest) or the maximum age, or all runs if the newer files have used up the
// size limit. It reads the file only if necessary.
func (p *Archiver) expiredRuns(ctx context.Context, v *state.View, pack *state.Pack, quota int64, expireAll bool, counts map[string]int64) (expired []string, err error) {
	if expireAll || quota <= 0 {
		return slices.Collect(pack.RunIDs()), nil
	}
	if !p.needsScan(v, pack, quota) {
		return nil, nil
	}
	if p.Reader.isFileLost(ctx, v, pack) {
		return nil, nil // the ages and workflows of its runs are unknown
	}
	reader, err := p.Reader.open(ctx, pack.BlobKey)
	if err != nil {
		return nil, err
	}
	now := p.LogTime()
	for _, s := range slices.Backward(reader.Runs()) {
		if !pack.Has(s.Run) {
			continue
		}
		workflow := s.Module + "/" + s.Target
		age := v.ScopedSetting(state.SettingKeepAge, pack.Workspace, workflow, DefaultKeepAge)
		workflowLimit := v.Setting(state.ScopedName(state.SettingKeepRuns, pack.Workspace, workflow), -1)
		counts[workflow]++
		if quota--; quota < 0 || s.CompletedAt+age < now || workflowLimit >= 0 && counts[workflow] > workflowLimit {
			expired = append(expired, s.Run)
		}
	}
	return expired, nil
}

// needsScan reports whether a file has to be read, because it may contain excess or expired runs,
// or because a workflow has its own setting.
func (p *Archiver) needsScan(v *state.View, pack *state.Pack, quota int64) bool {
	if int64(pack.Count()) > quota {
		return true
	}
	age := v.ScopedSetting(state.SettingKeepAge, pack.Workspace, "", DefaultKeepAge)
	for _, name := range []string{state.SettingKeepAge, state.SettingKeepRuns} {
		for s := range v.SettingsWithPrefix(state.ScopedName(name, pack.Workspace, "") + " ") {
			if name == state.SettingKeepRuns {
				return true
			}
			age = min(age, s.Value)
		}
	}
	return pack.First+age < p.LogTime()
}
