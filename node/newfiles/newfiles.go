// Package newfiles finds out which files of a folder or a bucket are new and whole, from a listing and from what the look before has remembered.
//
// A file is known by its path, size and time of change together, so a changed file is a new one. The time is only compared for equality: the clock of a
// file server may be wrong, and copies keep old times.
package newfiles

import (
	"cmp"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// File is one of a listing. Changed is in milliseconds since 1970.
type File struct {
	Path          string
	Size, Changed int64
}

// gatherFor is how long whole files wait at most for others that still arrive, so that they all come into one batch, milliseconds.
const gatherFor = 5 * 60 * 1000

// Sorted is what a look makes of a listing.
type Sorted struct {
	// Whole files are new and can get runs, the oldest first. Waiting ones are new, but may still be written.
	Whole, Waiting []File
	// Known counts the others, and Example is the newest of them.
	Known   int
	Example File
	// Again is when the next file may be whole, 0 if time does not decide that.
	Again time.Duration
}

// Sort finds the new files of a listing, and notes in the memory what it has seen. now is log time. The caller says with Started which files get runs.
func (m *Memory) Sort(s *state.Source, l *Listing, now int64) (out Sorted) {
	present := make(map[identity]bool, len(l.Files))
	longest := int64(0) // that a whole file has rested
	for _, f := range l.Files {
		id := identityOf(f)
		if present[id] { // two patterns match it
			continue
		}
		present[id] = true
		stamp, known := m.stamps[id]
		if known && stamp <= started || m.first && s.SkipExisting {
			m.stamps[id] = started
			if out.Known++; out.Known == 1 || f.Changed > out.Example.Changed {
				out.Example = f
			}
			continue
		}
		if s.Marker == "" && s.Rest > 0 && (!known || stamp > now) {
			stamp, m.stamps[id] = now, now
		}
		switch rested := now - stamp; {
		case s.Marker != "" && !l.marked(f, s.Marker):
			out.Waiting = append(out.Waiting, f)
		case s.Marker == "" && s.Rest > 0 && rested < s.Rest:
			out.Waiting = append(out.Waiting, f)
			left := time.Duration(s.Rest-rested) * time.Millisecond
			out.Again = min(cmp.Or(out.Again, left), left)
		default:
			out.Whole, longest = append(out.Whole, f), max(longest, rested)
		}
	}
	m.sweep(present, now)
	if s.Batch != 0 && out.Again > 0 && longest < s.Rest+gatherFor {
		out.Whole, out.Waiting = nil, append(out.Waiting, out.Whole...)
	}
	slices.SortFunc(out.Whole, func(a, b File) int { return cmp.Or(cmp.Compare(a.Changed, b.Changed), strings.Compare(a.Path, b.Path)) })
	return out
}

// markersOf names the files that may say that a file is whole. An ending such as .done follows the name or replaces its ending. Any other marker is a name.
func markersOf(file, marker string) []string {
	if !strings.HasPrefix(marker, ".") {
		return []string{file[:strings.LastIndexByte(file, '/')+1] + marker}
	}
	return []string{file + marker, strings.TrimSuffix(file, path.Ext(file)) + marker}
}

// marked tells whether a file has a marker. One that is older than the file is left from an earlier file of this name.
func (l *Listing) marked(f File, marker string) bool {
	return slices.ContainsFunc(markersOf(f.Path, marker), func(name string) bool {
		at, ok := l.markers[name]
		return ok && at >= f.Changed
	})
}
