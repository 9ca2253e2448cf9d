package journal

import (
	"bytes"
	"strconv"
)

// maxLookaheadBytes is how far a backward read scans beyond a full page for entries that belong in
// it by timestamp. A busy node sends its lines late, so lines of other nodes can arrive first even
// though they were logged later.
const maxLookaheadBytes = 4 << 20

var timeField = []byte(`"timestamp":`)

// lastTimestamp returns the approximate timestamp of a record's last entry, in ms. Other fields
// with the same name can make it wrong, which affects only speed or ordering.
func lastTimestamp(payload []byte) int64 {
	i := bytes.LastIndex(payload, timeField)
	if i < 0 {
		return 0
	}
	digits := payload[i+len(timeField):]
	end := bytes.IndexFunc(digits, func(c rune) bool { return c < '0' || c > '9' })
	ms, _ := strconv.ParseInt(string(digits[:max(0, end)]), 10, 64)
	return ms
}

// wantsLate reports whether the page returns entries that have arrived out of order.
func (r *reader) wantsLate() bool { return r.Backward && r.Last == 0 }

// collectLate collects the entries of a record that are newer than the oldest entry of the page,
// which is full. It returns false when it has scanned far enough.
func (r *reader) collectLate(rec record, segment uint64) bool {
	if r.lookaheadBytes += int(rec.size); r.lookaheadBytes > maxLookaheadBytes || len(r.page.Late) > r.Limit+MaxPage || len(r.page.Entries) == 0 {
		return false
	}
	oldest := r.page.Entries[len(r.page.Entries)-1].Timestamp
	if lastTimestamp(rec.payload) <= oldest {
		return true
	}
	for i, h := range parseEntryHeaders(rec, r.RunID) {
		pos := Position{segment, rec.off, i + 1}
		c := entryIdentity(h, r.page.Journal, pos)
		c.From, c.To = ^c.From, ^c.To
		alreadyScanned := segment == r.page.End.Segment && rec.off == r.page.End.Offset && pos.Index >= r.page.End.Index
		if h.timestamp <= oldest || alreadyScanned || r.seen[c.Origin].has(c.To) {
			continue
		}
		if e, matches, err := r.match(h, r.cancelled); matches && err == nil {
			r.page.Late = append(r.page.Late, e)
			r.page.LateRanges = append(r.page.LateRanges, c)
		}
	}
	return true
}
