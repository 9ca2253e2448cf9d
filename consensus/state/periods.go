package state

import (
	"iter"
	"strconv"

	"github.com/cespare/xxhash/v2"
)

// PeriodKey identifies one piece of a workflow's work, such as a day or a customer. The field names
// are part of the wire format of scheduler requests and must not change.
type PeriodKey struct {
	// Time is the scheduled time in milliseconds, or 0 if the arguments alone identify the work.
	Time int64 `codec:"kt,omitempty"`
	// Unit is set if the work covers a whole hour, day, week or month. Time is then its start. For all
	// but an hour, that is the local date at midnight UTC, so that it is equal in all time zones.
	Unit string `codec:"ku,omitempty"`
	// Arguments is a JSON object with sorted names, or "". It omits None and default values.
	Arguments string `codec:"ka,omitempty"`
}

// The values of PeriodKey.Unit. They must never change.
const (
	UnitHour  = "hour"
	UnitDay   = "day"
	UnitWeek  = "week"
	UnitMonth = "month"
)

// ID returns a hash of the key. It is stored, so it must never change.
func (k PeriodKey) ID() uint64 {
	return xxhash.Sum64String(join(strconv.FormatInt(k.Time, 10), k.Unit, k.Arguments))
}

// IsZero reports whether all runs of the workflow do the same work.
func (k PeriodKey) IsZero() bool { return k == PeriodKey{} }

// PeriodRef locates a period in a workspace. As in PeriodKey, the field names must not change.
type PeriodRef struct {
	// Target is the TargetHash of the workflow, and ID that of the period's key.
	Target uint64 `codec:"t"`
	ID     uint64 `codec:"i"`
}

// Period records the latest finished run of a workflow for one key. It outlives that run.
type Period struct {
	rowCommon
	Workspace string `codec:"w"`
	Module    string `codec:"m"`
	Target    string `codec:"t"`
	PeriodKey
	// Run is "" if only a trigger has written the row so far.
	Run string `codec:"r,omitempty"`
	// Outcome is ResultValue for a success. Error is one line about any other outcome.
	Outcome ResultType `codec:"o,omitempty"`
	Error   string     `codec:"e,omitempty"`
	// StartedAt and EndedAt are the log times of the run. Without a run, EndedAt is that of the row.
	StartedAt int64 `codec:"s,omitempty"`
	EndedAt   int64 `codec:"n,omitempty"`
	// Idle is nil unless the run has failed, and was resumed.
	Idle *Interval `codec:"i,omitempty"`
	// FirstStartedAt is the StartedAt of its first run, if there have been several.
	FirstStartedAt int64 `codec:"f,omitempty"`
	// IsDismissed reports that a user has decided to leave the period as it is, until its next run.
	IsDismissed bool `codec:"d,omitempty"`
	// IsWrapper reports that the run has only returned the result of one other workflow.
	IsWrapper bool `codec:"wr,omitempty"`

	// CodeHash is that of the run's workflow (Execution.CodeHash). Version is the number of the
	// deployed version or 0, and Commit its Git commit, followed by "+" if there were other changes.
	CodeHash string `codec:"ch,omitempty"`
	Version  int    `codec:"v,omitempty"`
	Commit   string `codec:"co,omitempty"`

	// Call holds the run's arguments (EncodeCall), which were given for Signature. It is nil if they
	// are large, secret or refer to other data, so that only the run has them.
	Call      []byte    `codec:"a,omitempty"`
	Signature Signature `codec:"g,omitempty"`
	// Tenant, ScheduledAt and Zone are those of the run, and Schedule has started it or its caller.
	Tenant      string `codec:"y,omitempty"`
	ScheduledAt int64  `codec:"sa,omitempty"`
	Zone        string `codec:"z,omitempty"`
	Schedule    string `codec:"sc,omitempty"`

	// Uses lists what the run has used. After a failure, it also has what earlier runs have used of
	// the targets that this one did not call.
	Uses []Use `codec:"u,omitempty"`
	// Content is a hash of the result and the uses of the latest success, or 0 if there was none.
	Content uint64 `codec:"c,omitempty"`
	// Change is nil until a success has had other content than the one before.
	Change *PeriodChange `codec:"x,omitempty"`
	// FailingSince is the start of the latest failures that have followed a success, and RecoveredAt the end
	// of the success after them, or 0. In between, what the workflow writes may have been incomplete.
	FailingSince int64 `codec:"fs,omitempty"`
	RecoveredAt  int64 `codec:"ra,omitempty"`
	// Refresh is what the failed runs since the latest success were to refresh, or nil.
	Refresh *Refresh `codec:"rf,omitempty"`
	// Upstream has the latest success of each workflow that the trigger follows, for this period.
	// The one that has arrived last is at the end.
	Upstream []UpstreamSuccess `codec:"up,omitempty"`
}

// MixedCode is the CodeHash of a run whose code has changed since it started. It equals no other hash.
const MixedCode = "mixed"

// Interval is the time between two log times.
type Interval struct {
	From  int64 `codec:"f"`
	Until int64 `codec:"u"`
}

// PeriodChange records when the content of a period has changed.
type PeriodChange struct {
	// At is the log time of the latest change. Caller is the TargetHash of the workflow that has
	// called its run, or 0 if that run was not called, or was a refresh.
	At     int64  `codec:"t"`
	Caller uint64 `codec:"c,omitempty"`
	// OtherAt is the log time of the latest change with another Caller, or 0.
	OtherAt int64 `codec:"o,omitempty"`
}

// Use is a result that a run or a cached call has used.
type Use struct {
	Kind UseKind `codec:"k,omitempty"`
	// Target is the TargetHash of the task or workflow. ID is CallID for a cached call, and otherwise
	// the ID of a period. It is 0 for all calls of a target, if they were too many to list.
	Target uint64 `codec:"t"`
	ID     uint64 `codec:"i,omitempty"`
	// Content is a hash of the result, or 0 if the call has failed.
	Content uint64 `codec:"c,omitempty"`
}

// UseKind says how a result was used. The values must never change.
type UseKind uint8

const (
	// UseCached is a cached call of a task or workflow.
	UseCached UseKind = iota
	// UseChild is a call of a workflow that is not cached, so a new run calls it again.
	UseChild
	// UseUpstream is a success that has started the run through finished().
	UseUpstream
	// UseCachedPeriod names the period of a workflow that is also a UseCached. It has no content, and only
	// tells a plan what a new run may compute.
	UseCachedPeriod
)

// Period returns the period of a use that is not of the kind UseCached.
func (u Use) Period() PeriodRef { return PeriodRef{Target: u.Target, ID: u.ID} }

// CallID returns the Use.ID of the calls with a cache key. It is stored, so it must never change.
func CallID(cacheKey string) uint64 { return xxhash.Sum64String(cacheKey) }

// RunPeriod marks a run whose period is recorded.
type RunPeriod struct {
	// Key is nil unless a trigger or a backfill has chosen the period.
	Key *PeriodKey `codec:"k,omitempty"`
	// Arguments is that of its key, so that readers need not compute it.
	Arguments string `codec:"a,omitempty"`
	// Upstream lists the successes for which a trigger has started the run.
	Upstream []Use `codec:"u,omitempty"`
	// Restates reports that the run does the work of a period again, so that it reuses only the cached
	// results that the period's previous run has used, and newer ones. Runs that it calls inherit it.
	Restates bool `codec:"r,omitempty"`
	// IsOutdated reports that a result which the period had used was replaced when the run was created.
	IsOutdated bool `codec:"o,omitempty"`
	// Backfill names the backfill that starts the outdated downstream periods itself, so that the run's
	// success must not. Runs that it calls inherit it.
	Backfill string `codec:"b,omitempty"`
	// OriginSchedule is the schedule whose time a trigger passes on.
	OriginSchedule string `codec:"s,omitempty"`
}

// EncodeCall returns the value of Period.Call for arguments.
func EncodeCall(arguments []Value) []byte {
	encoded, _ := encode(append([]Value{}, arguments...)) // values have only plain fields
	return encoded
}

// CallArguments returns the arguments in Call, and false if there is no Call.
func (p *Period) CallArguments() (arguments []Value, ok bool) {
	if p.Call == nil || decode(p.Call, &arguments) != nil {
		return nil, false
	}
	return arguments, true
}

// Ref returns the location of the period.
func (p *Period) Ref() PeriodRef {
	return PeriodRef{Target: TargetHash(p.Module, p.Target), ID: p.ID()}
}

// Succeeded reports whether the latest finished run has succeeded.
func (p *Period) Succeeded() bool { return p.Outcome == ResultValue }

func (r PeriodRef) key(workspace string) string {
	return join(workspace) + be8(int64(r.Target)) + be8(int64(r.ID))
}

func (*Period) table() Table  { return TablePeriods }
func (p *Period) key() string { return p.Ref().key(p.Workspace) }

func (p *Period) intern(internString func(*string)) {
	for _, field := range []*string{
		&p.Workspace, &p.Module, &p.Target, &p.Unit, &p.CodeHash, &p.Commit, &p.Zone, &p.Schedule,
		(*string)(&p.Signature),
	} {
		internString(field)
	}
}

// Period returns the record of a period, or nil if there is none.
func (v *View) Period(workspace string, ref PeriodRef) *Period {
	return getRow[*Period](v, TablePeriods, "id", ref.key(workspace))
}

// Periods walks the periods of the workflow with a TargetHash, in no meaningful order.
func (v *View) Periods(workspace string, target uint64) iter.Seq[*Period] {
	return walk[*Period](v, TablePeriods, "id", join(workspace)+be8(int64(target)), "")
}

// WorkspacePeriods walks the periods of all workflows of a workspace.
func (v *View) WorkspacePeriods(workspace string) iter.Seq[*Period] {
	return walk[*Period](v, TablePeriods, "id", join(workspace), "")
}

// Series summarizes the periods of a workflow. It exists while the workflow has any.
type Series struct {
	rowCommon
	Workspace string `codec:"w"`
	Module    string `codec:"m"`
	Target    string `codec:"t"`
	// Count is the number of its periods.
	Count int `codec:"n"`
	// IsTemporary reports that only refreshes have periods, which are deleted with their runs.
	IsTemporary bool `codec:"tm,omitempty"`
	// RecordedSince is the log time after which all new runs are recorded, or 0 if IsTemporary is set.
	RecordedSince int64 `codec:"rs,omitempty"`
	// Schedules names the latest schedules that have started its runs or their callers.
	Schedules []string `codec:"s,omitempty"`
	// Calls lists the workflows that its runs have called, and Uncached the targets without a cache
	// that its latest success has called. All are named module/target.
	Calls    []string `codec:"c,omitempty"`
	Uncached []string `codec:"u,omitempty"`
	// ChangedAt is the latest PeriodChange.At of its periods.
	ChangedAt int64 `codec:"x,omitempty"`
	// Latest has the finished runs for the latest time of each schedule, and for that of its trigger.
	Latest []LatestRun `codec:"l,omitempty"`
}

// LatestRun is a finished run for the latest scheduled time of a workflow.
type LatestRun struct {
	// Schedule is "" if a trigger has passed the time on.
	Schedule string `codec:"sc,omitempty"`
	Run      string `codec:"r"`
	// Arguments is a hash of PeriodKey.Arguments if there is no Schedule. Start is PeriodKey.Time if that
	// has a Unit.
	Arguments uint64 `codec:"a,omitempty"`
	Start     int64  `codec:"s,omitempty"`
	// ScheduledAt and Zone are those of the run.
	ScheduledAt int64  `codec:"t"`
	Zone        string `codec:"z,omitempty"`
	// Success is Run if that has succeeded, and otherwise the previous success or "". SuccessAt is its
	// scheduled time.
	Success   string `codec:"o,omitempty"`
	SuccessAt int64  `codec:"ot,omitempty"`
	// CoversUntil is the latest scheduled time of that success and of the upstream runs that it has joined.
	CoversUntil int64 `codec:"c,omitempty"`
}

func (*Series) table() Table  { return TableSeries }
func (s *Series) key() string { return join(s.Workspace) + be8(int64(TargetHash(s.Module, s.Target))) }

// Series returns the series of the workflow with a TargetHash, or nil if it has none.
func (v *View) Series(workspace string, target uint64) *Series {
	return getRow[*Series](v, TableSeries, "id", join(workspace)+be8(int64(target)))
}

// AllSeries walks the series of a workspace.
func (v *View) AllSeries(workspace string) iter.Seq[*Series] {
	return walk[*Series](v, TableSeries, "id", join(workspace), "")
}

// Replacement records that a refresh has recomputed a cached call.
type Replacement struct {
	rowCommon
	Workspace string `codec:"w"`
	Module    string `codec:"m"`
	Target    string `codec:"t"`
	// Call is the CallID, or 0 for the calls of the target that did not fit in the table. Arguments is as
	// in PeriodKey.
	Call      uint64 `codec:"i"`
	Arguments string `codec:"a,omitempty"`
	// Content is a hash of the new result. Run has first computed it, at the log time ChangedAt.
	Content   uint64 `codec:"c"`
	Run       string `codec:"r"`
	ChangedAt int64  `codec:"x"`
	// RefreshedAt is the log time of the latest refresh, which may have had the same content.
	RefreshedAt int64 `codec:"f,omitempty"`
}

func (*Replacement) table() Table  { return TableReplacements }
func (r *Replacement) key() string { return r.Ref().key(r.Workspace) }

// Ref returns the Target and the ID of the uses that the replacement applies to.
func (r *Replacement) Ref() PeriodRef {
	return PeriodRef{Target: TargetHash(r.Module, r.Target), ID: r.Call}
}

func (r *Replacement) intern(internString func(*string)) {
	internString(&r.Workspace)
	internString(&r.Module)
	internString(&r.Target)
}

// Replacement returns the row with a Target and an ID, or nil.
func (v *View) Replacement(workspace string, ref PeriodRef) *Replacement {
	return getRow[*Replacement](v, TableReplacements, "id", ref.key(workspace))
}

// Replacements walks the replacements that apply to a use of the kind UseCached.
func (v *View) Replacements(workspace string, u Use) iter.Seq[*Replacement] {
	prefix := join(workspace) + be8(int64(u.Target))
	if u.ID != 0 {
		prefix += be8(int64(u.ID))
	}
	return walk[*Replacement](v, TableReplacements, "id", prefix, "")
}

// WorkspaceReplacements walks the replacements of a workspace.
func (v *View) WorkspaceReplacements(workspace string) iter.Seq[*Replacement] {
	return walk[*Replacement](v, TableReplacements, "id", join(workspace), "")
}
