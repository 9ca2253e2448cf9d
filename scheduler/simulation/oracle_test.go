package simulation

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/connections"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/variables"
	"github.com/oklog/ulid/v2"
)

// oracle keeps its own model of the replies, and derives what must follow from them. It has no
// sweeps, queues or indexes: a cancellation or a loss takes effect immediately.
type oracle struct {
	execs      map[string]*oracleExec
	order      []string // execution IDs in creation order
	sessions   map[string]*oracleSession
	workspaces map[string]*oracleWorkspace // by ID
	byULID     map[string]string           // request -> run
	byKey      map[string]oracleKey
	runs       map[string]int // run -> steps
	runTags    map[string]state.Tags
	runMemo    map[string]bool
	inputs     map[string]*oracleInput
	// overtakeCounts counts, for each waiting job, the starts of other jobs' targets since its last
	// start.
	overtakeCounts map[string]map[string]int
	// runDurable marks the runs whose calls are identified by position.
	runDurable map[string]bool
	index      uint64
	time       int64
	view       *state.View // state after the turn being checked
	rates      simRates
	// checkpoints holds the checkpoints of each step and workspace, by name; "" means reset.
	checkpoints map[string]map[string]string
	variables   oracleVariables
	connections map[string]int64 // the expiry time of each open connection, by run
	// assets lists the projects that have used each asset since the last request to delete it.
	assets       map[string][]string
	blobKeyCache map[state.Row][]string
}

type oracleKey struct {
	run     string
	expires int64
}

type oracleSession struct {
	node, boot        string
	workspace         string
	lost, draining    bool
	provides, accepts state.Tags
	priorAssignments  int // assignments to an earlier, lost session with this ID
}

type oracleExec struct {
	id          string
	workspace   string
	number      int64 // request number
	parent      *oracleExec
	children    []*oracleExec
	due         int64
	session     string
	result      string
	node        string // the session's node
	exited      bool   // its process is known to have exited
	longLease   bool   // it has a longer lease than its session
	retries     *state.Retries
	previous    *oracleExec // the failed attempt that it follows
	retry       *oracleExec // the attempt that follows its failure or recurrence
	latestDue   int64       // latest due time allowed for a retry
	deferKey    string      // among calls that share this key, only the last one runs
	notBefore   int64       // earliest start, 0 = immediately
	link        *oracleExec // the execution whose outcome it shares
	workflow    bool        // it is a workflow call
	memoizesRun bool        // the run that it spawns is memoized
	// spawnedBy is the call that spawned this root execution's run; it counts as the parent.
	spawnedBy       *oracleExec
	cacheKey        string // shared by calls that may be cache hits for it
	maxAge          *int64 // max age of a cached value, nil = any
	createdAt       int64
	endedAt         int64 // when its result was reported
	becameDue       bool  // its due time has passed
	markedCancelled bool  // covered by a cancellation
	sessionLost     bool  // its session was lost
	cancelledTree   bool  // it was cancelled with all its descendants
	needs           map[string]map[string]bool
	memo            string
	// recurrent marks a recurrent step; delay is the time until its next attempt starts.
	recurrent bool
	delay     int64
	hits      map[int64]string // memo hits, by request number
	inputIDs  map[int64]string // inputs, by request number
	// waitAll lists the handles that must all finish before the execution starts, waitAny lists the
	// handles of which only one must finish, and refs lists the handles that its value refers to.
	waitAll, waitAny, refs []string
	waiting                bool // blocked on waitAll or waitAny
	// durable means that the execution is resumed after a loss. losses counts consecutive losses
	// without progress, and recurrenceStart is the attempt with which its recurrence started.
	durable, resumed        bool
	losses, recurrenceStart int
	once, wasLost           bool        // once: it is not called again after a loss; wasLost: it was lost
	replays                 *oracleExec // the interrupted attempt whose failed calls stay failed
	aborted                 bool        // its agent received an abort event because it is suspended
	keeper                  oracleKeeper
	// inlineIn is the step that runs it in its own process, and host the attempt that has started it.
	inlineIn            string
	host                *oracleExec
	hasEndedInlineCalls bool
}

func newOracle() *oracle {
	return &oracle{execs: map[string]*oracleExec{}, sessions: map[string]*oracleSession{}, workspaces: map[string]*oracleWorkspace{}, byULID: map[string]string{},
		byKey: map[string]oracleKey{}, runs: map[string]int{}, runTags: map[string]state.Tags{}, runMemo: map[string]bool{}, runDurable: map[string]bool{}, inputs: map[string]*oracleInput{}, rates: simRates{},
		checkpoints: map[string]map[string]string{}, overtakeCounts: map[string]map[string]int{}, variables: newOracleVariables(), connections: map[string]int64{},
		assets: map[string][]string{}, blobKeyCache: map[state.Row][]string{}}
}

// resultText formats a result for comparison.
func resultText(r *state.Result) string {
	text := r.Type.String()
	if r.Link != "" {
		return text + " " + r.Link
	}
	if r.Value != nil {
		text += " " + string(r.Value.Data)
	}
	if r.Error != nil {
		message, _, _ := strings.Cut(r.Error.Message, ". It was using ") // drop the amount of memory
		text += " " + message
	}
	return text
}

// check verifies and records one committed turn.
func (o *oracle) check(t *turn, v *state.View) error {
	if v.Index() != o.index+1 || v.Time() < o.time {
		return fmt.Errorf("index %d after %d, time %d after %d", v.Index(), o.index, v.Time(), o.time)
	}
	o.index, o.time, o.view = v.Index(), v.Time(), v
	for i, reply := range t.out.Replies {
		r := t.batch[i].request
		if handled, err := o.checkPackReply(t, r, reply); err != nil {
			return fmt.Errorf("%s %+v returned %+v %v: %w", scheduler.Name(r), r, reply.Response, reply.Err, err)
		} else if handled {
			continue
		}
		if handled, err := o.checkAssetReply(r, reply); err != nil {
			return fmt.Errorf("%s %+v returned %+v %v: %w", scheduler.Name(r), r, reply.Response, reply.Err, err)
		} else if handled {
			continue
		}
		if handled, err := o.checkLeaseReply(r, reply, t.now); err != nil {
			return fmt.Errorf("%s %+v returned %+v %v: %w", scheduler.Name(r), r, reply.Response, reply.Err, err)
		} else if handled {
			o.endInlineCalls(t.now)
			o.releaseVariables() // a run ends with its lease
			continue
		}
		if err := o.checkReply(r, reply, t.now); err != nil {
			return fmt.Errorf("%s %+v returned %+v %v: %w", scheduler.Name(r), r, reply.Response, reply.Err, err)
		}
		o.endInlineCalls(t.now)
		o.releaseVariables()
	}
	if err := o.compare(t, v); err != nil {
		return err // further checks need the model to match
	}
	return errors.Join(o.checkPlacement(t, v), o.checkReasons(v), o.compareInputs(t, v), o.compareAssets(v), o.compareCheckpoints(v), o.compareVariables(v))
}

func (o *oracle) checkReply(r core.Request, reply core.Reply, now int64) error {
	switch r := r.(type) {
	case *core.SubmitRun:
		return o.submitRun(r, reply, now)
	case *calls.SubmitStep:
		return o.submitStep(r, reply, now)
	case *calls.RecordInline:
		return o.recordInline(r, reply, now)
	case *connections.OpenConnection:
		return o.openConnection(r, reply, now)
	case *connections.SubmitCalls:
		return o.submitCalls(r, reply, now)
	case *connections.CloseConnection:
		if o.execs[r.Run+":1:1"].result == "" || o.view.Connection(r.Run) == nil { // a packed run's connection expires instead
			o.closeConnection(r.Run)
		}
	case *runs.RerunStep:
		return o.rerun(r, reply, now)
	case *executions.ReportResult:
		return o.report(r, reply, now)
	case *executions.Suspend:
		return o.recordSuspension(r, reply, now)
	case *executions.KeepLimits:
		return o.recordKeepLimits(r, reply)
	case *runs.Cancel:
		e := o.execs[r.Execution]
		if known := e != nil && e.workspace == r.Workspace && o.live(r.Workspace); known != (reply.Err == nil) {
			return errors.New("a cancel must be refused if and only if the execution is unknown in the workspace")
		} else if known {
			o.cancel(e)
		}
	case *runs.CancelHandles:
		return o.cancelHandles(r, reply)
	case *calls.SubmitInput:
		return o.submitInput(r, reply)
	case *calls.RespondInput:
		return o.recordResponse(r.Input, r.RequestID, "value "+string(r.Value.Data), reply, now)
	case *calls.DismissInput:
		return o.recordResponse(r.Input, r.RequestID, "dismissed", reply, now)
	case *variables.ReadVariable:
		return o.useVariable(r.Session, r.Execution, r.Name, r.Number, r.Peek, "", reply)
	case *variables.WriteVariable:
		return o.useVariable(r.Session, r.Execution, r.Name, r.Number, false, string(r.Value.Data), reply)
	case *calls.AddDependency:
		return o.recordDependency(r, reply)
	case *sessions.OpenSession:
		return o.recordOpen(r, reply)
	case *sessions.UpdateSession:
		s := o.sessions[r.Session]
		if (s == nil || s.lost) != (reply.Err != nil) {
			return errors.New("an update must be refused if and only if the session is lost")
		}
		if s != nil {
			s.draining = s.draining || r.Draining
		}
	case *sessions.LoseSession:
		if o.sessions[r.Session] != nil {
			o.loseSession(r.Session)
		}
	default:
		return o.checkWorkspaceReply(r, reply, now)
	}
	return nil
}

func expired(request string, now int64) bool {
	id, _ := ulid.ParseStrict(request)
	age := now - int64(id.Time())
	return age >= core.RequestWindow || age < -core.RequestWindow
}

// underCancellation reports whether the execution, or an ancestor within the workspace, was ever
// cancelled with its descendants.
func (e *oracleExec) underCancellation(workspace string) bool {
	return e != nil && e.workspace == workspace && (e.cancelledTree || e.parent.underCancellation(workspace))
}

func runOf(execution string) string {
	run, _, _ := strings.Cut(execution, ":")
	return run
}

func (o *oracle) report(r *executions.ReportResult, reply core.Reply, now int64) error {
	e, code := o.authorize(r.Session, r.Execution)
	if e == nil {
		return expectRefusal(reply, code)
	}
	if reply.Err != nil {
		return errors.New("an authorized session was refused")
	}
	o.recordResult(e, &r.Result, now)
	return nil
}

func (o *oracle) recordResult(e *oracleExec, r *state.Result, now int64) {
	switch {
	case e.result != "":
	case e.markedCancelled:
		e.result = "cancelled"
	default:
		e.result = resultText(r)
		e.endedAt = now
		if r.Value != nil {
			e.refs = referencedIDs(r.Value)
		}
		if !o.recordLoss(e, r, now) {
			o.recordFailure(e, r, now)
		}
		o.recordRecurrence(e, r, now)
		if r.Type == state.ResultTimeout || e.result == "cancelled" {
			for e.markDescendantsCancelled(); e.previous != nil && (e.previous.result == "suspended" || e.previous.resumed); {
				e = e.previous
				e.markDescendantsCancelled()
			}
		}
	}
}

func (o *oracle) cancelHandles(r *runs.CancelHandles, reply core.Reply) error {
	caller, code := o.authorize(r.Session, r.Execution)
	if err := expectRefusal(reply, code); err != nil || code != "" {
		return err
	}
	for _, h := range r.Handles {
		if o.cancelInput(caller, h) {
			continue
		}
		if e := o.execs[h]; e != nil && o.workspaces[e.workspace].project == o.workspaces[caller.workspace].project {
			o.cancel(e)
		}
	}
	return nil
}

func (o *oracle) cancel(e *oracleExec) {
	if e == nil {
		return
	}
	for e.previous != nil {
		e = e.previous
	}
	for n := attempt(e.id) - 1; n > 0 && o.runDurable[runOf(e.id)] && !e.workflow; n-- { // it may have taken over the calls of earlier attempts
		if earlier := o.execs[fmt.Sprint(step(e.id), ":", n)]; earlier != nil && earlier.workspace == e.workspace {
			if earlier.recurrenceStart != e.recurrenceStart {
				break
			}
			earlier.markDescendantsCancelled()
		}
	}
	for ; e != nil; e = e.retry { // successive attempts are one call
		if e.result == "" {
			e.result = "cancelled"
		}
		e.markDescendantsCancelled()
		if e.link != nil && e.link.spawnedBy == e {
			o.cancel(e.link)
			for _, c := range e.children { // every attempt of the root, however it was created
				if c.result == "" && c.spawnedBy == e && c.workspace == e.workspace {
					c.result = "cancelled"
				}
			}
		}
	}
}

func (e *oracleExec) markDescendantsCancelled() {
	e.cancelledTree = true
	for _, c := range e.children {
		if c.workspace == e.workspace {
			c.markedCancelled = c.markedCancelled || c.result == ""
			c.markDescendantsCancelled()
		}
	}
}

func (o *oracle) anyExecution(rng *rand.Rand) string {
	if len(o.order) == 0 {
		return ""
	}
	return o.order[rng.IntN(len(o.order))]
}

// unfinished lists the executions that have no result.
func (o *oracle) unfinished() string {
	var out []string
	for _, id := range o.order {
		if o.execs[id].result == "" {
			out = append(out, id)
		}
	}
	return strings.Join(out, " ")
}
