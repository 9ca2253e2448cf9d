package scheduler

import (
	"fmt"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/google/go-cmp/cmp"
)

// openTagged opens a session with tags, written in the user-facing syntax, and marks it ready.
func (r *rig) openTagged(id, provides, accepts string) {
	r.Helper()
	resp := r.ok(&OpenSession{Session: id, Project: "p", Workspace: "w", Node: "node-" + id, NodeName: id, Boot: "1", Slots: 8, Schema: state.Introduced.MaxSchema(),
		Targets:  []state.DeclaredTarget{{Module: "m", Name: "flow", Type: state.TypeWorkflow}, {Module: "m", Name: "task", Type: state.TypeTask}},
		Provides: tagSet(provides), Accepts: tagSet(accepts)})
	r.markReady(id, resp.WorkspaceID)
}

// tagSet parses space-separated tags; "name:" is a name without values.
func tagSet(text string) state.Tags {
	tags := state.Tags{}
	for _, part := range strings.Fields(text) {
		name, value, _ := strings.Cut(part, ":")
		tags[name] = append(tags[name], strings.Fields(value)...)
	}
	return tags
}

// Semantics 6.2.
func TestTagMatching(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		provides, accepts, run, step string
		placed                       bool
	}{
		"no tags":                              {"", "", "", "", true},
		"provides extra tags":                  {"gpu:a region:eu", "", "", "", true},
		"the run's tag":                        {"gpu:a", "", "gpu:a", "", true},
		"the step's tag":                       {"gpu:a", "", "", "gpu:a", true},
		"one of the run's values":              {"gpu:b", "", "gpu:a gpu:b", "", true},
		"one of the node's values":             {"gpu:c gpu:b", "", "gpu:a gpu:b", "", true},
		"required tag is missing":              {"", "", "gpu:a", "", false},
		"different value":                      {"gpu:b", "", "gpu:a", "", false},
		"same value on a different tag":        {"region:a", "", "gpu:a", "", false},
		"case matters":                         {"GPU:a", "", "gpu:a", "", false},
		"a prefix does not match":              {"gp:a gpu:aa", "", "gpu:a", "", false},
		"true is not a wildcard":               {"gpu:a", "", "gpu:true", "", false},
		"one of two tags":                      {"gpu:a", "", "gpu:a region:eu", "", false},
		"both tags":                            {"gpu:a region:eu", "", "gpu:a", "region:eu", true},
		"the step's list replaces the run's":   {"gpu:b", "", "gpu:a", "gpu:b", true},
		"the lists are not merged":             {"gpu:a", "", "gpu:a", "gpu:b", false},
		"an empty list removes the tag":        {"", "", "gpu:a", "gpu:", true},
		"removes only that tag":                {"", "", "gpu:a region:eu", "gpu:", false},
		"an accepted tag is required":          {"", "gpu:a", "gpu:a", "", true},
		"an accepted tag is not required":      {"", "gpu:a", "", "", false},
		"accepts another value":                {"gpu:b", "gpu:a", "gpu:b", "", false},
		"one of the accepted values":           {"", "gpu:a gpu:b", "gpu:b", "", true},
		"all accepted tags are needed":         {"", "gpu:a region:eu", "gpu:a", "", false},
		"accepts one tag and provides another": {"region:eu", "gpu:a", "gpu:a region:eu", "", true},
		"a cleared tag is not required":        {"", "gpu:a", "gpu:a", "gpu:", false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			r.openTagged("S1", c.provides, c.accepts)
			r.openTagged("S2", "gpu:a gpu:b gpu:true region:eu", "")
			submit := submitRun(r.store.View().WorkspaceByName("p", "w").ID, r.now)
			submit.Requires = tagSet(c.run)
			soft := r.soft.Sessions["S1"]
			delete(r.soft.Sessions, "S1") // so that the parent runs on S2
			parent := r.ok(submit).ExecutionID
			r.soft.Sessions = map[string]SoftSession{"S1": soft}
			child := call("S2", parent, 1)
			child.Requires = tagSet(c.step)
			id := r.ok(child).ExecutionID
			e := r.execution(id)
			if got := e.Session == "S1"; got != c.placed {
				t.Errorf("placed %v, want %v", got, c.placed)
			}
			r.step(&LoseSession{Session: "S2"})
			if e := r.execution(id); e.Session == "" {
				if reason := NoSessionReason(r.store.View(), e.Class()); (reason == "") != c.placed {
					t.Errorf("the reason is %q", reason)
				}
			}
		})
	}
}

func TestNoSessionReasons(t *testing.T) {
	t.Parallel()
	const flow = "the workflow m/flow"
	for want, c := range map[string]struct {
		run   string
		setup func(r *rig)
	}{
		"": {"gpu:a", func(r *rig) { r.openTagged("S1", "gpu:a", ""); r.occupy("S1", 8, 8) }},
		"no node serves " + flow + " in this workspace: deploy it, or start a node with --repo m. If a node has the module, 'coflux nodes' shows why it cannot be imported": {"", func(*rig) {}},
		"no node serves " + flow + ", although its module is served: 'coflux nodes' shows which targets are refused, and the code may be older or newer": {"", func(r *rig) {
			r.openTagged("S1", "", "")
			r.ok(&UpdateSession{Session: "S1", Targets: []state.DeclaredTarget{{Module: "m", Name: "other", Type: state.TypeTask}}})
		}},
		"the only nodes that serve " + flow + " are being stopped":                       {"", func(r *rig) { r.openTagged("S1", "", ""); r.markDraining("S1") }},
		"no node that serves " + flow + " provides gpu:a; available: gpu:b":              {"gpu:a", func(r *rig) { r.openTagged("S1", "gpu:b", "") }},
		"no node that serves " + flow + " provides gpu:a or gpu:b; available: region:eu": {"gpu:a gpu:b region:eu", func(r *rig) { r.openTagged("S1", "region:eu", "") }},
		"no node that serves " + flow + " provides all of gpu:a and region:eu":           {"gpu:a region:eu", func(r *rig) { r.openTagged("S1", "region:eu", ""); r.openTagged("S2", "gpu:a", "") }},
		"the nodes that serve " + flow + " accept only work that requires their tags (--accepts), but this execution requires none": {"",
			func(r *rig) { r.openTagged("S1", "", "gpu:a") }},
		"the nodes that serve " + flow + " and provide gpu:a accept only work that requires other tags too (--accepts)": {"gpu:a",
			func(r *rig) { r.openTagged("S1", "gpu:a", "region:eu") }},
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			w := r.workspace()
			c.setup(r)
			submit := submitRun(w, r.now)
			submit.Requires = tagSet(c.run)
			id := r.ok(submit).ExecutionID
			if got := NoSessionReason(r.store.View(), r.execution(id).Class()); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}

func (r *rig) markDraining(id string) {
	r.Helper()
	r.ok(&UpdateSession{Session: id, Targets: r.store.View().Session(id).Targets, Draining: true})
}

func TestInvalidTagsAreRefused(t *testing.T) {
	t.Parallel()
	tooManyTags := state.Tags{}
	for i := range 11 {
		tooManyTags[fmt.Sprint("t", i)] = []string{"x"}
	}
	r := newRig(t)
	root := r.startRoot()
	for name, tags := range map[string]state.Tags{
		"eleven tags": tooManyTags, "no name": {"": {"a"}}, "a name with a space": {"g p": {"a"}}, "a long name": {strings.Repeat("n", 21): {"a"}},
		"an empty value": {"gpu": {""}}, "a value with a comma": {"gpu": {"a,b"}}, "a long value": {"gpu": {strings.Repeat("v", 31)}},
		"eleven values": {"gpu": strings.Split(strings.Repeat("v", 11), "")},
	} {
		if err := CheckTags(tags); err == nil {
			t.Errorf("%s: accepted", name)
			continue
		}
		submit, step, session := submitRun(r.execution(root).Workspace, r.now), call("S1", root, 1), openRequest("S9", "N9", "1")
		submit.Requires, step.Requires, session.Accepts = tags, tags, tags
		for _, request := range []Request{submit, step, session} {
			r.refused(CodeBadRequest, request)
		}
	}
	if err := CheckTags(state.Tags{"a-B_9": {"a-B_9"}, "off": {}}); err != nil {
		t.Error(err)
	}
}

func TestParseTags(t *testing.T) {
	t.Parallel()
	got, err := ParseTags([]string{"gpu", " region:eu", "region:us", "region:eu"})
	if diff := cmp.Diff(state.Tags{"gpu": {"true"}, "region": {"eu", "us"}}, got); diff != "" || err != nil {
		t.Error(err, diff)
	}
	for _, bad := range []string{"", ":", "gpu:", ":a", "a:b:c"} {
		if _, err := ParseTags([]string{bad}); err == nil {
			t.Errorf("%q was accepted", bad)
		}
	}
	if got, err := ParseTags(nil); got != nil || err != nil {
		t.Errorf("%v %v", got, err)
	}
}

// The cost of placement is proportional to the number of executions placed. A large backlog costs
// no more than a single execution, whether its executions share the same requirements or each
// requires a tag that no agent has.
func TestPlacementSkipsUnrunnableBacklog(t *testing.T) { // not parallel: it counts allocations
	measureAllocs := func(backlog int) float64 {
		r := newRig(t)
		root := r.startRoot()
		r.openTagged("S2", "gpu:a region:eu", "")
		r.openTagged("S3", "disk:ssd", "")
		ready := r.soft
		r.soft = Soft{}
		for n := 0; n < backlog; n += 100 {
			var batch []Request
			for i := range 100 {
				c := call("S1", root, int64(n+i+1))
				c.Requires = []state.Tags{
					{"gpu": {"b"}},
					{"gpu": {"b"}, "job": {fmt.Sprint(n, "-", i)}},
					{"job": {fmt.Sprint(n, "-", i)}},
					{"gpu": {"a"}, "job": {fmt.Sprint(n, "-", i)}},
				}[i%4]
				batch = append(batch, c)
			}
			r.step(batch...)
		}
		last := call("S1", root, int64(backlog+1))
		last.Requires = state.Tags{"gpu": {"a", "z"}, "region": {"eu"}}
		id := r.ok(last).ExecutionID
		r.soft = ready
		return testing.AllocsPerRun(20, func() {
			out := Step(r.store.Scratch(), Input{Now: r.now, Random: r.ids, Soft: r.soft})
			if len(out.Events) != 1 || out.Events[0].Session != "S2" || out.Events[0].Execution.String() != id {
				t.Errorf("placed %v", out.Events)
			}
		})
	}
	smallBacklogAllocs, largeBacklogAllocs := measureAllocs(100), measureAllocs(5_000)
	if largeBacklogAllocs > 2*smallBacklogAllocs {
		t.Errorf("placement takes %.0f allocations with a backlog of 5,000, and %.0f with 100", largeBacklogAllocs, smallBacklogAllocs)
	}
}

// startWithTwoNodes starts a durable run on S1, although S2 could run it too. Only S2 has the tag
// gpu.
func (r *rig) startWithTwoNodes() (root string) {
	r.Helper()
	r.openTagged("S1", "", "")
	request := submitRun(r.store.View().WorkspaceByName("p", "w").ID, r.now)
	request.Durable = true
	root = r.ok(request).ExecutionID
	r.openTagged("S2", "gpu:a", "")
	return root
}

// sameNodeCall returns a task call with same_node=True.
func sameNodeCall(session, parent string, number int64) *SubmitStep {
	c := call(session, parent, number)
	c.SameNode = true
	return c
}

func TestSameNode(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		before func(r *rig)
		call   func(c *SubmitStep)
		after  func(r *rig)
		want   string // the call's final session, its result, or a substring of the reason it is waiting
	}{
		"another node is free":      {before: func(r *rig) { r.occupy("S1", 7, 1) }, want: "S1"},
		"the node has no free slot": {before: func(r *rig) { r.occupy("S1", 8, 1) }, want: "it will start when a slot is free on S1 (with same_node=True, only its caller's node is eligible)"},
		"a slot becomes free":       {before: func(r *rig) { r.occupy("S1", 8, 1) }, after: func(r *rig) { r.occupy("S1", 7, 1) }, want: "S1"},
		"the node lacks a tag":      {call: func(c *SubmitStep) { c.Requires = tagSet("gpu:a") }, want: "provides gpu:a (with same_node=True"},
		"the node is being stopped": {before: func(r *rig) { r.markDraining("S1") }, want: "S1"},
		"the node was restarted":    {before: func(r *rig) { r.occupy("S1", 8, 1) }, after: func(r *rig) { r.restartNode("S1") }, want: "S1b"},
		"the node is lost":          {before: func(r *rig) { r.occupy("S1", 8, 1) }, after: func(r *rig) { r.ok(&LoseSession{Session: "S1"}) }, want: "abandoned"},
		"the node switches to another workspace": {before: func(r *rig) { r.occupy("S1", 8, 1) }, after: func(r *rig) {
			r.ok(&OpenSession{Session: "S1b", Project: "p", Workspace: "other", Node: "node-S1", NodeName: "S1", Boot: "2", Slots: 8, Schema: state.Introduced.MaxSchema()})
		}, want: "abandoned"},
		"the node is lost while running the task": {call: func(c *SubmitStep) { c.Retries = &state.Retries{} }, after: func(r *rig) { r.ok(&LoseSession{Session: "S1"}) }, want: "abandoned"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			root := r.startWithTwoNodes()
			if c.before != nil {
				c.before(r)
			}
			request := sameNodeCall("S1", root, 1)
			if c.call != nil {
				c.call(request)
			}
			id, _ := state.ParseExecutionID(r.ok(request).ExecutionID)
			if c.after != nil {
				c.after(r)
			}
			r.drain()
			e := r.store.View().LatestAttempt(id.StepID())
			got := e.Session
			if e.Result != nil {
				got = e.Result.Type.String()
			} else if got == "" {
				got = NewExplainer(r.store.View()).cause(e, r.now).Reason
			}
			if got != c.want && !strings.Contains(got, " "+c.want) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
	r := newRig(t)
	flow := sameNodeCall("S1", r.startRoot(), 1)
	flow.Type = state.TypeWorkflow
	r.refused(CodeBadRequest, flow)
}

// restartNode restarts the node of a session.
func (r *rig) restartNode(id string) {
	r.Helper()
	s := r.store.View().Session(id)
	delete(r.soft.Sessions, id)
	resp := r.ok(&OpenSession{Session: id + "b", Project: "p", Workspace: "w", Node: s.Node, NodeName: s.NodeName, Boot: s.Boot + "1", Slots: 8, Targets: s.Targets, Schema: state.Introduced.MaxSchema()})
	r.markReady(id+"b", resp.WorkspaceID)
}

// A step that ran on a lost node runs again on the node where the run resumes, because its files
// are lost. After a suspension the step is reused, as is a step that must not run twice.
func TestSameNodeInDurableRun(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		interrupt    func(r *rig, root string)
		once, reused bool
	}{
		"lost":                {func(r *rig, _ string) { r.ok(&LoseSession{Session: "S1"}) }, false, false},
		"lost, restart=False": {func(r *rig, _ string) { r.ok(&LoseSession{Session: "S1"}) }, true, true},
		"suspended":           {func(r *rig, root string) { r.occupy("S1", 8, 1); r.ok(suspend("S1", root)) }, false, true},
	} {
		r := newRig(t)
		root := r.startWithTwoNodes()
		request := sameNodeCall("S1", root, 1)
		request.Once = c.once
		first := r.ok(request).ExecutionID
		r.ok(reportValue("S1", first, "1"))
		c.interrupt(r, root)
		r.drain()
		if root = next(root, 1); r.execution(root).Session != "S2" {
			t.Fatalf("%s: the run did not resume on S2: %+v", name, r.execution(root))
		}
		request = sameNodeCall("S2", root, 1)
		request.Once = c.once
		if repeated := r.ok(request).ExecutionID; (repeated == first) != c.reused {
			t.Errorf("%s: the call returned %s, previously %s", name, repeated, first)
		}
	}
}
