// Package runindex counts and selects the runs of a workspace, archived or not, without reading them.
//
// It keeps a record of 64 bytes for each retained run, whatever its outcome, in immutable segments: one
// for each archive file, and one for each few hundred runs in the tables that were created together.
// A request rebuilds the segments that have changed, and scans the rest. The index is local to a
// node, is built on first use, and is never stored. The leader always uses it, to find resolved failures.
package runindex

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/internal/lrucache"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

const (
	// maxWorkspaces is the number of workspaces whose segments are cached.
	maxWorkspaces = 32
	// readTimeout limits reading a file, which may have to be fetched from another node.
	readTimeout = 10 * time.Second
	// retryDelay is the time until a file that could not be read is tried again.
	retryDelay = 30 * time.Second
)

// Archive reads the directories of archive files.
type Archive interface {
	// Directory returns the runs in a file, including those that have been removed from its pack.
	Directory(ctx context.Context, pack *state.Pack) ([]archive.Run, error)
}

// Index caches the segments of a node. It is safe for concurrent use.
type Index struct {
	archive    Archive
	workspaces lrucache.Cache[string, *cache]
}

// New returns an empty index.
func New(a Archive) *Index {
	workspaces := lrucache.New[string, *cache](maxWorkspaces)
	return &Index{a, workspaces}
}

// cache holds the segments of a workspace.
type cache struct {
	liveMu sync.Mutex // guards the next two fields
	live   []*liveSegment
	index  uint64 // of the view that live describes

	filesMu sync.Mutex      // guards files, and is held while one is read
	files   map[string]file // by pack ID
}

// file is the segment of an archive file, or the reason why there is none.
type file struct {
	*segment
	err    error
	readAt time.Time
}

// Query specifies a Snapshot.
type Query struct {
	Workspace string
	// Unarchived leaves out all archived runs.
	Unarchived bool
	// Since allows leaving out runs that were created before that time.
	Since int64
	// Deadline, unless it is zero, is when no more archive files are read.
	Deadline time.Time
	// Waiting has a key for each run that is waiting for a user.
	Waiting map[string]*state.Input
}

// Snapshot has the runs of a workspace in one view. It is not safe for concurrent use.
type Snapshot struct {
	View      *state.View
	Workspace string
	// Active lists the runs in the tables that are neither simply queued nor finished.
	Active []*state.Run
	// Incomplete reports that files were left out because of the deadline. The next snapshot continues
	// with them. Err is why a file could not be read.
	Incomplete bool
	Err        error
	unread     []*state.Pack // left out for either reason

	segments   []*segment // roughly oldest first
	successes  *successes // nil until it is needed, like the next fields
	versions   map[string]query.GroupVersions
	brokenCode map[string]bool
}

// Snapshot returns the runs in a view.
func (x *Index) Snapshot(ctx context.Context, v *state.View, q Query) *Snapshot {
	c, ok := x.workspaces.Get(q.Workspace)
	if !ok {
		c = &cache{}
		if other, found, _ := x.workspaces.PeekOrAdd(q.Workspace, c); found {
			c = other
		}
	}
	s := &Snapshot{View: v, Workspace: q.Workspace}
	if !q.Unarchived {
		x.addArchived(ctx, c, s, q)
	}
	s.addLive(c.liveSegments(v, q.Workspace), q.Waiting)
	return s
}

func (c *cache) liveSegments(v *state.View, workspace string) []*liveSegment {
	c.liveMu.Lock()
	defer c.liveMu.Unlock()
	c.live, c.index = updateLive(v, workspace, c.live, c.index), v.Index()
	return c.live
}

func (x *Index) addArchived(ctx context.Context, c *cache, s *Snapshot, q Query) {
	c.filesMu.Lock()
	defer c.filesMu.Unlock()
	files := make(map[string]file, len(c.files))
	for pack := range s.View.PacksByWorkspace(q.Workspace) {
		f := c.files[pack.ID]
		switch current := f.segment != nil && f.ids == pack.Runs || f.err != nil && time.Since(f.readAt) < retryDelay; {
		case pack.Runs == "" || !current && pack.Last < q.Since:
			continue
		case current:
		case ctx.Err() != nil || !q.Deadline.IsZero() && time.Now().After(q.Deadline):
			s.Incomplete = true
			s.unread = append(s.unread, pack)
			continue
		default:
			f = x.read(ctx, pack)
		}
		if files[pack.ID] = f; pack.Last < q.Since {
			continue
		}
		if s.Err = cmp.Or(s.Err, f.err); f.err == nil {
			s.segments = append(s.segments, f.segment)
		} else {
			s.unread = append(s.unread, pack)
		}
	}
	slices.Reverse(s.segments)
	c.files = files
}

func (x *Index) read(ctx context.Context, pack *state.Pack) file {
	// Other requests get the result too, so it must not be the cancellation of this one.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), readTimeout)
	defer cancel()
	runs, err := x.archive.Directory(ctx, pack)
	if err != nil {
		return file{err: err, readAt: time.Now()}
	}
	offsets, offset := make(map[string]int, len(runs)), 0
	for id := range pack.RunIDs() {
		offsets[id], offset = offset, offset+len(id)+1
	}
	var b builder
	for i := range runs {
		if offset, ok := offsets[runs[i].Run]; ok {
			b.add(&runs[i], Ended, offset)
		}
	}
	return file{segment: b.finish(pack.Runs, pack)}
}
