package journal

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"
)

var errMalformedPage = errors.New("malformed journal page: some entries have no position")

// candidate is an entry that has not been returned yet.
type candidate struct {
	SeqRange
	entry     Entry
	timestamp int64 // negated when reading backward
	last      bool  // the last entry of a page with More set; that journal's next entry may be next in order
	late      bool  // from Page.Late
}

// Merge merges the pages that several journals returned for one query with the same After. An entry
// held by several journals appears once. Entries are ordered by time, but within one origin, and so
// within one execution, they stay in sequence order regardless of the clock. limit is the maximum
// number of entries; 0 means no limit. If a journal returned no page, the next query resumes it
// from After. A page without entries may have More set, which means that it had only entries that
// were returned before. Backward pages yield the newest entries first, and set NewerCursor.
func Merge(limit int, after Cursor, pages ...Page) (Page, error) {
	prog, err := after.decode()
	if err != nil {
		return Page{}, err
	}
	for _, p := range pages {
		if !p.wellFormed() {
			return Page{}, errMalformedPage
		}
	}
	pages = slices.Clone(pages)
	slices.SortStableFunc(pages, func(a, b Page) int { return strings.Compare(a.Journal, b.Journal) })
	backward := slices.ContainsFunc(pages, func(p Page) bool { return p.Backward })
	streams, stale := unseenEntries(prog, pages, backward)
	more := slices.ContainsFunc(pages, func(p Page) bool { return p.More })
	out := Page{Entries: []Entry{}, More: more, Backward: backward, LastScanned: scannedUntil(pages, backward)}
	for !stale {
		i := nextStream(prog, streams, more)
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
		prog.markSeen(c.SeqRange)
		if c.last {
			break
		}
	}
	moved := false
	for _, p := range pages {
		k := 0
		for k < len(p.Ranges) && prog.Seen[p.Ranges[k].Origin].has(p.Ranges[k].To) {
			k++
		}
		moved = prog.advance(p, k) || moved
	}
	if moved || len(out.Entries) > 0 {
		out.Cursor = prog.encode()
	}
	if backward && after == "" {
		out.NewerCursor = newerCursor(out, pages)
	}
	return out, nil
}

// maxClockSkew is the tolerated difference between the clocks of nodes.
const maxClockSkew = time.Minute

// newerCursor returns the cursor for entries that arrive after the first backward page. Entries
// older than that page belong to the pages of older entries, even if a node that was offline
// delivers them now.
func newerCursor(out Page, pages []Page) Cursor {
	prog := progress{Positions: map[string]Position{}, Seen: map[string]seqSet{}}
	for _, p := range pages {
		if p.Top != (Position{}) {
			prog.Positions[p.Journal] = Position{Segment: p.Top.Segment, Offset: p.Top.Offset}
		}
		for _, c := range slices.Concat(p.Ranges, p.LateRanges, p.Trailing) {
			if newest := ^c.From; c.From <= c.To {
				prog.markSeen(SeqRange{c.Origin, min(1, newest), newest})
			}
		}
	}
	if n := len(out.Entries); out.More && n > 0 {
		prog.From = out.Entries[n-1].Timestamp - maxClockSkew.Milliseconds()
	} else if out.More {
		prog.From = out.LastScanned - maxClockSkew.Milliseconds()
	}
	return prog.encode()
}

// scannedUntil returns the time up to which all journals with more entries have been read.
func scannedUntil(pages []Page, backward bool) (at int64) {
	for _, p := range pages {
		if p.More && p.LastScanned > 0 && (at == 0 || (p.LastScanned > at) == backward) {
			at = p.LastScanned
		}
	}
	return at
}

// unseenEntries returns the entries that have not been returned yet, sorted by origin and sequence
// number. stale reports that a page with More has nothing new, so further pages must be read before
// anything is returned.
func unseenEntries(prog progress, pages []Page, backward bool) (streams [][]candidate, stale bool) {
	byOrigin := map[string]map[uint64]*candidate{}
	forOrigin := func(origin string) map[uint64]*candidate {
		if byOrigin[origin] == nil {
			byOrigin[origin] = map[uint64]*candidate{}
		}
		return byOrigin[origin]
	}
	for _, p := range pages {
		var newest *candidate
		for k, c := range p.Ranges {
			if prog.Seen[c.Origin].has(c.To) {
				continue
			}
			bySeq := forOrigin(c.Origin)
			if bySeq[c.To] == nil {
				bySeq[c.To] = &candidate{SeqRange: c, entry: p.Entries[k], timestamp: p.Entries[k].Timestamp}
				if backward {
					bySeq[c.To].timestamp *= -1
				}
			}
			newest = bySeq[c.To]
			newest.From = min(newest.From, c.From)
		}
		for k, c := range p.LateRanges {
			if bySeq := forOrigin(c.Origin); bySeq[c.To] == nil && !prog.Seen[c.Origin].has(c.To) {
				bySeq[c.To] = &candidate{SeqRange: c, entry: p.Late[k], timestamp: -p.Late[k].Timestamp, late: true}
			}
		}
		if p.More && newest == nil {
			stale = true
		} else if p.More {
			newest.last = true
		}
	}
	for _, bySeq := range byOrigin {
		if len(bySeq) == 0 {
			continue
		}
		var s []candidate
		for _, c := range bySeq {
			s = append(s, *c)
		}
		slices.SortFunc(s, func(a, b candidate) int { return cmp.Compare(a.To, b.To) })
		streams = append(streams, s)
	}
	slices.SortFunc(streams, func(a, b []candidate) int { return strings.Compare(a[0].Origin, b[0].Origin) })
	if backward {
		slices.Reverse(streams)
	}
	return streams, stale
}

// nextStream returns the index of the stream with the earliest head, or -1 if all are empty. While
// a journal has more entries, a head that follows a gap in the sequence numbers waits for the other
// streams, because that journal may still fill the gap.
func nextStream(prog progress, streams [][]candidate, more bool) int {
	best, bestBlocked := -1, false
	for i, s := range streams {
		if len(s) == 0 {
			continue
		}
		seen := prog.Seen[s[0].Origin]
		blocked := more && !s[0].late && len(seen) > 0 && !seen.has(s[0].From) && !seen.has(s[0].From-1)
		if best < 0 || bestBlocked && !blocked ||
			bestBlocked == blocked && s[0].timestamp < streams[best][0].timestamp {
			best, bestBlocked = i, blocked
		}
	}
	return best
}
