package retention

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
)

// run is a run and what it keeps on disk.
type run struct {
	archive.Inventory
	*location
	logBytes int64
	// usedAt is when it finished, or the last run that shares its outcome. Its age counts from then.
	usedAt int64
	caller *run // nil unless a finished run has called it
}

// location is where runs are stored.
type location struct {
	workspace string
	pack      string // "" for a run in the tables
	deleted   bool   // only cached values of the run remain
}

func (r *run) blobs() []archive.Blob {
	if r.Contents == nil {
		return nil
	}
	return r.Contents.Blobs
}

func (r *run) addBlobs(blobs ...archive.Blob) {
	if len(blobs) > 0 {
		r.Contents = cmp.Or(r.Contents, &archive.Contents{})
		r.Contents.Blobs = append(r.Contents.Blobs, blobs...)
	}
}

// survey is the disk usage of the mesh at one time.
type survey struct {
	view *state.View
	now  int64
	// runs are the finished runs that nothing needs, newest first.
	runs []*run
	// inUse holds the other runs, and rows such as states and events.
	inUse []*run
	// needed has the reason why each run of inUse must stay.
	needed *archive.Needed
	// openFailures holds the IDs of the runs that go last.
	openFailures map[string]bool
}

func (m *Manager) survey(ctx context.Context) (*survey, error) {
	ctx = blob.WithReserve(ctx) // archive files may have to be fetched
	logs := m.LogUsage(ctx)
	s := &survey{view: m.State.View(), now: m.LogTime()}
	var err error
	if s.needed, err = m.Reader.Needed(ctx, s.view); err != nil {
		return nil, err
	}
	if err := s.addArchived(ctx, m.Reader); err != nil {
		return nil, err
	}
	if err := s.addUnarchived(ctx, m.Reader); err != nil {
		return nil, err
	}
	if err := s.addCached(ctx, m.Reader); err != nil {
		return nil, err
	}
	for _, r := range slices.Concat(s.runs, s.inUse) {
		if !r.deleted {
			r.addLogs(logs)
		}
	}
	s.separateNeeded()
	s.sortByAge()
	s.openFailures = map[string]bool{}
	for workspace := range s.view.WorkspacesOfAllProjects() {
		failures, _ := m.OpenFailures(ctx, s.view, workspace.ID) // the disk limit cannot wait for unread files
		for _, failure := range failures {
			s.openFailures[failure.ID] = true
		}
	}
	return s, ctx.Err()
}

func (s *survey) sortByAge() {
	linked := map[string]*run{}
	for _, r := range s.runs {
		r.usedAt = r.FinishedAt
		for _, id := range r.links() {
			linked[id] = nil
		}
	}
	for _, r := range s.runs {
		if _, ok := linked[r.Run]; ok {
			linked[r.Run] = r
		}
	}
	var propagate func(*run)
	propagate = func(r *run) {
		for _, id := range r.links() {
			if other := linked[id]; other != nil && other.usedAt < r.usedAt {
				other.usedAt = r.usedAt
				propagate(other)
			}
		}
	}
	for _, r := range s.runs {
		if propagate(r); r.Contents == nil {
			continue
		}
		for _, id := range r.Contents.Calls {
			if called := linked[id]; called != nil {
				called.caller = r
			}
		}
	}
	slices.SortFunc(s.runs, func(a, b *run) int {
		return cmp.Or(cmp.Compare(b.usedAt, a.usedAt), cmp.Compare(b.FinishedAt, a.FinishedAt), strings.Compare(b.Run, a.Run))
	})
}

func (r *run) links() []string {
	if r.Contents == nil {
		return nil
	}
	return r.Contents.Links
}

func (r *run) addLogs(logs journal.Usage) {
	bytes, blobs := logs.Of(r.Run)
	r.logBytes = bytes
	for key, size := range blobs {
		r.addBlobs(archive.Blob{ID: archive.BlobID(key), Size: size, Kind: archive.KindLog})
	}
}

func (s *survey) addArchived(ctx context.Context, reader *archive.Reader) error {
	for pack := range s.view.Packs() {
		inventories, err := reader.Inventories(ctx, s.view, pack)
		if err != nil {
			return err
		}
		at := &location{workspace: pack.Workspace, pack: pack.ID}
		all := len(inventories) == pack.Count()
		for _, inventory := range inventories {
			if all || pack.Has(inventory.Run) {
				s.runs = append(s.runs, &run{Inventory: inventory, location: at})
			}
		}
	}
	return nil
}

func (s *survey) addUnarchived(ctx context.Context, reader *archive.Reader) error {
	for row := range s.view.RowsOutsideRuns() {
		rows, r := []state.Row{row}, &run{location: &location{}}
		switch row := row.(type) {
		case *state.CachedValue, *state.Request, *state.Asset:
			continue
		case *state.Run:
			rows, r.workspace = slices.Collect(s.view.RunRows(row.ID)), row.Workspace
		}
		var err error
		if r.Inventory, err = reader.Inventory(ctx, s.view, rows); err != nil {
			return err
		}
		if r.Run != "" {
			r.HasUnknownSteps = len(archive.UnknownSteps(s.view, s.view.Run(r.Run))) > 0
			s.runs = append(s.runs, r)
		} else if r.Contents != nil {
			s.inUse = append(s.inUse, r)
		}
	}
	return nil
}

// addCached adds cached values to their runs, which they may have outlived.
func (s *survey) addCached(ctx context.Context, reader *archive.Reader) error {
	cached := map[string]*run{}
	for k := range s.view.OldestCachedValues() {
		inventory, err := reader.Inventory(ctx, s.view, []state.Row{k})
		if err != nil {
			return err
		}
		if inventory.Contents == nil {
			continue
		}
		id := state.ExtractRunID(k.Execution)
		if cached[id] == nil {
			cached[id] = &run{Inventory: archive.Inventory{Run: id}, location: &location{workspace: k.Workspace, deleted: true}}
		}
		cached[id].FinishedAt = max(cached[id].FinishedAt, k.CompletedAt)
		cached[id].addBlobs(inventory.Contents.Blobs...)
	}
	for _, r := range slices.Concat(s.runs, s.inUse) {
		if c := cached[r.Run]; c != nil {
			r.addBlobs(c.blobs()...)
			delete(cached, r.Run)
		}
	}
	for _, r := range cached {
		s.runs = append(s.runs, r)
	}
	return nil
}

// separateNeeded moves the runs that are needed to inUse.
func (s *survey) separateNeeded() {
	s.runs = slices.DeleteFunc(s.runs, func(r *run) bool {
		isNeeded := s.needed.Reason(r.Run) != ""
		if isNeeded {
			s.inUse = append(s.inUse, r)
		}
		return isNeeded
	})
}
