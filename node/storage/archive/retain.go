package archive

import (
	"context"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
)

// These bound the archived runs that are kept if there is no setting: the milliseconds since a run ended, and for each workspace the number of runs and
// the bytes of their files.
const (
	DefaultKeepAge   = 90 * 24 * 60 * 60 * 1000
	DefaultKeepRuns  = 1_000_000
	DefaultKeepBytes = 20 << 30
)

// retainEvery is how often the leader looks for archived runs that need not be kept any longer.
const retainEvery = 30 * time.Second

// forgetAtOnce is how many runs one request forgets.
const forgetAtOnce = 2000

// retain removes the runs that the settings of retention do not keep: those that ended too long ago, and the oldest ones if there are too
// many or their files are too large. Their ids stay known, so that they are not given again.
func (p *Archiver) retain(ctx context.Context) error {
	v := p.State.View()
	seen := map[string]bool{}
	for pack := range v.Packs() {
		if seen[pack.Workspace] {
			continue
		}
		seen[pack.Workspace] = true
		if err := p.retainIn(ctx, v, pack.Workspace); err != nil {
			return err
		}
	}
	return nil
}

func (p *Archiver) retainIn(ctx context.Context, v *state.View, workspace string) error {
	packs := slices.Collect(v.PacksOf(workspace))
	keepRuns := v.ScopedSetting(state.SettingKeepRuns, workspace, "", DefaultKeepRuns)
	keepBytes := v.ScopedSetting(state.SettingKeepBytes, workspace, "", DefaultKeepBytes)
	var runs, bytes int64
	counts := map[string]int64{} // of workflows with a bound of their own
	for _, pack := range packs { // the newest first
		if pack.Runs == "" {
			continue
		}
		bytes += pack.Size
		left := keepRuns - runs
		runs += int64(pack.Count())
		gone, err := p.beyond(ctx, v, pack, left, bytes > keepBytes, counts)
		if err != nil {
			return err
		}
		for some := range slices.Chunk(gone, forgetAtOnce) {
			reply, err := p.Do(ctx, &scheduler.ForgetRuns{Pack: pack.ID, Runs: some})
			if err != nil {
				return err
			}
			if reply.Err != nil {
				return reply.Err
			}
		}
		if len(gone) > 0 {
			p.Logger.Info("archived runs were removed, as they need not be kept any longer", "workspace", workspace, "runs", len(gone))
		}
	}
	return nil
}

// beyond lists the runs of a file that are not kept: all but the newest `left`, those that ended too long ago, or all if the newer files
// are large enough. It reads the file only if it has to.
func (p *Archiver) beyond(ctx context.Context, v *state.View, pack *state.Pack, left int64, all bool, counts map[string]int64) (gone []string, err error) {
	if all || left <= 0 {
		return slices.Collect(pack.List()), nil
	}
	if !p.looked(v, pack, left) {
		return nil, nil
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
		own := v.Setting(state.Scoped(state.SettingKeepRuns, pack.Workspace, workflow), -1)
		counts[workflow]++
		if left--; left < 0 || s.CompletedAt+age < now || own >= 0 && counts[workflow] > own {
			gone = append(gone, s.Run)
		}
	}
	return gone, nil
}

// looked tells whether a file has to be read: it may have too many runs or too old ones, or a workflow has a setting of its own.
func (p *Archiver) looked(v *state.View, pack *state.Pack, left int64) bool {
	if int64(pack.Count()) > left {
		return true
	}
	age := v.ScopedSetting(state.SettingKeepAge, pack.Workspace, "", DefaultKeepAge)
	for _, name := range []string{state.SettingKeepAge, state.SettingKeepRuns} {
		for s := range v.SettingsOf(state.Scoped(name, pack.Workspace, "") + " ") {
			if name == state.SettingKeepRuns {
				return true
			}
			age = min(age, s.Value)
		}
	}
	return pack.First+age < p.LogTime()
}
