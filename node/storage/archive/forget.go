package archive

import (
	"cmp"
	"context"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/packs"
	"github.com/coflux-mesh/coflux/scheduler/periods"
)

const (
	// forgetBatchBytes is the size of the run IDs in the packs of one request, and forgetBatchSize
	// the number of these packs.
	forgetBatchBytes, forgetBatchSize = 256 << 10, 100
	// unusedInterval is the time between searches for unused tokens and workspaces, in milliseconds.
	unusedInterval = 12 * 60 * 60 * 1000
)

// forget drops the rows that only deleted runs have needed.
func (p *Archiver) forget(ctx context.Context) error {
	if p.State.View().Paused() {
		return nil
	}
	return cmp.Or(p.forgetDeletedRuns(ctx), p.expireUnused(ctx))
}

// forgetDeletedRuns drops the IDs of all but the most recently deleted runs.
func (p *Archiver) forgetDeletedRuns(ctx context.Context) error {
	v, excess := p.State.View(), -cmp.Or(p.MaxDeletedIDs, state.MaxDeletedRunIDs)
	for pack := range v.Packs() {
		excess += pack.RemovedCount()
	}
	request, size := &packs.ForgetDeletedRuns{}, 0
	for pack := range v.Packs() { // in the order in which they were written
		if excess <= 0 || pack.Removed == "" {
			continue
		}
		request.Packs = append(request.Packs, pack.ID)
		excess, size = excess-pack.RemovedCount(), size+len(pack.Runs)+len(pack.Removed)
		if excess <= 0 || size >= forgetBatchBytes || len(request.Packs) == forgetBatchSize {
			if err := p.request(ctx, request); err != nil {
				return err
			}
			request, size = &packs.ForgetDeletedRuns{}, 0
		}
	}
	return nil
}

// expireUnused deletes the invalid tokens and archived workspaces that no retained run can show, and the
// records of periods that do not outlive their runs.
func (p *Archiver) expireUnused(ctx context.Context) error {
	v, now := p.State.View(), p.LogTime()
	if p.searchedAt <= now && now < p.searchedAt+unusedInterval {
		return nil
	}
	p.searchedAt = now
	for _, request := range periods.FindExpired(v) {
		if err := p.request(ctx, request); err != nil {
			return err
		}
	}
	keep := int64(DefaultKeepAge)
	for s := range v.SettingsWithPrefix(state.SettingKeepAge) {
		keep = max(keep, s.Value)
	}
	for requests := packs.FindUnused(v, now, keep); len(requests) > 0; {
		switch reply, err := p.Do(ctx, requests[0]); {
		case err != nil:
			return err
		case reply.Err != nil:
			return reply.Err
		case reply.To(requests[0]).Response.Ended:
			requests = requests[1:]
		}
	}
	return nil
}
