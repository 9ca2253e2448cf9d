package journal

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"slices"
)

// ErrBadCursor is returned for a cursor that no journal made.
var ErrBadCursor = errors.New("the log cursor is malformed: pass the cursor of an earlier answer, or none")

// Cursor says how far each node's journal has been read, and which entries were shown. It is opaque, may be used with any
// node, and is empty at the beginning.
type Cursor string

// Position says which entry of one journal was read last. Reading goes on behind it, or before it if it goes back.
type Position struct {
	Segment uint64 `json:"s"`
	Offset  int64  `json:"o"`
	Index   int    `json:"i"` // in the record at Offset, counted from 1; 0 is before all of them
}

// Cover says which entries of an origin a journal has passed on the way to the one at hand, that one included: From to To
// without a hole. All but To did not match the query. A query that goes back has the complements of the numbers: so they grow there, too, and all
// rules are the same.
type Cover struct {
	Origin string `json:"w"`
	From   uint64 `json:"f"`
	To     uint64 `json:"t"`
}

const maxCursor = 64 << 10

// progress is the content of a cursor: positions by journal, and numbers by origin.
type progress struct {
	Positions map[string]Position `json:"p"`
	Seen      map[string]numbers  `json:"n"`
	// From leaves out earlier entries, for a reader that has begun at the end.
	From int64 `json:"f,omitempty"`
}

func (c Cursor) decode() (progress, error) {
	p := progress{}
	if c != "" {
		if len(c) > maxCursor {
			return p, ErrBadCursor
		}
		b, err := base64.RawURLEncoding.DecodeString(string(c))
		if err != nil || json.Unmarshal(b, &p) != nil {
			return p, ErrBadCursor
		}
	}
	for _, at := range p.Positions {
		if at.Offset < 0 || at.Index < 0 {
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
		p.Seen = map[string]numbers{}
	}
	return p, nil
}

func (p progress) see(c Cover) { p.Seen[c.Origin] = p.Seen[c.Origin].add(c.From, c.To) }

// pass moves on in the journal of a page: behind its first n entries, and behind all that it has read if these are all of its entries.
func (p progress) pass(page Page, n int) (moved bool) {
	if n == len(page.Covers) && page.End != (Position{}) {
		for _, c := range page.Rest {
			p.see(c)
		}
		p.Positions[page.Journal] = page.End
		return true
	}
	if n > 0 {
		p.Positions[page.Journal] = page.Positions[n-1]
		for _, left := range page.Left[:min(n, len(page.Left))] {
			for _, c := range left {
				p.see(c)
			}
		}
	} else if page.Top != (Position{}) {
		p.Positions[page.Journal] = page.Top
	}
	return n > 0
}

func (p progress) encode() Cursor {
	b, err := json.Marshal(p)
	if err != nil { // cannot be: strings and numbers
		return ""
	}
	return Cursor(base64.RawURLEncoding.EncodeToString(b))
}

// Page is an answer: of one journal, or merged from several. It travels between nodes as JSON.
type Page struct {
	Entries []Entry `json:"entries"`
	Cursor  Cursor  `json:"cursor,omitempty"` // pass it as After; empty when nothing was passed
	More    bool    `json:"more,omitempty"`   // the limit ended the page, not the log

	// Of one journal only: whose it is, and of each entry the position after it and what was passed.
	Journal   string     `json:"journal,omitempty"`
	Positions []Position `json:"positions,omitempty"`
	Covers    []Cover    `json:"covers,omitempty"`
	// Where reading ended, and what was passed behind the last entry of each origin. Older nodes do not say it.
	End  Position `json:"end,omitzero"`
	Rest []Cover  `json:"rest,omitempty"`

	// Left has what the query has left out before each entry. Without it, a reader who goes on in the middle of a page would take it for missing.
	Left [][]Cover `json:"left,omitempty"`

	// Late are entries behind the end of a page that was read back, which belong to it by their time. The page has no position for them.
	Late       []Entry `json:"late,omitempty"`
	LateCovers []Cover `json:"lateCovers,omitempty"`

	Back    bool     `json:"back,omitempty"`    // the newest are first
	Top     Position `json:"top,omitzero"`      // of one journal: the place behind its entries, when reading back began there
	Later   Cursor   `json:"later,omitempty"`   // merged, when reading back began: gives what comes after the newest entry
	Reached int64    `json:"reached,omitempty"` // the time, in ms, of the entry that was looked at last
	Silent  int      `json:"silent,omitempty"`  // how many nodes have not answered, so that entries which only they have are missing
}

// turned gives the entries of a page that was read back as one that was not, without a way to go on.
func (p Page) turned() Page {
	out := Page{Entries: p.Entries, Journal: p.Journal, Positions: p.Positions, Covers: p.Covers}
	slices.Reverse(out.Entries)
	slices.Reverse(out.Positions)
	slices.Reverse(out.Covers)
	for i, c := range out.Covers {
		out.Covers[i] = Cover{c.Origin, ^c.To, ^c.To}
	}
	return out
}

// whole tells whether each entry has its position and its cover.
func (p Page) whole() bool {
	return len(p.Positions) == len(p.Entries) && len(p.Covers) == len(p.Entries) && len(p.LateCovers) == len(p.Late)
}
