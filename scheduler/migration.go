package scheduler

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/migrate"
)

// Migrate brings the data of earlier releases up to date, and must precede Step. It passes each log
// entry to commit, which returns once tables has applied it. Current data needs no entry.
func Migrate(tables *state.Store, in core.Input, commit func(entry []byte) error) error {
	for done := false; !done; {
		scratch := tables.Scratch()
		done = migrate.Run(core.NewBatch(scratch, in, hooks))
		if scratch.Empty() {
			break
		}
		entry, err := scratch.Entry(in.Now).Encode()
		if err != nil {
			return err
		}
		if err := commit(entry); err != nil {
			return err
		}
	}
	return nil
}
