package journal

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"slices"
)

// ErrBadCursor is returned for a cursor that was not issued by a journal.
var ErrBadCursor = errors.New("the log cursor is malformed: pass the cursor from an earlier response, or omit it")

// Cursor records how far each node's journal has been read, and which entries were returned. It is
// opaque, is valid on any node, and is initially empty.
type Cursor string

// Position identifies the last entry read from one journal. Reading continues after it, or before
// it when reading backward.
type Position struct {
	Segment uint64 `json:"s"`
	Offset  int64  `json:"o"`
	Index   int    `json:"i"` // 1-based index in the record at Offset; 0 is before the first entry
}

// SeqRange is the contiguous range [From, To] of an origin's sequence numbers that a journal
// scanned, up to and including the current entry. Only the entry at To matched the query. A
// backward query uses the bitwise complements of the sequence numbers, so that they still increase
// and the same rules apply.
type SeqRange struct {
	Origin string `json:"w"`
	From   uint64 `json:"f"`
	To     uint64 `json:"t"`
}

const maxCursorBytes = 64 << 10

// progress is the content of a cursor: positions by journal, and sequence numbers by origin.
type progress struct {
	Positions map[string]Position `json:"p"`
	Seen      map[string]seqSet   `json:"n"`
	// From excludes earlier entries, for a reader that started at the end.
	From int64 `json:"f,omitempty"`
}

func (c Cursor) decode() (progress, error) {
	p := progress{}
	if c != "" {
		if len(c) > maxCursorBytes {
			return p, ErrBadCursor
		}
		b, err := base64.RawURLEncoding.DecodeString(string(c))
		if err != nil || json.Unmarshal(b, &p) != nil {
			return p, ErrBadCursor
		}
	}
	for _, pos := range p.Positions {
		if pos.Offset < 0 || pos.Index < 0 {
			return p, ErrBadCursor
		}
	}
	for _, n := range p.Seen {
		if !n.valid() {
			return p, ErrBadCursor
		}
	}
	if p.Positions == nil {
		p.Positions = map[string]Position{}
	}
	if p.Seen == nil {
		p.Seen = map[string]seqSet{}
	}
	return p, nil
}

func (p progress) markSeen(c SeqRange) { p.Seen[c.Origin] = p.Seen[c.Origin].add(c.From, c.To) }

// advance moves the position in the page's journal past the first n entries of the page, or past
// everything that was scanned if n includes all of the page's entries.
func (p progress) advance(page Page, n int) (moved bool) {
	if n == len(page.Ranges) && page.End != (Position{}) {
		for _, c := range page.Trailing {
			p.markSeen(c)
		}
		p.Positions[page.Journal] = page.End
		return true
	}
	if n > 0 {
		p.Positions[page.Journal] = page.Positions[n-1]
		for _, skipped := range page.Skipped[:min(n, len(page.Skipped))] {
			for _, c := range skipped {
				p.markSeen(c)
			}
		}
	} else if page.Top != (Position{}) {
		p.Positions[page.Journal] = page.Top
	}
	return n > 0
}

func (p progress) encode() Cursor {
	b, err := json.Marshal(p)
	if err != nil { // cannot happen: only strings and numbers
		return ""
	}
	return Cursor(base64.RawURLEncoding.EncodeToString(b))
}

// Page is the result of a query, from one journal or merged from several. It is sent between nodes
// as JSON.
type Page struct {
	Entries []Entry `json:"entries"`
	Cursor  Cursor  `json:"cursor,omitempty"` // pass it as After; empty if nothing was scanned
	More    bool    `json:"more,omitempty"`   // the page ended at the limit, not at the end of the log

	// Set only for a single journal: its ID and, for each entry, the position after it and the
	// range scanned.
	Journal   string     `json:"journal,omitempty"`
	Positions []Position `json:"positions,omitempty"`
	Ranges    []SeqRange `json:"covers,omitempty"`
	// End is where reading ended, and Trailing holds the ranges scanned after the last entry of
	// each origin.
	End      Position   `json:"end,omitzero"`
	Trailing []SeqRange `json:"rest,omitempty"`

	// Skipped holds the ranges that the query filtered out before each entry. Without it, a reader
	// that resumes in the middle of a page would treat those entries as missing.
	Skipped [][]SeqRange `json:"left,omitempty"`

	// Late holds entries beyond the end of a backward page that belong in the page by timestamp.
	// The page has no positions for them.
	Late       []Entry    `json:"late,omitempty"`
	LateRanges []SeqRange `json:"lateCovers,omitempty"`

	Backward     bool     `json:"back,omitempty"`    // newest entries first
	Top          Position `json:"top,omitzero"`      // single journal: the position after its entries, if a backward read started there
	NewerCursor  Cursor   `json:"later,omitempty"`   // merged page, at the start of a backward read: the cursor for entries after the newest one
	LastScanned  int64    `json:"reached,omitempty"` // the time, in ms, of the last entry scanned
	Unresponsive int      `json:"silent,omitempty"`  // number of nodes that did not respond; entries that only they have are missing

	Digest *uint64 `json:"digest,omitempty"` // set only for Query.DigestOnly
	// Unmatched holds those of Query.Runs that are known to have no matching entry.
	Unmatched []string `json:"unmatched,omitempty"`
}

// reversed converts a backward page to a forward page that cannot be continued.
func (p Page) reversed() Page {
	out := Page{Entries: p.Entries, Journal: p.Journal, Positions: p.Positions, Ranges: p.Ranges}
	slices.Reverse(out.Entries)
	slices.Reverse(out.Positions)
	slices.Reverse(out.Ranges)
	for i, c := range out.Ranges {
		out.Ranges[i] = SeqRange{c.Origin, ^c.To, ^c.To}
	}
	return out
}

// wellFormed reports whether each entry has a position and a range.
func (p Page) wellFormed() bool {
	return len(p.Positions) == len(p.Entries) && len(p.Ranges) == len(p.Entries) && len(p.LateRanges) == len(p.Late)
}
