package filescan

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"
)

// outputDirectories are the usual names of the directories to which workflows move their input.
var outputDirectories = []string{"archive", "archived", "complete", "completed", "done", "error", "errors", "failed", "finished", "imported", "processed", "rejected"}

// inOutputDirectory reports whether a file is where a workflow may have moved it: a directory below
// the pattern's has one of the usual names, or the same name as another, as in old/old/a.csv but not
// in 2026/12/12/a.csv.
func inOutputDirectory(f File) bool {
	names := strings.Split(strings.ToLower(f.Path[f.root:]), "/")
	names = names[:len(names)-1]
	for i, name := range names {
		if slices.Contains(outputDirectories, name) || slices.Contains(names[:i], name) && strings.ContainsFunc(name, unicode.IsLetter) {
			return true
		}
	}
	return false
}

// history has the files that had runs.
type history struct {
	contents map[digest]bool
	// shapes has each shape with its digest, which may be unknown, and anyShape has them without.
	shapes   map[shaped]bool
	anyShape map[uint32]bool
}

type shaped struct {
	shape   uint32
	content digest
}

func (m *Memory) history() history {
	h := history{map[digest]bool{}, map[shaped]bool{}, map[uint32]bool{}}
	for id, r := range m.records {
		if m.hadRun(id) {
			h.contents[r.processed], h.shapes[shaped{r.shape, r.processed}], h.anyShape[r.shape] = true, true, true
		}
	}
	return h
}

// moved reports whether a file with the same size and time had a run, and is not known to differ.
func (h history) moved(r record) bool {
	return h.shapes[shaped{r.shape, r.latest}] || h.shapes[shaped{shape: r.shape}] || !r.latest.known() && h.anyShape[r.shape]
}

// dropRepeats makes the digests of the ready files, and removes the files that need no run.
func (p *Poll) dropRepeats() {
	if len(p.Ready) == 0 {
		return
	}
	h := p.memory.history()
	for i := range p.Ready {
		g := &p.Ready[i]
		count := len(g.Files)
		g.Files = slices.DeleteFunc(g.Files, func(f File) bool { return !p.hash(f) })
		if len(g.Files) < count && (g.Marked || p.source.Batch != 0 && p.Again == time.Millisecond) {
			*g = Group{} // a batch would be incomplete
		}
		g.Files = slices.DeleteFunc(g.Files, func(f File) bool { return p.isRepeat(f, h) })
	}
}

// hash makes the digest of a ready file, and reports whether the file can get its run now. Without
// identity="content" it can do without one, so that large or unreadable files delay no run.
func (p *Poll) hash(f File) bool {
	id := identityOf(f)
	r := p.memory.records[id]
	if r.latest.known() && r.version == versionOf(f) {
		return true
	}
	d, err := p.hasher.digest(f, hashTime)
	switch {
	case err == nil:
		r.latest, r.version = d, versionOf(f)
		p.memory.records[id] = r
	case errors.Is(err, errChanged):
		return false
	case !p.source.ByContent:
	case errors.Is(err, errOutOfTime):
		p.again(1)
		return false
	default:
		if p.Err == nil {
			p.Err = fmt.Errorf("%s cannot be read: %w", Printable(f.Path), err)
		}
		return false
	}
	return true
}

// isRepeat reports whether a ready file needs no run, and if so records it as processed.
func (p *Poll) isRepeat(f File, h history) bool {
	id := identityOf(f)
	r := p.memory.records[id]
	skip, known := true, p.memory.hadRun(id)
	switch {
	case known && r.latest == r.processed:
	case p.source.ByContent && h.contents[r.latest]:
		r.remark = remarkDuplicate
	case !known && inOutputDirectory(f) && (h.moved(r) || f.Size > 0 && r.latest.known() && h.contents[r.latest]): // a copy, and a move in S3, has a new time
		r.remark = remarkMoved
	case p.source.ByContent && p.pending[r.latest]:
		return true // the next poll knows whether the other file has got its run
	case !known && r.latest.known() && h.shapes[shaped{r.shape, r.latest}]:
		r.remark, skip = remarkRepeated, false
	default:
		r.remark, skip = remarkNone, false
	}
	if p.memory.records[id] = r; skip {
		p.Started(f)
		p.report.addKnown(f, r.remark)
	} else if p.source.ByContent {
		p.pending[r.latest] = true
	}
	return skip
}
