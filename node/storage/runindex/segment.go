package runindex

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/triggers"
)

// Phase says what the workflow of a run is doing.
type Phase uint8

// The phases.
const (
	Ended    Phase = iota
	Queued         // it waits only for a node, and none of its steps is unfinished
	Pending        // it is not assigned for another reason, such as a delay
	Running        // it is assigned
	Question       // it waits for a user
)

// Series identifies the runs of a schedule, or the unscheduled runs of a workflow. Schedules are
// separate because one workflow runs all imported crontab commands.
type Series struct{ Module, Target, Schedule string }

// Source identifies the trigger or webhook whose event a run handles. A workflow has at most one
// trigger.
type Source struct {
	Trigger bool
	Webhook string
}

// Kind is what many runs have in common.
type Kind struct {
	Series
	Source
	Phase Phase
	Queue string // the label of that name, unless the run has inherited it
	// Outcome is the name of a result type, or "" unless the run has ended.
	Outcome string
	// Failure is zero unless the run has failed, or its retry was cancelled.
	Failure archive.Failure
	// Unhandled reports that it has failed tasks that nothing waits for.
	Unhandled bool
	// HasEqualSuccess reports that it stores a successor with another key.
	HasEqualSuccess bool
	closed          bool // it is dismissed, or stores a successor that resolves it
	hasSucceeded    bool // even if it was rerun since
	// New reports that its first attempt has not started.
	New bool
	// Backlog reports that it is Queued, and has not started since it was submitted or rerun.
	Backlog bool

	backfills       string // the schedule for which a backfill has started it
	hasChosenPeriod bool
	rerun           bool
	hasFile         bool
	legacy          bool // a version before 0.5.0 has archived it
}

// Failed reports whether the runs have a failure, open or not.
func (k *Kind) Failed() bool { return k.Failure.Type != "" }

// Succeeded reports whether the runs have returned a value.
func (k *Kind) Succeeded() bool { return k.Outcome == state.ResultValue.String() }

// Record is what is specific to a run. It has no pointers, so the garbage collector skips it.
type Record struct {
	CreatedAt int64
	// DueAt, StartedAt and EndedAt are those of its latest archive.Try. A queued automatic retry counts
	// as a try. A recurrent workflow has the EndedAt of its latest unhandled failure.
	DueAt, StartedAt, EndedAt int64
	job                       uint64 // a hash of the workflow and its arguments
	key                       uint64 // a hash of the run key, or 0
	busyMS                    uint32
	scheduledAt               uint32 // in seconds
	kind, idOffset            uint32
}

type segment struct {
	pack    *state.Pack // nil for runs in the tables
	ids     string      // each ends with a newline
	kinds   []Kind
	records []Record // oldest first
	earlier []earlierTry
	unknown []UnknownOutcome // only for archived runs, and without Run
	// retried is only for archived runs too, and has its own kinds.
	retried      []retriedRecord
	retriedKinds []Kind
	periods      map[uint32]uint64 // archive.Job.Period by idOffset, for the runs that have one
}

func (s *segment) idAt(offset uint32) string {
	id, _, _ := strings.Cut(s.ids[offset:], "\n")
	return id
}

// earlierTry is a try that the run's record does not describe.
type earlierTry struct {
	archive.Try
	kind uint32
}

// Run is a run in a snapshot.
type Run struct {
	*Record
	*Kind
	segment *segment
}

// ID returns the ID of the run.
func (r Run) ID() string { return r.segment.idAt(r.idOffset) }

// IdleTime returns the archive.IdleTime of a finished run, unless it was rerun or took many weeks.
func (r Run) IdleTime() (ms int64, known bool) {
	return r.EndedAt - r.CreatedAt - int64(r.busyMS), !r.rerun && r.busyMS < math.MaxUint32
}

// Pack returns the pack of an archived run, or nil.
func (r Run) Pack() *state.Pack { return r.segment.pack }

type builder struct {
	segment
	kindIndex, retriedIndex map[Kind]uint32
}

// internKind returns the index of a kind in a list, to which it adds the kind if necessary.
func internKind(kinds *[]Kind, indexes *map[Kind]uint32, kind Kind) uint32 {
	index, known := (*indexes)[kind]
	if !known {
		if *indexes == nil {
			*indexes = map[Kind]uint32{}
		}
		index = uint32(len(*kinds))
		(*indexes)[kind], *kinds = index, append(*kinds, kind)
	}
	return index
}

func (b *builder) add(run *archive.Run, phase Phase, idOffset int) {
	kind := kindOf(run, phase)
	index := internKind(&b.kinds, &b.kindIndex, kind)
	begin := max(run.CreatedAt, run.RerunAt)
	r := Record{CreatedAt: run.CreatedAt, EndedAt: run.CompletedAt, scheduledAt: uint32(run.ScheduledAt / 1000), key: run.KeyHash, kind: index, idOffset: uint32(idOffset),
		busyMS: uint32(min(max(run.CompletedAt-begin-run.Waited, 0), math.MaxUint32))}
	for i, try := range run.Tries {
		if r.DueAt, r.StartedAt, r.EndedAt = try.DueAt, try.StartedAt, cmp.Or(try.EndedAt, run.CompletedAt); i < len(run.Tries)-1 {
			b.earlier = append(b.earlier, earlierTry{try, index})
		}
	}
	if workflow := run.Module + "/" + run.Target; kind.hasFile {
		// A corrected file has another content. The preview distinguishes files of the same name.
		r.job = xxhash.Sum64String(workflow + "\x00" + run.Labels["file"] + "\x00" + run.Arguments)
	} else {
		r.job = xxhash.Sum64String(workflow) ^ run.ArgumentsHash
	}
	b.records = append(b.records, r)
	if run.Period != 0 {
		if b.periods == nil {
			b.periods = map[uint32]uint64{}
		}
		b.periods[r.idOffset] = run.Period
	}
	for _, step := range run.UnknownSteps {
		b.unknown = append(b.unknown, UnknownOutcome{UnknownStep: step, RunID: run.Run})
	}
	for _, attempts := range run.Retried {
		index := internKind(&b.retriedKinds, &b.retriedIndex, Kind{Series: kind.Series, Queue: kind.Queue, Failure: attempts.Failure})
		for i := range min(len(attempts.At), len(attempts.Counts)) {
			b.retried = append(b.retried, retriedRecord{attempts.At[i], uint32(attempts.Counts[i]), index, uint32(idOffset)})
		}
	}
}

// finish returns the segment, without spare capacity.
func (b *builder) finish(ids string, pack *state.Pack) *segment {
	slices.SortFunc(b.records, func(x, y Record) int { return cmp.Compare(x.CreatedAt, y.CreatedAt) })
	return &segment{pack, ids, slices.Clone(b.kinds), slices.Clone(b.records), slices.Clone(b.earlier),
		slices.Clone(b.unknown), slices.Clone(b.retried), slices.Clone(b.retriedKinds), b.periods}
}

func kindOf(run *archive.Run, phase Phase) Kind {
	k := Kind{Series: Series{run.Module, run.Target, run.Schedule}, Phase: phase, Outcome: run.Outcome, Unhandled: run.UnhandledFailures > 0,
		hasFile: run.Labels["file"] != "" && run.Labels["trigger"] != "" && run.Parent == "", rerun: run.RerunAt != 0, legacy: len(run.Tries) == 0}
	k.HasEqualSuccess, k.closed = run.OtherKey, run.IsDismissed() || run.Successor != "" && !run.OtherKey
	k.hasSucceeded = k.Succeeded() || slices.ContainsFunc(run.Tries, func(try archive.Try) bool { return try.Result == state.ResultValue })
	k.Backlog = phase == Queued && (len(run.Tries) == 1 || run.Tries[len(run.Tries)-2].EndedAt != 0)
	k.hasChosenPeriod = run.HasChosenPeriod
	k.New = phase != Ended && len(run.Tries) == 1 && run.Tries[0].StartedAt == 0
	if run.Parent == "" {
		k.Queue = run.Labels[query.QueueLabel]
	}
	if run.Schedule != "" {
		k.backfills = run.Labels[state.BackfillLabel]
	}
	// Child runs inherit labels, and a run without arguments is not specific to its event.
	if run.Parent == "" && run.Schedule == "" && run.Arguments != "" {
		if name, ok := triggers.ParseWebhookCreator(run.By); ok {
			k.Webhook = name
		} else {
			k.Trigger = run.Labels["trigger"] != ""
		}
	}
	if run.Failure != nil {
		k.Failure = *run.Failure
	} else if k.legacy && phase == Ended && !k.Succeeded() && (run.Outcome != state.ResultCancelled.String() || run.RetryCancelled) {
		k.Failure.Task, _, _ = strings.Cut(run.Call, "(")
		if k.Failure.Type, _, _ = strings.Cut(run.Error, ":"); k.Failure.Type == "" || strings.Contains(k.Failure.Type, " ") {
			k.Failure.Type = run.Outcome
		}
	}
	return k
}
