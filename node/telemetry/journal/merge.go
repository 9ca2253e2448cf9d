package journal

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"
)

var errTornPage = errors.New("a page of a journal says not of each entry where it stands")

// candidate is an entry that was not returned yet.
type candidate struct {
	Cover
	entry Entry
	at    int64 // its time; negative when reading back
	last  bool  // of a page that has more: what follows there may come next
	late  bool  // of Page.Late
}

// Merge joins the pages of several journals that answered one query with the same After. An entry that several journals have comes once. Entries are
// ordered by time. Within one origin, and so within one execution, they keep the order of their numbers, whatever the clock did. limit bounds the
// entries; 0 is all. If a journal gave no page, the next query continues it from After. A page without entries may have More: then it only had entries
// that were returned before. Pages that were read back give the newest entries first, and Later.
func Merge(limit int, after Cursor, pages ...Page) (Page, error) {
	read, err := after.decode()
	if err != nil {
		return Page{}, err
	}
	for _, p := range pages {
		if !p.whole() {
			return Page{}, errTornPage
		}
	}
	pages = slices.Clone(pages)
	slices.SortStableFunc(pages, func(a, b Page) int { return strings.Compare(a.Journal, b.Journal) })
	back := slices.ContainsFunc(pages, func(p Page) bool { return p.Back })
	streams, stale := unseen(read, pages, back)
	more := slices.ContainsFunc(pages, func(p Page) bool { return p.More })
	out := Page{Entries: []Entry{}, More: more, Back: back, Reached: reached(pages, back)}
	for !stale {
		i := next(read, streams, more)
		if i < 0 {
			break
		}
		if limit > 0 && len(out.Entries) == limit {
			out.More = true
			break
		}
		c := streams[i][0]
		streams[i] = streams[i][1:]
		out.Entries = append(out.Entries, c.entry)
		read.see(c.Cover)
		if c.last {
			break
		}
	}
	moved := false
	for _, p := range pages {
		k := 0
		for k < len(p.Covers) && read.Seen[p.Covers[k].Origin].has(p.Covers[k].To) {
			k++
		}
		moved = read.pass(p, k) || moved
	}
	if moved || len(out.Entries) > 0 {
		out.Cursor = read.encode()
	}
	if back && after == "" {
		out.Later = later(out, pages)
	}
	return out, nil
}

// skew is how much the clocks of nodes may differ without harm.
const skew = time.Minute

// later makes the cursor for what arrives after a first page that was read back. What is older than this page belongs to those before it, even if a
// node that was away brings it now.
func later(out Page, pages []Page) Cursor {
	read := progress{Positions: map[string]Position{}, Seen: map[string]numbers{}}
	for _, p := range pages {
		if p.Top != (Position{}) {
			read.Positions[p.Journal] = Position{Segment: p.Top.Segment, Offset: p.Top.Offset}
		}
		for _, c := range slices.Concat(p.Covers, p.LateCovers, p.Rest) {
			if newest := ^c.From; c.From <= c.To {
				read.see(Cover{c.Origin, min(1, newest), newest})
			}
		}
	}
	if n := len(out.Entries); out.More && n > 0 {
		read.From = out.Entries[n-1].Timestamp - skew.Milliseconds()
	} else if out.More {
		read.From = out.Reached - skew.Milliseconds()
	}
	return read.encode()
}

// reached is the time up to which all journals that have more were read.
func reached(pages []Page, back bool) (at int64) {
	for _, p := range pages {
		if p.More && p.Reached > 0 && (at == 0 || (p.Reached > at) == back) {
			at = p.Reached
		}
	}
	return at
}

// unseen sorts the entries that were not returned yet, by origin and number. stale means that a page with More has nothing new, so the following ones
// have to be read before anything is returned.
func unseen(read progress, pages []Page, back bool) (streams [][]candidate, stale bool) {
	byOrigin := map[string]map[uint64]*candidate{}
	of := func(origin string) map[uint64]*candidate {
		if byOrigin[origin] == nil {
			byOrigin[origin] = map[uint64]*candidate{}
		}
		return byOrigin[origin]
	}
	for _, p := range pages {
		var newest *candidate
		for k, c := range p.Covers {
			if read.Seen[c.Origin].has(c.To) {
				continue
			}
			known := of(c.Origin)
			if known[c.To] == nil {
				known[c.To] = &candidate{Cover: c, entry: p.Entries[k], at: p.Entries[k].Timestamp}
				if back {
					known[c.To].at *= -1
				}
			}
			newest = known[c.To]
			newest.From = min(newest.From, c.From)
		}
		for k, c := range p.LateCovers {
			if known := of(c.Origin); known[c.To] == nil && !read.Seen[c.Origin].has(c.To) {
				known[c.To] = &candidate{Cover: c, entry: p.Late[k], at: -p.Late[k].Timestamp, late: true}
			}
		}
		if p.More && newest == nil {
			stale = true
		} else if p.More {
			newest.last = true
		}
	}
	for _, known := range byOrigin {
		if len(known) == 0 {
			continue
		}
		var s []candidate
		for _, c := range known {
			s = append(s, *c)
		}
		slices.SortFunc(s, func(a, b candidate) int { return cmp.Compare(a.To, b.To) })
		streams = append(streams, s)
	}
	slices.SortFunc(streams, func(a, b []candidate) int { return strings.Compare(a[0].Origin, b[0].Origin) })
	if back {
		slices.Reverse(streams)
	}
	return streams, stale
}

// next chooses the stream whose head comes next, -1 when all are empty: the earliest. While a journal has more, one before
// which numbers are missing waits for the others, as they may follow there.
func next(read progress, streams [][]candidate, more bool) int {
	best, bestWaits := -1, false
	for i, s := range streams {
		if len(s) == 0 {
			continue
		}
		seen := read.Seen[s[0].Origin]
		waits := more && !s[0].late && len(seen) > 0 && !seen.has(s[0].From) && !seen.has(s[0].From-1)
		if best < 0 || bestWaits && !waits ||
			bestWaits == waits && s[0].at < streams[best][0].at {
			best, bestWaits = i, waits
		}
	}
	return best
}
