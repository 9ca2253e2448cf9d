package logs

import (
	"context"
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
)

// EraseDeletedRuns erases the entries of deleted runs until ctx is done. A deletion is final, so a
// lagging replica suffices.
func (l *Journals) EraseDeletedRuns(ctx context.Context, store *state.Store) {
	var erased map[string]int // the length of Pack.Removed, by pack
	for round := 0; clock.Sleep(ctx, eraseInterval); round++ {
		current := map[string]int{}
		err := l.Journal.Erase(func(yield func(string) bool) {
			for pack := range store.View().Packs() {
				if current[pack.ID] = len(pack.Removed); erased[pack.ID] == len(pack.Removed) && round%recheckRounds != 0 {
					continue
				}
				for run := range strings.FieldsSeq(pack.Removed) {
					if !yield(run) {
						return
					}
				}
			}
		})
		if err != nil {
			l.Logger.Warn("cannot erase the log lines of deleted runs yet", "error", err)
			continue
		}
		erased = current
	}
}
