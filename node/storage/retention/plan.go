package retention

import (
	"math"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/storage/archive"
)

// actions holds what happens to each run that is not simply kept.
type actions = map[string]archive.Action

// sizes holds bytes by kind.
type sizes [archive.NumKinds]int64

func (s *sizes) add(other sizes) {
	for kind, bytes := range other {
		s[kind] += bytes
	}
}

func (s sizes) total() (bytes int64) {
	for _, n := range s {
		bytes += n
	}
	return bytes
}

// counter counts each blob once.
type counter map[uint64]struct{}

// part selects a part of a run: its large values, or everything else.
type part bool

const largeValues, record part = true, false

// count returns the size of a part of a run, without the blobs that were counted before. It also
// returns the blobs that it has counted now.
func (c counter) count(r *run, p part) (s sizes, added []uint64) {
	if p == record {
		s[archive.KindRecord], s[archive.KindLog] = r.RecordBytes, r.logBytes
	}
	for _, b := range r.blobs() {
		if _, seen := c[b.ID]; !seen && part(b.Large) == p {
			c[b.ID], added = struct{}{}, append(added, b.ID)
			s[b.Kind] += b.Size
		}
	}
	return s, added
}

// remaining counts what a run keeps after an action.
func (c counter) remaining(r *run, a archive.Action) (s sizes) {
	if a == archive.Keep {
		s, _ = c.count(r, largeValues)
	}
	if a != archive.Delete {
		rest, _ := c.count(r, record)
		s.add(rest)
	}
	return s
}

// countInUse returns a counter that has counted everything that is in use, and the size of that.
func (s *survey) countInUse() (c counter, bytes int64) {
	c = counter{}
	for _, r := range s.inUse {
		bytes += c.remaining(r, archive.Keep).total()
	}
	return c, bytes
}

// bytesAfter returns the size of the finished runs after the actions.
func (s *survey) bytesAfter(planned actions) int64 {
	_, bytes := s.countAfter(planned)
	return bytes
}

func (s *survey) countAfter(planned actions) (c counter, bytes int64) {
	c, _ = s.countInUse()
	for _, r := range s.runs {
		bytes += c.remaining(r, planned[r.Run]).total()
	}
	return c, bytes
}

// maxCallers limits how many levels of called workflows inherit a setting.
const maxCallers = 100

// keepValues returns the setting of the run's workflow, or else that of its nearest caller.
func keepValues(limits archive.Limits, r *run) int64 {
	const name = state.SettingKeepValues
	var names []string
	for caller := r; caller != nil && len(names) < maxCallers; caller = caller.caller {
		names = append(names, state.ScopedName(name, r.workspace, caller.Workflow))
	}
	return limits.First(0, append(names, state.ScopedName(name, r.workspace, ""), name)...)
}

// plan returns what the settings remove, and the log time at which the next value expires.
//
// Above the disk limit, large values go first, so that one notebook cannot displace a year of
// records. Records in turn get only half of the limit while large values need the rest.
func (s *survey) plan(changes map[string]int64) (planned actions, nextExpiry int64) {
	limits := archive.Limits{View: s.view, Changes: changes}
	planned, nextExpiry = actions{}, math.MaxInt64
	for _, r := range s.runs {
		if !slices.ContainsFunc(r.blobs(), func(b archive.Blob) bool { return b.Large }) {
			continue
		}
		if age := keepValues(limits, r); age > 0 && r.usedAt+age <= s.now {
			planned[r.Run] = archive.Expire
		} else if age > 0 {
			nextExpiry = min(nextExpiry, r.usedAt+age)
		}
	}
	limit := limits.First(0, state.SettingKeepDisk)
	if limit == 0 || s.bytesAfter(planned) <= limit {
		return planned, nextExpiry
	}
	c, _ := s.countInUse()
	valueBytes, _ := s.fit(c, planned, largeValues, limit)
	c, _ = s.countInUse()
	recordBytes, excess := s.fit(c, planned, record, max(limit/2, limit-valueBytes))
	for _, id := range excess {
		planned[id] = archive.Delete
	}
	_, excess = s.fit(c, planned, largeValues, limit-recordBytes)
	for _, id := range excess {
		planned[id] = archive.Expire
	}
	return planned, nextExpiry
}

// fit counts a part of the open failures, and then of the newest runs, until the budget is used. It
// returns the other runs for which that part takes space. A run that exceeds the budget by itself
// displaces no other.
func (s *survey) fit(c counter, planned actions, p part, budget int64) (used int64, excess []string) {
	full := false
	for _, r := range s.byPriority() {
		if p == largeValues && planned[r.Run] != archive.Keep {
			continue
		}
		counted, added := c.count(r, p)
		bytes := counted.total()
		isProtected := p == record && r.HasUnknownSteps
		if isProtected {
			used += bytes
			continue
		}
		if bytes == 0 && p == largeValues || !full && used+bytes <= budget {
			used += bytes
			continue
		}
		full, excess = full || bytes <= budget, append(excess, r.Run)
		for _, id := range added {
			delete(c, id)
		}
	}
	return used, excess
}

// byPriority returns the open failures, followed by the other runs. Both are newest first.
func (s *survey) byPriority() []*run {
	var failures, others []*run
	for _, r := range s.runs {
		if s.openFailures[r.Run] {
			failures = append(failures, r)
		} else {
			others = append(others, r)
		}
	}
	return append(failures, others...)
}
