package placement

import (
	"cmp"
	"container/heap"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// MaxLanes is the maximum number of an owner's jobs that compete in one class and priority. Newer
// jobs wait for older ones to empty their lanes, which keeps the cost of placement independent of
// the backlog.
const MaxLanes = 32

// openClass is a class whose executions are being placed.
type openClass struct {
	eligible []*candidate
	// accepts reports whether an execution is considered at all. If it is nil, all are.
	accepts func(*state.Execution) bool
	// done is set when no more executions of the class can be placed in this batch.
	done bool
	// moved is the number of executions that were moved behind a limit.
	moved int
	// skipped is the number of executions left in the queue for lack of memory, and lacksMemory
	// holds their demand kinds.
	skipped     int
	lacksMemory []demandKind
}

// lane is the unplaced part of a lane of the queue.
type lane struct {
	class *openClass
	head  *state.Execution
	// rank is a lower bound, because ranks only get worse during a batch.
	rank rank
	// unopened is shared by the lanes of an owner in the class. It points to the head of the first
	// lane that does not compete yet, or to nil.
	unopened **state.Execution
}

// fairQueue merges lanes in the order in which their executions should start.
type fairQueue struct {
	*shares
	levels []*level // one for each priority
}

// level is a heap of the lanes of one priority.
type level struct {
	priority int
	lanes    []*lane
}

func (l *level) Len() int      { return len(l.lanes) }
func (l *level) Swap(i, j int) { l.lanes[i], l.lanes[j] = l.lanes[j], l.lanes[i] }
func (l *level) Push(x any)    { l.lanes = append(l.lanes, x.(*lane)) }
func (l *level) Pop() any {
	l.lanes = l.lanes[:len(l.lanes)-1]
	return nil
}
func (l *level) Less(i, j int) bool {
	a, b := l.lanes[i], l.lanes[j]
	if order := a.rank.compare(b.rank); order != 0 {
		return order < 0
	}
	return compareQueued(a.head, b.head) < 0
}

// add adds the lanes of a class.
func (q *fairQueue) add(c state.Class, class *openClass) {
	for first := range q.view.Owners(c) {
		q.target(first)
		q.owners[first.Job.Owner] = true
		for n := 0; n < MaxLanes && first != nil; n++ {
			q.open(class, &first)
		}
	}
}

// open adds an owner's next lane that has an acceptable execution, if there is one.
func (q *fairQueue) open(class *openClass, unopened **state.Execution) {
	for *unopened != nil {
		head := q.firstAccepted(class, *unopened)
		if *unopened = q.view.NextLane(*unopened); head != nil {
			heap.Push(q.level(head.Priority), &lane{class: class, head: head, unopened: unopened})
			return
		}
	}
}

func (q *fairQueue) firstAccepted(class *openClass, e *state.Execution) *state.Execution {
	for e != nil && class.accepts != nil && !class.accepts(e) {
		e = q.view.NextInLane(e)
	}
	return e
}

func (q *fairQueue) level(priority int) *level {
	i := slices.IndexFunc(q.levels, func(l *level) bool { return l.priority == priority })
	if i < 0 {
		i, q.levels = len(q.levels), append(q.levels, &level{priority: priority})
	}
	return q.levels[i]
}

// first returns the lane whose head is next, or nil if none is left. Fair share picks a lane for
// each priority. Between priorities, only the head start and the waiting time count.
func (q *fairQueue) first() (first *lane) {
	for _, level := range q.levels {
		l := q.firstInLevel(level)
		if l != nil && (first == nil || cmp.Or(cmp.Compare(l.rank.ownerTurn, first.rank.ownerTurn), compareQueued(l.head, first.head)) < 0) {
			first = l
		}
	}
	return first
}

func (q *fairQueue) firstInLevel(level *level) *lane {
	for len(level.lanes) > 0 {
		l := level.lanes[0]
		if l.class.done {
			heap.Pop(level)
			continue
		}
		l.rank = q.rank(l.head, len(level.lanes) > 1)
		if heap.Fix(level, 0); level.lanes[0] == l {
			return l
		}
	}
	return nil
}

// advance moves past the head of l, which must be the lane returned by first. It reports whether
// the lane has another execution.
func (q *fairQueue) advance(l *lane) (backlog bool) {
	next := q.firstAccepted(l.class, q.view.NextInLane(l.head))
	if next == nil {
		q.drop(l)
		q.open(l.class, l.unopened)
		return false
	}
	l.head = next
	heap.Fix(q.level(next.Priority), 0)
	return true
}

// drop removes l, which must be the lane returned by first.
func (q *fairQueue) drop(l *lane) { heap.Pop(q.level(l.head.Priority)) }
