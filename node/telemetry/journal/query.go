package journal

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"slices"
	"time"
)

const (
	// MaxPage is the maximum number of entries in a page.
	MaxPage      = 1000
	maxPageBytes = 8 << 20
)

// Kind selects a kind of entry in a metrics journal.
type Kind string

// The kinds of entries. "" selects all.
const (
	Points      Kind = "points"
	Definitions Kind = "definitions"
)

// Query selects entries of one run.
type Query struct {
	RunID       string   `json:"runId"`
	ExecutionID string   `json:"executionId,omitempty"` // or a step ID, for all of its attempts; empty means all
	Workspaces  []string `json:"workspaces,omitempty"`  // empty means all
	After       Cursor   `json:"after,omitempty"`
	From        int64    `json:"from,omitempty"`  // ms; earlier entries are excluded
	Level       int      `json:"level,omitempty"` // lower levels are excluded
	Grep        string   `json:"grep,omitempty"`  // regular expression (RE2) that lines must match
	Kind        Kind     `json:"kind,omitempty"`
	Keys        []string `json:"keys,omitempty"`  // metric keys; empty means all
	Limit       int      `json:"limit,omitempty"` // defaults to, and is capped at, MaxPage
	Bytes       int      `json:"bytes,omitempty"` // approximate page size; defaults to, and is capped at, 8 MiB
	Last        int      `json:"last,omitempty"`  // return only the newest Last entries, without a cursor

	Until int64 `json:"until,omitempty"` // ms; entries at or after it are excluded
	Steps Steps `json:"steps,omitempty"` // empty means all
	// Backward returns the newest entries first. In that case, After continues toward the beginning
	// of the log.
	Backward bool `json:"back,omitempty"`
	// Timeout limits the duration of a search with few matches. When it expires, the page may have
	// More set but no entries. Zero means no timeout.
	Timeout time.Duration `json:"patience,omitempty"`
	// DigestOnly returns the run's digest instead of entries.
	DigestOnly bool `json:"digestOnly,omitempty"`
	// Runs returns Page.Unmatched for these runs instead of entries.
	Runs []string `json:"runs,omitempty"`
}

// QueryFunc runs a query.
type QueryFunc func(context.Context, Query) (Page, error)

// Steps is a list of inclusive ranges of step numbers.
type Steps [][2]int

func (s Steps) has(number int) bool {
	_, found := slices.BinarySearchFunc(s, number, func(r [2]int, number int) int {
		switch {
		case r[1] < number:
			return -1
		case r[0] > number:
			return 1
		}
		return 0
	})
	return found
}

// segmentRange is a part of a segment that may hold records of the run.
type segmentRange struct {
	seq      uint64
	path     string
	from, to int64
}

// Query reads this journal in arrival order. Entries that are still waiting to be written are not
// visible. If ctx is done, Query returns its error.
func (j *Journal) Query(ctx context.Context, q Query) (Page, error) {
	if q.RunID == "" {
		return Page{}, errNoRun
	}
	if len(q.Runs) > 0 {
		unmatched, err := j.unmatchedRuns(ctx, q)
		return Page{Unmatched: unmatched}, err
	}
	if q.DigestOnly {
		digest, err := j.Digest(q.RunID)
		return Page{Digest: &digest}, err
	}
	if q.Limit <= 0 || q.Limit > MaxPage {
		q.Limit = MaxPage
	}
	prog, err := q.After.decode()
	if err != nil {
		return Page{}, err
	}
	f, err := newFilter(q)
	if err != nil {
		return Page{}, err
	}
	if q.Bytes <= 0 || q.Bytes > maxPageBytes {
		q.Bytes = maxPageBytes
	}
	if q.Last > 0 {
		q.Backward, q.Limit, q.Bytes = true, q.Last, math.MaxInt
	}
	q.From = max(q.From, prog.From)
	f.Query = q
	r := reader{filter: f, cancelled: func() bool { return ctx.Err() != nil }, start: prog.Positions[j.id], seen: prog.Seen, bytesLeft: q.Bytes, scannedRanges: map[string]SeqRange{}, skipped: map[string]seqSet{},
		page: Page{Entries: []Entry{}, Journal: j.id, Backward: q.Backward}}
	if q.Timeout > 0 {
		r.deadline = time.Now().Add(q.Timeout)
	}
	parts, err := j.segmentRanges(q.RunID, q.Kind, r.start, q.Backward)
	if err != nil {
		return Page{}, err
	}
	if n := len(parts); q.Backward && n > 0 && r.start == (Position{}) {
		r.page.Top = Position{Segment: parts[n-1].seq, Offset: parts[n-1].to, Index: 1}
	}
	for i := range parts {
		if q.Backward {
			i = len(parts) - 1 - i
		}
		if err := j.scanRange(&r, parts[i]); err != nil {
			return Page{}, err
		}
		if err := ctx.Err(); err != nil {
			return Page{}, err
		}
		if r.page.More && (!r.wantsLate() || r.lookaheadBytes > maxLookaheadBytes || len(r.page.Entries) == 0) {
			break
		}
	}
	if q.Last > 0 {
		return r.page.reversed(), nil
	}
	if !slices.ContainsFunc(r.page.Skipped, func(skipped []SeqRange) bool { return len(skipped) > 0 }) {
		r.page.Skipped = nil
	}
	if q.Backward && r.start == (Position{}) && r.page.End == (Position{}) {
		r.page.End.Index = 1 // the run has no entries in this journal yet, so there are no older pages
	}
	for _, c := range r.scannedRanges {
		if c.From <= c.To {
			r.page.Trailing = append(r.page.Trailing, c)
		}
	}
	if r.page.End != (Position{}) {
		prog.advance(r.page, len(r.page.Ranges))
		r.page.Cursor = prog.encode()
	}
	return r.page, nil
}

// Digest returns a hash of a run's records that does not depend on their order, without reading them.
// Journals with the same digest have the same entries. It is 0 if there are none.
func (j *Journal) Digest(run string) (digest uint64, err error) {
	shard := shardIndex(run)
	if err := j.indexShard(shard); err != nil {
		return 0, err
	}
	hash := runHash(run)
	j.filesMu.Lock()
	defer j.filesMu.Unlock()
	for _, seg := range j.shards[shard] {
		digest += seg.index[hash].digest
	}
	return digest, nil
}

// segmentRanges returns the ranges to read for a run. It first loads any segment indexes that are
// not loaded yet.
func (j *Journal) segmentRanges(run string, kind Kind, start Position, backward bool) ([]segmentRange, error) {
	shard, hash := shardIndex(run), runHash(run)
	if err := j.indexShard(shard); err != nil {
		return nil, err
	}
	j.filesMu.Lock()
	defer j.filesMu.Unlock()
	var out []segmentRange
	for _, seg := range j.shards[shard] {
		s, ok := seg.index[hash]
		if !ok || !backward && seg.seq < start.Segment || backward && start != (Position{}) && seg.seq > start.Segment {
			continue
		}
		if !backward && seg.seq == start.Segment {
			s.first = max(s.first, start.Offset)
		}
		if kind == Definitions {
			s.end = s.definitionsEnd
		}
		if s.first < s.end {
			out = append(out, segmentRange{seg.seq, seg.path, s.first, s.end})
		}
	}
	return out, nil
}

func (j *Journal) indexShard(shard int) error {
	j.filesMu.Lock()
	var missing []*segment
	for _, seg := range j.shards[shard] {
		if seg.index == nil {
			missing = append(missing, seg)
		}
	}
	j.filesMu.Unlock()
	for _, seg := range missing {
		index, blobs, _, corrupt, err := readIndex(seg.path)
		if errors.Is(err, fs.ErrNotExist) {
			continue // dropped in the meantime
		}
		if err != nil {
			return err
		}
		j.filesMu.Lock()
		first := seg.index == nil
		if first {
			seg.index, seg.blobs = index, blobs
		}
		j.filesMu.Unlock()
		if first {
			j.countCorruption(seg.path, corrupt)
		}
	}
	return nil
}

// reader builds a page.
type reader struct {
	filter
	cancelled      func() bool // reports whether the request has ended
	deadline       time.Time   // when to stop searching; zero means no deadline
	scanned        int         // entries scanned
	lookaheadBytes int         // bytes scanned after the page was full
	start          Position
	seen           map[string]seqSet   // by origin: entries covered by earlier pages
	bytesLeft      int                 // remaining capacity of the page
	scannedRanges  map[string]SeqRange // by origin: the range scanned since its last entry on the page
	skipped        map[string]seqSet   // by origin: entries filtered out since the last entry on the page
	page           Page
}

// addEntry adds an entry to the page if it matches. It returns false when the page is full or the
// request has ended. pos is the position from which to resume after the entry.
func (r *reader) addEntry(h entryHeader, c SeqRange, pos Position) (bool, error) {
	if r.scanned++; r.scanned%256 == 0 && !r.deadline.IsZero() && time.Now().After(r.deadline) {
		r.page.More = true
		return false, nil
	}
	if r.Backward {
		c.From, c.To = ^c.From, ^c.To
	}
	newest := c.To
	if prev, known := r.scannedRanges[c.Origin]; known && prev.From <= c.To && c.To <= prev.To+1 { // at most To if the entry is stored twice
		c.From, newest = prev.From, max(prev.To, c.To)
	}
	e, matches, err := r.match(h, r.cancelled)
	if r.cancelled() {
		return false, nil
	}
	if !matches || r.Backward && r.seen[c.Origin].has(c.To) { // an earlier page included it because of its timestamp
		r.scannedRanges[c.Origin], r.page.End, r.page.LastScanned = SeqRange{c.Origin, c.From, newest}, pos, h.timestamp
		r.skipped[c.Origin] = r.skipped[c.Origin].add(c.To, c.To)
		return true, err
	}
	if len(r.page.Entries) == r.Limit || r.bytesLeft <= 0 {
		r.page.More = true
		return false, nil
	}
	r.scannedRanges[c.Origin], r.page.End, r.page.LastScanned = SeqRange{c.Origin, c.To + 1, newest}, pos, h.timestamp
	r.page.Entries = append(r.page.Entries, e)
	r.page.Positions = append(r.page.Positions, pos)
	r.page.Ranges = append(r.page.Ranges, c)
	r.page.Skipped = append(r.page.Skipped, spansToRanges(r.skipped))
	clear(r.skipped)
	r.bytesLeft -= len(h.json)
	return true, nil
}

func spansToRanges(skipped map[string]seqSet) (out []SeqRange) {
	for origin, spans := range skipped {
		for _, s := range spans {
			out = append(out, SeqRange{origin, s[0], s[1]})
		}
	}
	return out
}

// entryIdentity returns the identity of an entry. An entry that was never numbered is identified by
// the position after it.
func entryIdentity(h entryHeader, journal string, pos Position) SeqRange {
	if h.origin != "" {
		return SeqRange{h.origin, h.seq, h.seq}
	}
	seq := uint64(pos.Offset)<<24 + uint64(pos.Index)
	return SeqRange{fmt.Sprintf("@%s.%d", journal, pos.Segment), seq, seq}
}

func (j *Journal) scanRange(r *reader, part segmentRange) error {
	b, err := readRange(part)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // dropped in the meantime
	}
	if err != nil {
		return err
	}
	hash := runHash(r.RunID)
	undecodable := 0
	var records []record // collected to be read in reverse
	_, corrupt := scan(b, part.from, func(rec record) bool {
		if rec.run != hash || r.Kind == Definitions && !mayDefineMetric(rec.payload) {
			return true
		}
		if r.Backward {
			records = append(records, rec)
			return true
		}
		return r.addRecord(rec, part.seq, &undecodable)
	})
	for _, rec := range slices.Backward(records) {
		if !r.page.More && r.addRecord(rec, part.seq, &undecodable) {
			continue
		}
		if r.cancelled() || !r.wantsLate() || !r.collectLate(rec, part.seq) {
			break
		}
	}
	if corrupt += undecodable; corrupt > 0 {
		j.log.Warn("omitted corrupt log records from a response", "file", part.path, "regions", corrupt, "run", r.RunID)
	}
	return nil
}

// addRecord calls addEntry for the entries of a record that lie beyond the start position. It
// returns false when there is no need to continue.
func (r *reader) addRecord(rec record, segment uint64, undecodable *int) bool {
	isStart := r.start != (Position{}) && segment == r.start.Segment && rec.off == r.start.Offset
	if r.Backward && !isStart && r.start != (Position{}) && segment == r.start.Segment && rec.off > r.start.Offset {
		return true
	}
	headers := parseEntryHeaders(rec, r.RunID)
	from, to := 0, len(headers)
	switch {
	case isStart && r.Backward:
		to = min(to, r.start.Index-1)
	case isStart:
		from = r.start.Index
	}
	for i := from; i < to; i++ {
		n := i
		if r.Backward {
			n = to - 1 - (i - from)
		}
		after := Position{segment, rec.off, n + 1}
		more, err := r.addEntry(headers[n], entryIdentity(headers[n], r.page.Journal, after), after)
		if err != nil {
			*undecodable++
		}
		if !more {
			return false
		}
	}
	return true
}

func readRange(part segmentRange) ([]byte, error) {
	f, err := os.Open(part.path)
	if err != nil {
		return nil, fmt.Errorf("cannot open log segment: %w", err)
	}
	b := make([]byte, part.to-part.from)
	n, err := f.ReadAt(b, part.from)
	if closeErr := f.Close(); err == nil || errors.Is(err, io.EOF) {
		err = closeErr
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read log segment %s: %w", part.path, err)
	}
	return b[:n], nil
}
