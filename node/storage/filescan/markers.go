package filescan

import (
	"cmp"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
)

// Times in milliseconds.
const (
	// A marked tree must be unchanged for confirmQuietPeriod if its marker was written last, and
	// for copyQuietPeriod if files were written after the marker. rest= overrides both.
	confirmQuietPeriod, copyQuietPeriod = 1000, 10_000
	// maxCopyGap is the maximum time between a marker and the next file of the same copy operation.
	maxCopyGap = 60 * 60 * 1000
)

// isTreeMarker reports whether a marker is a name such as _SUCCESS, and not a suffix such as .done.
func isTreeMarker(marker string) bool { return marker != "" && !strings.HasPrefix(marker, ".") }

var rsyncTemporary = regexp.MustCompile(`^\.(.+)\.[A-Za-z0-9]{6}$`)

// rsyncTarget returns the final path of a temporary file of rsync.
func rsyncTarget(file string) (string, bool) {
	if m := rsyncTemporary.FindStringSubmatch(path.Base(file)); m != nil {
		return directory(file) + m[1], true
	}
	return "", false
}

func (p *Poll) waitForMarker(f File) {
	p.report.addWaiting("waits for a marker "+p.source.Marker+" that is not older than the file", f.Path)
}

// withPerFileMarker returns the files that have a marker such as a.csv.done or a.done. A marker
// that is older than its file belongs to an earlier file of that name.
func (p *Poll) withPerFileMarker(files []File) []File {
	return slices.DeleteFunc(files, func(f File) bool {
		for _, name := range []string{f.Path, strings.TrimSuffix(f.Path, path.Ext(f.Path))} {
			if marker, ok := p.listing.markers[name+p.source.Marker]; ok && marker.Modified >= f.Modified {
				return false
			}
		}
		p.waitForMarker(f)
		return true
	})
}

// tree is a directory with a marker, and the files below it that have no closer marker.
type tree struct {
	marker File
	files  []File // new or changed
	// temporary and other are sums of the hashes of the files that do not trigger a run in this
	// poll.
	temporary, other uint64
	// writtenAfterMarker means that a file was written after the marker.
	writtenAfterMarker bool
	// incoming is a matching file that rsync started after the marker and has not finished.
	incoming string
}

// nearestMarker returns the closest marker in or above a file's directory, searching up to the
// pattern's directory.
func (l *Listing) nearestMarker(f File) (File, bool) {
	for dir := directory(f.Path); dir != "" && len(dir) >= f.root; dir = directory(dir[:len(dir)-1]) {
		if marker, ok := l.markers[dir+l.source.Marker]; ok {
			return marker, true
		}
	}
	return File{}, false
}

// finishedTrees returns a group for each marked tree that is complete. The marker alone does not
// prove that, because rsync and scp copy a finished tree in their own order.
func (p *Poll) finishedTrees(candidates []File) (groups []Group) {
	m, l := p.state, p.listing
	// A marker that has been processed has a stamp. Markers that predate an upgrade or
	// existing=False count as processed.
	existing := len(m.loadedParts) == 0 && p.source.SkipExisting
	for _, marker := range l.markers {
		id := fileIdentity(marker)
		if p.present[id] = true; existing || m.predatesUpgrade(marker) {
			m.stamps[id] = stampStarted
		}
	}
	trees := map[string]*tree{}
	for _, marker := range l.markers {
		if !m.isProcessed(fileIdentity(marker)) {
			trees[marker.Path] = &tree{marker: marker}
		}
	}
	for _, f := range candidates {
		marker, ok := l.nearestMarker(f)
		if !ok {
			p.waitForMarker(f)
			continue
		}
		if trees[marker.Path] == nil {
			trees[marker.Path] = &tree{marker: marker}
		}
		trees[marker.Path].files = append(trees[marker.Path].files, f)
	}
	if len(trees) == 0 {
		return nil
	}
	p.observeOtherFiles(trees)
	for _, t := range trees {
		if t.incoming != "" {
			p.report.addWaiting("waits for rsync to finish a file", t.incoming)
		} else if p.dropUnmarked(t); len(t.files) > 0 {
			groups = append(groups, Group{Files: p.stableTreeFiles(t), Marked: true, marker: t.marker})
		} else if !m.isProcessed(fileIdentity(t.marker)) {
			p.expireMarker(t)
		}
	}
	return groups
}

// expireMarker records a marker without new files as used, once a copy operation can no longer be
// in progress.
func (p *Poll) expireMarker(t *tree) {
	stableFor := min(p.unchangedFor(fileIdentity(t.marker)), p.unchangedFor(observationID(t.marker.Path, "idle", t.temporary+t.other)))
	if remaining := cmp.Or(p.source.Rest, copyQuietPeriod) - stableFor; remaining > 0 {
		p.pollAgainIn(remaining)
	} else {
		p.useMarker(t.marker)
	}
}

// useMarker records that a marker is used, so that it does not apply to files written later.
func (p *Poll) useMarker(marker File) {
	p.state.stamps[fileIdentity(marker)] = stampStarted
	delete(p.state.records, observationID(marker.Path, "waiting", 0))
}

func (p *Poll) observeOtherFiles(trees map[string]*tree) {
	var present map[string]bool
	for _, f := range p.listing.otherFiles {
		marker, _ := p.listing.nearestMarker(f)
		t := trees[marker.Path]
		if t == nil {
			continue
		}
		_, rsync := rsyncTarget(f.Path)
		t.observe(f, rsync || isTemporary(path.Base(f.Path)))
		// rsync's random suffix nearly always contains an uppercase letter, whereas names such as
		// .env.sample do not.
		final, suffix := p.listing.incoming[f.Path], path.Ext(f.Path)
		if final == "" || suffix == strings.ToLower(suffix) || f.ChangeTime < marker.ChangeTime {
			continue
		}
		if present == nil {
			present = map[string]bool{}
			for _, f := range p.listing.Files {
				present[f.Path] = true
			}
		}
		if !present[final] {
			t.incoming = final
		}
	}
}

// observe records a file that does not trigger a run in this poll, but whose changes may indicate
// that a copy is still in progress.
func (t *tree) observe(f File, temporary bool) {
	if hash := xxhash.Sum64String(fmt.Sprint(f.Path, " ", f.Size, " ", f.Modified)); temporary {
		t.temporary += hash
	} else {
		t.other += hash
	}
	t.writtenAfterMarker = t.writtenAfterMarker || f.ChangeTime > t.marker.ChangeTime
}

// dropUnmarked removes the files that are newer than the marker, unless they were copied with it: a
// copy that does not preserve timestamps makes the marker older than the files that are copied
// after it.
func (p *Poll) dropUnmarked(t *tree) {
	newer := func(f File) bool { return f.Modified > t.marker.Modified }
	mtimeNotPreserved := t.marker.ChangeTime/1e6-t.marker.Modified < 2000 // some file systems round to two seconds
	copyContinued := slices.ContainsFunc(t.files, func(f File) bool { return newer(f) && f.Modified-t.marker.Modified <= maxCopyGap })
	// If part of such a copy has already been processed, that part may include the file that was
	// copied right after the marker.
	copyContinued = copyContinued || p.state.records[copyObservationID(t.marker)].since != 0
	used := p.state.isProcessed(fileIdentity(t.marker))
	if mtimeNotPreserved && copyContinued && !used {
		p.unchangedFor(copyObservationID(t.marker))
		return
	}
	t.files = slices.DeleteFunc(t.files, func(f File) bool {
		if newer(f) {
			p.waitForMarker(f)
			t.observe(f, !used) // scp -p sets the time when the file is complete
		}
		return newer(f)
	})
}

func copyObservationID(marker File) identity {
	return observationID(marker.Path, "copied", uint64(marker.Modified))
}

// stableTreeFiles returns the files of a tree if it has stopped changing.
func (p *Poll) stableTreeFiles(t *tree) []File {
	markerAge := p.unchangedFor(fileIdentity(t.marker))
	stableFor := min(markerAge, p.unchangedFor(observationID(t.marker.Path, "temporary", t.temporary)))
	quietPeriod := int64(confirmQuietPeriod)
	for _, f := range t.files {
		stableFor = min(stableFor, p.now-p.state.records[fileIdentity(f)].since)
		t.writtenAfterMarker = t.writtenAfterMarker || f.ChangeTime > t.marker.ChangeTime
	}
	if t.writtenAfterMarker {
		quietPeriod = copyQuietPeriod
	}
	quietPeriod = cmp.Or(p.source.Rest, quietPeriod)
	// Files that do not match may be part of a copy, or a log that never stops growing.
	if other := p.unchangedFor(observationID(t.marker.Path, "other", t.other)); stableFor < maxBatchWait {
		stableFor = min(stableFor, other)
	}
	// A writer that rewrites the marker after each file may never pause.
	if renewed := p.unchangedFor(observationID(t.marker.Path, "waiting", 0)) > markerAge; renewed && stableFor < quietPeriod && p.source.Rest == 0 {
		done := slices.DeleteFunc(slices.Clone(t.files), func(f File) bool { return f.ChangeTime > t.marker.ChangeTime })
		if len(done) > 0 {
			return done
		}
	}
	if stableFor >= quietPeriod {
		return t.files
	}
	p.pollAgainIn(quietPeriod - stableFor)
	for _, f := range t.files {
		p.report.addWaiting(quietPeriodReason(quietPeriod)+" in the marked folder", f.Path)
	}
	return nil
}

// observationID returns an identity for an observation about a tree, so that it can have a record.
func observationID(marker, name string, value uint64) identity {
	return fileIdentity(File{Path: marker + "\x00" + name, Size: int64(value)})
}

// unchangedFor returns how long, in milliseconds, id has been observed by consecutive polls.
func (p *Poll) unchangedFor(id identity) int64 {
	since := min(cmp.Or(p.state.records[id].since, p.now), p.now)
	p.present[id], p.state.records[id] = true, record{since: since}
	return p.now - since
}
