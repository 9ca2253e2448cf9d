package logs

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/internal/clock"
)

const (
	// eraseInterval is how often a node checks for newly deleted runs.
	eraseInterval = 15 * time.Second
	// All deleted runs are checked again after recheckRounds rounds, because a node that was offline
	// may deliver their entries late.
	recheckRounds = 120
	// forgottenRounds is the number of rounds between searches for the entries of forgotten runs.
	forgottenRounds = 20
)

// EraseDeletedRuns erases the entries of deleted runs until ctx is done. A deletion is final, so a
// lagging replica suffices.
func (l *Journals) EraseDeletedRuns(ctx context.Context, store *state.Store) {
	var erased map[string]string // Pack.Removed, by pack
	forgotten := 0               // the number of forgotten runs at the last search for them
	for round := 0; clock.Sleep(ctx, eraseInterval); round++ {
		current := map[string]string{}
		err := l.Journal.Erase(func(yield func(string) bool) {
			for pack := range store.View().Packs() {
				if current[pack.ID] = pack.Removed; erased[pack.ID] == pack.Removed && round%recheckRounds != 0 {
					continue
				}
				for run := range strings.FieldsSeq(pack.Removed) {
					if !yield(run) {
						return
					}
				}
			}
		})
		if v := store.View(); err == nil && round%forgottenRounds == 0 && (v.ForgottenRuns() != forgotten || round%recheckRounds == 0) {
			forgotten, err = v.ForgottenRuns(), l.eraseForgotten(v)
		}
		if err != nil {
			l.Logger.Warn("cannot erase the log lines of deleted runs yet", "error", err)
			continue
		}
		erased = current
	}
}

// eraseForgotten erases the entries of runs that the mesh forgot before this node saw their deletion.
func (l *Journals) eraseForgotten(v *state.View) error {
	if v.RunEpoch() == 0 {
		return nil
	}
	runs, err := l.Journal.RunsExcept(v.RetainedRunIDs)
	if err != nil {
		return err
	}
	return l.Journal.Erase(slices.Values(slices.DeleteFunc(runs, func(run string) bool { return !v.IsForgotten(run) })))
}
