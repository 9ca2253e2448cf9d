package api

import (
	"context"
	"fmt"
	"hash/fnv"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/storage/archive"
)

const (
	// maxCachedOutcomes is the number of workspaces whose archived outcomes are cached.
	maxCachedOutcomes = 32
	// archiveScanTimeout limits a scan, which may have to fetch files from other nodes. It is also
	// the delay before a failed scan is repeated.
	archiveScanTimeout = 30 * time.Second
)

// archivedOutcomes summarizes the newest maxSummarized archived runs of a workspace, whatever their
// age: a run that was created long ago may have failed today.
type archivedOutcomes struct {
	*outcomes
	lastDay map[string][]int64 // creation times by status, for the day before the scan
	// truncatedAt is the creation time of the first run that was left out, or 0 if none was.
	truncatedAt int64
	err         error // why the scan ended early
	packs       uint64
	scannedAt   time.Time
}

// hashPacks returns a value that changes when runs enter or leave the archive of a workspace.
func hashPacks(v *state.View, workspace string) uint64 {
	h := fnv.New64a()
	for pack := range v.PacksByWorkspace(workspace) {
		fmt.Fprintln(h, pack.BlobKey, len(pack.Runs), len(pack.Removed))
	}
	return h.Sum64()
}

// archivedOutcomes scans the archive only if it has changed. Concurrent requests share a scan.
func (s *Server) archivedOutcomes(v *state.View, workspace string, now int64) *archivedOutcomes {
	packs := hashPacks(v, workspace)
	result, _, _ := s.archiveScans.Do(fmt.Sprint(workspace, " ", packs), func() (any, error) {
		a, ok := s.outcomesCache.Get(workspace)
		if !ok || a.packs != packs || a.err != nil && time.Since(a.scannedAt) > archiveScanTimeout {
			a = s.scanArchive(v, workspace, now)
			a.packs, a.scannedAt = packs, time.Now()
			s.outcomesCache.Add(workspace, a)
		}
		return a, nil
	})
	return result.(*archivedOutcomes)
}

func (s *Server) scanArchive(v *state.View, workspace string, now int64) *archivedOutcomes {
	ctx, cancel := context.WithTimeout(s.stopCtx, archiveScanTimeout)
	defer cancel()
	a := &archivedOutcomes{outcomes: newOutcomes(now), lastDay: map[string][]int64{}}
	scanned := 0
	for run, err := range s.Archive.Each(ctx, v, archive.Query{Workspace: workspace}) {
		if a.err = err; err != nil {
			break
		}
		if scanned++; scanned > maxSummarized {
			a.truncatedAt = run.CreatedAt
			break
		}
		status := outcomeStatus(run.Outcome)
		if run.CreatedAt >= now-24*hour {
			a.lastDay[status] = append(a.lastDay[status], run.CreatedAt)
		}
		a.add(run, status, nil)
	}
	return a
}
