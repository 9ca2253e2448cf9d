// Package filescan decides which files of a directory or bucket are new and complete, from a
// listing and the state left by the previous poll.
//
// A file is identified by its path, size and modification time. If only its ctime or ETag changes,
// a hash of its content determines whether the file has changed. Timestamps are compared with each
// other and not with the clock of a node, because the clock of a file server may be wrong and
// copies keep old timestamps. Inodes are not used, because they differ between nodes.
package filescan

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// maxBatchWait is the maximum time, in milliseconds, that complete files wait for others that are
// still arriving, so that they all end up in one batch.
const maxBatchWait = 5 * 60 * 1000

// Poll is the result of comparing a listing with a trigger's state.
type Poll struct {
	// Ready holds the files that are ready for runs, oldest first. The files of a group may share a
	// run.
	Ready []Group
	// NextPollDelay is the delay after which another poll may find more files ready, or 0 if no
	// file becomes ready merely by waiting.
	NextPollDelay time.Duration
	// Err reports an unreadable file. It is set only if the trigger identifies files by content.
	Err error

	state   *State
	source  *state.Source
	listing *Listing
	hasher  hasher
	now     int64
	present map[identity]bool
	pending map[digest]bool // the digests of the files in Ready
	report  report
}

// Group is a list of files that may share a run.
type Group struct {
	Files []File
	// Marked indicates that the files form one directory tree with a marker, so a batch must
	// include all of them.
	Marked bool

	marker File
}

// Compare finds the new files of a listing, and records its observations in m. now is log time. The
// caller must call MarkStarted for each file for which it starts a run, and then call Finish.
func (m *State) Compare(l *Listing, now int64, open func(path string) (*os.File, error)) *Poll {
	p := &Poll{state: m, source: l.source, listing: l, hasher: hasher{source: l.source, open: open}, now: now,
		present: make(map[identity]bool, len(l.Files)), pending: map[digest]bool{},
		report: report{waiting: map[string]tally{}, known: map[remark]tally{}, newest: map[remark]int64{}}}
	candidates, unhashed := p.classify()
	switch marker := p.source.Marker; {
	case marker == "":
		p.Ready = []Group{{Files: p.stableFiles(candidates)}}
	case isTreeMarker(marker):
		p.Ready = p.finishedTrees(candidates)
	default:
		p.Ready = []Group{{Files: p.stableFiles(p.withPerFileMarker(candidates))}}
	}
	p.Ready = slices.DeleteFunc(p.Ready, func(g Group) bool { return len(g.Files) == 0 })
	for _, g := range p.Ready {
		slices.SortFunc(g.Files, compareByAge)
	}
	slices.SortFunc(p.Ready, func(a, b Group) int { return compareByAge(a.Files[0], b.Files[0]) })
	p.backfillDigests(unhashed)
	p.dropDuplicates()
	m.scope = scope{Patterns: p.source.What, Exclude: p.source.Exclude, Since: cmp.Or(m.scope.Since, now)}
	return p
}

func compareByAge(a, b File) int {
	return cmp.Or(cmp.Compare(a.Modified, b.Modified), strings.Compare(a.Path, b.Path))
}

// classify returns the files that are new or changed, and the known ones that lack a digest.
func (p *Poll) classify() (candidates, unhashed []File) {
	m := p.state
	var isNewlyMatched func(File) bool
	if p.source.SkipExisting {
		isNewlyMatched = m.scope.newlyMatched(p.source)
	}
	for _, f := range p.listing.Files {
		id := fileIdentity(f)
		if p.present[id] { // two patterns match it
			continue
		}
		p.present[id] = true
		r, recorded := m.records[id]
		if !recorded || r.latest.known() && r.latest[0] != p.hasher.method(f) {
			r = record{version: versionHash(f), signature: signatureHash(f), remark: r.remark}
		}
		known := m.isProcessed(id)
		switch {
		case known:
		case p.source.SkipExisting && len(m.loadedParts) == 0:
			m.stamps[id], known = stampStarted, true
		case m.missedBeforeUpgrade(p.listing, f):
			m.stamps[id], known, r.remark = stampStarted, true, remarkMissedBeforeUpgrade
		case isNewlyMatched != nil && isNewlyMatched(f):
			m.stamps[id], known, r.remark = stampStarted, true, remarkPatternChanged
		}
		if r.version != versionHash(f) && (!known || r.processed.known()) {
			p.rehash(f, &r)
		}
		if known && (r.latest == r.processed || !r.processed.known()) {
			r.since, r.latest = 0, r.processed
			p.report.addKnown(f, r.remark)
			if !r.processed.known() {
				unhashed = append(unhashed, f)
			}
		} else {
			r.since = min(cmp.Or(r.since, p.now), p.now) // the clock may have gone back
			candidates = append(candidates, f)
		}
		m.records[id] = r
	}
	return candidates, unhashed
}

// rehash checks whether a new ctime or ETag means new content. The change may be due only to chmod.
func (p *Poll) rehash(f File, r *record) {
	switch d, err := p.hasher.digest(f, hashTimeLimit); {
	case errors.Is(err, errHashTimeout):
		p.pollAgainIn(1)
	case err != nil:
		if r.processed.known() && !errors.Is(err, errChanged) {
			p.report.unreadable.add(f.Path)
		}
	case d != r.latest:
		r.latest, r.version, r.since = d, versionHash(f), p.now
	default:
		r.version = versionHash(f)
	}
}

// backfillDigests computes the digests of files that were processed without one, newest first.
func (p *Poll) backfillDigests(files []File) {
	slices.SortFunc(files, func(a, b File) int { return compareByAge(b, a) })
	for _, f := range files {
		d, err := p.hasher.digest(f, backfillTimeLimit)
		if errors.Is(err, errHashTimeout) {
			return
		}
		id := fileIdentity(f)
		r := p.state.records[id]
		r.processed, r.latest, r.version = d, d, versionHash(f)
		p.state.records[id] = r
	}
}

// stableFiles returns the files that have been unchanged for long enough.
func (p *Poll) stableFiles(files []File) (ready []File) {
	var maxStableFor int64
	hasUnstable := false
	for _, f := range files {
		switch stableFor := p.now - p.state.records[fileIdentity(f)].since; {
		case f.Size == 0 && p.listing.downloads[stem(f.Path)]: // Firefox reserves the final name
			p.report.addWaiting("waits for a download to finish", f.Path)
		case stableFor < p.source.Rest:
			hasUnstable = true
			p.pollAgainIn(p.source.Rest - stableFor)
			p.report.addWaiting(quietPeriodReason(p.source.Rest), f.Path)
		default:
			ready, maxStableFor = append(ready, f), max(maxStableFor, stableFor)
		}
	}
	if p.source.Batch == 0 || !hasUnstable || maxStableFor >= p.source.Rest+maxBatchWait {
		return ready
	}
	for _, f := range ready {
		p.report.addWaiting(quietPeriodReason(p.source.Rest), f.Path)
	}
	return nil
}

func quietPeriodReason(millis int64) string {
	return fmt.Sprint("waits until nothing has changed for ", time.Duration(millis)*time.Millisecond)
}

// pollAgainIn requests another poll in at most millis milliseconds.
func (p *Poll) pollAgainIn(millis int64) {
	delay := time.Duration(millis) * time.Millisecond
	p.NextPollDelay = min(cmp.Or(p.NextPollDelay, delay), delay)
}

// MarkStarted records that a run has been started for f.
func (p *Poll) MarkStarted(f File) {
	id := fileIdentity(f)
	r := p.state.records[id]
	if r.version != versionHash(f) { // the digest is of earlier content
		r.version, r.latest = versionHash(f), digest{}
	}
	r.processed, r.since = r.latest, 0
	p.state.stamps[id], p.state.records[id] = stampStarted, r
}

// Finish completes the update of the trigger's state.
func (p *Poll) Finish() {
	for _, g := range p.Ready {
		isWaiting := func(f File) bool { return p.state.records[fileIdentity(f)].since != 0 }
		if g.Marked && !slices.ContainsFunc(g.Files, isWaiting) {
			p.useMarker(g.marker)
		}
	}
	p.state.sweep(p.present, len(p.listing.Files) > 0, p.now)
}
