package replay_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/replay"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/oklog/ulid/v2"
)

const session = "S1"

// world is one durable run, with its child workflows, on the real scheduler, with one node. A seed determines the order in which
// threads run, requests are decided and replies arrive.
type world struct {
	t              *testing.T
	random         *rand.Rand
	store          *state.Store
	now            int64
	serves         map[state.Class]bool
	workspace, run string
	strict         bool
	code           program
	processes      []*process
	// oldDefaults keeps the workflow from declaring NoExemption. beforeUpgrade omits calls.OwesAll.
	oldDefaults, beforeUpgrade bool
	// inline makes most direct calls of tasks with effects inline.
	inline bool
	// modules has the module of each task that is not in "m". extra is declared besides the code.
	modules map[string]string
	extra   []state.DeclaredTarget

	// effects lists the effects and the decisions as statements, in the order in which they happened.
	effects         []string
	stops, warnings []*replay.Conflict
	stoppedRun      string // of the latest stop
}

func newWorld(t *testing.T, random *rand.Rand, code program, strict bool) *world {
	w := &world{t: t, random: random, store: state.New(), now: 1_700_000_000_000, strict: strict}
	w.workspace = w.ok(&sessions.OpenSession{Session: session, Project: "p", Workspace: "w", Node: "n", NodeName: "n", Boot: "1", Slots: 100, Schema: state.Supported.MaxSchema()}).WorkspaceID
	w.deploy(code)
	w.submit()
	return w
}

// submit starts a run, which replaces the world's previous one.
func (w *world) submit() {
	w.run = w.ok(&core.SubmitRun{RequestID: w.requestID(), Workspace: w.workspace, Module: "m", Target: "flow", Options: state.Options{Durable: true}}).RunID
}

// commit decides and applies a batch, and starts and kills processes accordingly.
func (w *world) commit(requests ...core.Request) []core.Reply {
	w.now++
	scratch := w.store.Scratch()
	soft := query.Soft{Sessions: map[string]query.SoftSession{session: {Serves: w.serves}}}
	out := scheduler.Step(scratch, core.Input{Now: w.now, Random: w.random, Soft: soft, Requests: requests})
	data, err := scratch.Entry(w.now).Encode()
	if err == nil {
		err = w.store.Apply(data)
	}
	if err != nil {
		w.t.Fatal(err)
	}
	v := w.store.View()
	for _, event := range out.Events {
		if event.Kind == core.EventAssigned {
			w.processes = append(w.processes, newProcess(w, v.Execution(event.Execution)))
		}
	}
	w.processes = slices.DeleteFunc(w.processes, func(p *process) bool { return v.Execution(p.execution.ID()).Result != nil })
	return out.Replies
}

func (w *world) ok[R any](r core.RequestFor[R]) R {
	w.t.Helper()
	reply := w.commit(r)[0]
	if reply.Err != nil {
		w.t.Fatalf("%T was refused: %v", r, reply.Err)
	}
	return reply.To(r).Response
}

func (w *world) requestID() string { return ulid.MustNew(uint64(w.now), nil).String() }

// deploy makes new processes run other code.
func (w *world) deploy(code program) {
	w.t.Logf("code: %q", code)
	targets := code.targets(strconv.FormatInt(w.now, 10))
	for i, target := range targets {
		targets[i].Module = cmp.Or(w.modules[target.Name], "m")
	}
	targets = append(targets, w.extra...)
	w.code, w.serves = code, map[state.Class]bool{}
	for _, target := range targets {
		w.serves[target.Class(w.workspace)] = true
	}
	w.ok(&sessions.UpdateSession{Session: session, Targets: targets})
}

func (w *world) rerun(r runs.RerunStep) {
	w.t.Logf("rerun: reuse %v, accept %v", r.Reuse, r.Accept)
	r.RequestID, r.Workspace, r.Step = w.requestID(), w.workspace, w.run+":1"
	w.ok(&r)
}

// result returns the result of the workflow's latest attempt, or nil.
func (w *world) result() *state.Result {
	return w.store.View().LatestAttempt(state.StepID{Run: w.run, Number: 1}).Result
}

// earlierStep returns the step of the earlier call of a conflict, or nil.
func (w *world) earlierStep(c *replay.Conflict) *state.Step {
	id, ok := state.ParseStepID(c.Step)
	if !ok {
		id = state.StepID{Run: w.stoppedRun, Number: c.Earlier.Step}
	}
	return w.store.View().Step(id)
}

// step performs one of the possible actions, and reports whether there was any. Time passes, and then
// holds time out, only if nothing else can happen.
func (w *world) step() bool {
	if w.performOne((*process).actions) {
		return true
	}
	w.now += 60_000
	w.commit()
	return w.performOne((*process).actions) || w.performOne((*process).timeouts)
}

func (w *world) performOne(list func(*process) []func()) bool {
	var actions []func()
	for _, p := range w.processes {
		actions = append(actions, list(p)...)
	}
	if len(actions) > 0 {
		pick(w.random, actions)()
	}
	return len(actions) > 0
}

// finish runs until the workflow has a result, and reports whether it has succeeded.
func (w *world) finish() bool {
	for steps := 0; w.step(); steps++ {
		if steps > 10_000 {
			w.t.Fatal("the run does not end")
		}
	}
	if w.result() == nil {
		w.t.Fatal("the run is stuck")
	}
	return w.result().Type == state.ResultValue
}

func pick[T any](random *rand.Rand, list []T) T { return list[random.IntN(len(list))] }

func formatCall(target string, arguments []state.Value) string {
	if len(arguments) == 0 {
		return target + "()"
	}
	return fmt.Sprintf("%s(%s)", target, strings.Trim(string(arguments[0].Data), `"`))
}
