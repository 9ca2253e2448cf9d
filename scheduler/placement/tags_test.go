package placement_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/why"
	"github.com/google/go-cmp/cmp"
)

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
			r := rig.New(t)
			r.OpenTagged("S1", c.provides, c.accepts)
			r.OpenTagged("S2", "gpu:a gpu:b gpu:true region:eu", "")
			submit := rig.SubmitRun(r.Store.View().WorkspaceByName("p", "w").ID, r.Now)
			submit.Requires = rig.TagSet(c.run)
			soft := r.Soft.Sessions["S1"]
			delete(r.Soft.Sessions, "S1") // so that the parent runs on S2
			parent := r.OK(submit).ExecutionID
			r.Soft.Sessions = map[string]query.SoftSession{"S1": soft}
			child := rig.Call("S2", parent, 1)
			child.Requires = rig.TagSet(c.step)
			id := r.OK(child).ExecutionID
			e := r.Execution(id)
			if got := e.Session == "S1"; got != c.placed {
				t.Errorf("placed %v, want %v", got, c.placed)
			}
			r.Step(&sessions.LoseSession{Session: "S2"})
			if e := r.Execution(id); e.Session == "" {
				if reason := query.NoSessionReason(r.Store.View(), e.Class()); (reason == "") != c.placed {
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
		setup func(r *rig.Rig)
	}{
		"": {"gpu:a", func(r *rig.Rig) { r.OpenTagged("S1", "gpu:a", ""); r.Occupy("S1", 8, 8) }},
		"no node serves " + flow + " in this workspace: deploy it, or start a node with --repo m. If a node has the module, 'coflux nodes' shows why it cannot be imported": {"", func(*rig.Rig) {}},
		"no node serves " + flow + ", although its module is served: 'coflux nodes' shows which targets are refused, and the code may be older or newer": {"", func(r *rig.Rig) {
			r.OpenTagged("S1", "", "")
			r.OK(&sessions.UpdateSession{Session: "S1", Targets: []state.DeclaredTarget{{Module: "m", Name: "other", Type: state.TypeTask}}})
		}},
		"the only nodes that serve " + flow + " are being stopped":                       {"", func(r *rig.Rig) { r.OpenTagged("S1", "", ""); r.MarkDraining("S1") }},
		"no node that serves " + flow + " provides gpu:a; available: gpu:b":              {"gpu:a", func(r *rig.Rig) { r.OpenTagged("S1", "gpu:b", "") }},
		"no node that serves " + flow + " provides gpu:a or gpu:b; available: region:eu": {"gpu:a gpu:b region:eu", func(r *rig.Rig) { r.OpenTagged("S1", "region:eu", "") }},
		"no node that serves " + flow + " provides all of gpu:a and region:eu":           {"gpu:a region:eu", func(r *rig.Rig) { r.OpenTagged("S1", "region:eu", ""); r.OpenTagged("S2", "gpu:a", "") }},
		"the nodes that serve " + flow + " accept only work that requires their tags (--accepts), but this execution requires none": {"",
			func(r *rig.Rig) { r.OpenTagged("S1", "", "gpu:a") }},
		"the nodes that serve " + flow + " and provide gpu:a accept only work that requires other tags too (--accepts)": {"gpu:a",
			func(r *rig.Rig) { r.OpenTagged("S1", "gpu:a", "region:eu") }},
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			w := r.Workspace()
			c.setup(r)
			submit := rig.SubmitRun(w, r.Now)
			submit.Requires = rig.TagSet(c.run)
			id := r.OK(submit).ExecutionID
			if got := query.NoSessionReason(r.Store.View(), r.Execution(id).Class()); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}

func TestInvalidTagsAreRefused(t *testing.T) {
	t.Parallel()
	tooManyTags := state.Tags{}
	for i := range 11 {
		tooManyTags[fmt.Sprint("t", i)] = []string{"x"}
	}
	r := rig.New(t)
	root := r.StartRoot()
	for name, tags := range map[string]state.Tags{
		"eleven tags": tooManyTags, "no name": {"": {"a"}}, "a name with a space": {"g p": {"a"}}, "a long name": {strings.Repeat("n", 21): {"a"}},
		"an empty value": {"gpu": {""}}, "a value with a comma": {"gpu": {"a,b"}}, "a long value": {"gpu": {strings.Repeat("v", 31)}},
		"eleven values": {"gpu": strings.Split(strings.Repeat("v", 11), "")},
	} {
		if err := query.CheckTags(tags); err == nil {
			t.Errorf("%s: accepted", name)
			continue
		}
		submit, step, session := rig.SubmitRun(r.Execution(root).Workspace, r.Now), rig.Call("S1", root, 1), rig.OpenRequest("S9", "N9", "1")
		submit.Requires, step.Requires, session.Accepts = tags, tags, tags
		for _, request := range []core.Request{submit, step, session} {
			r.Refused(core.CodeBadRequest, request)
		}
	}
	if err := query.CheckTags(state.Tags{"a-B_9": {"a-B_9"}, "off": {}}); err != nil {
		t.Error(err)
	}
}

func TestParseTags(t *testing.T) {
	t.Parallel()
	got, err := query.ParseTags([]string{"gpu", " region:eu", "region:us", "region:eu"})
	if diff := cmp.Diff(state.Tags{"gpu": {"true"}, "region": {"eu", "us"}}, got); diff != "" || err != nil {
		t.Error(err, diff)
	}
	for _, bad := range []string{"", ":", "gpu:", ":a", "a:b:c"} {
		if _, err := query.ParseTags([]string{bad}); err == nil {
			t.Errorf("%q was accepted", bad)
		}
	}
	if got, err := query.ParseTags(nil); got != nil || err != nil {
		t.Errorf("%v %v", got, err)
	}
}

// The cost of placement is proportional to the number of executions placed. A large backlog costs
// no more than a single execution, whether its executions share the same requirements or each
// requires a tag that no agent has.
func TestPlacementSkipsUnrunnableBacklog(t *testing.T) { // not parallel: it counts allocations
	measureAllocs := func(backlog int) float64 {
		r := rig.New(t)
		root := r.StartRoot()
		r.OpenTagged("S2", "gpu:a region:eu", "")
		r.OpenTagged("S3", "disk:ssd", "")
		ready := r.Soft
		r.Soft = query.Soft{}
		for n := 0; n < backlog; n += 100 {
			var batch []core.Request
			for i := range 100 {
				c := rig.Call("S1", root, int64(n+i+1))
				c.Requires = []state.Tags{
					{"gpu": {"b"}},
					{"gpu": {"b"}, "job": {fmt.Sprint(n, "-", i)}},
					{"job": {fmt.Sprint(n, "-", i)}},
					{"gpu": {"a"}, "job": {fmt.Sprint(n, "-", i)}},
				}[i%4]
				batch = append(batch, c)
			}
			r.Step(batch...)
		}
		last := rig.Call("S1", root, int64(backlog+1))
		last.Requires = state.Tags{"gpu": {"a", "z"}, "region": {"eu"}}
		id := r.OK(last).ExecutionID
		r.Soft = ready
		return testing.AllocsPerRun(20, func() {
			out := scheduler.Step(r.Store.Scratch(), core.Input{Now: r.Now, Random: r.IDs, Soft: r.Soft})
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
func startWithTwoNodes(r *rig.Rig) (root string) {
	r.Helper()
	r.OpenTagged("S1", "", "")
	request := rig.SubmitRun(r.Store.View().WorkspaceByName("p", "w").ID, r.Now)
	request.Durable = true
	root = r.OK(request).ExecutionID
	r.OpenTagged("S2", "gpu:a", "")
	return root
}

// sameNodeCall returns a task call with same_node=True.
func sameNodeCall(session, parent string, number int64) *calls.SubmitStep {
	c := rig.Call(session, parent, number)
	c.SameNode = true
	return c
}

func TestSameNode(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		before func(r *rig.Rig)
		call   func(c *calls.SubmitStep)
		after  func(r *rig.Rig)
		want   string // the call's final session, its result, or a substring of the reason it is waiting
	}{
		"another node is free":      {before: func(r *rig.Rig) { r.Occupy("S1", 7, 1) }, want: "S1"},
		"the node has no free slot": {before: func(r *rig.Rig) { r.Occupy("S1", 8, 1) }, want: "it will start when a slot is free on S1 (with same_node=True, only its caller's node is eligible)"},
		"a slot becomes free":       {before: func(r *rig.Rig) { r.Occupy("S1", 8, 1) }, after: func(r *rig.Rig) { r.Occupy("S1", 7, 1) }, want: "S1"},
		"the node lacks a tag":      {call: func(c *calls.SubmitStep) { c.Requires = rig.TagSet("gpu:a") }, want: "provides gpu:a (with same_node=True"},
		"the node is being stopped": {before: func(r *rig.Rig) { r.MarkDraining("S1") }, want: "S1"},
		"the node was restarted":    {before: func(r *rig.Rig) { r.Occupy("S1", 8, 1) }, after: func(r *rig.Rig) { restartNode(r, "S1") }, want: "S1b"},
		"the node is lost":          {before: func(r *rig.Rig) { r.Occupy("S1", 8, 1) }, after: func(r *rig.Rig) { r.OK(&sessions.LoseSession{Session: "S1"}) }, want: "abandoned"},
		"the node switches to another workspace": {before: func(r *rig.Rig) { r.Occupy("S1", 8, 1) }, after: func(r *rig.Rig) {
			r.OK(&sessions.OpenSession{Session: "S1b", Project: "p", Workspace: "other", Node: "node-S1", NodeName: "S1", Boot: "2", Slots: 8, Schema: state.Supported.MaxSchema()})
		}, want: "abandoned"},
		"the node is lost while running the task": {call: func(c *calls.SubmitStep) { c.Retries = &state.Retries{} }, after: func(r *rig.Rig) { r.OK(&sessions.LoseSession{Session: "S1"}) }, want: "abandoned"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			root := startWithTwoNodes(r)
			if c.before != nil {
				c.before(r)
			}
			request := sameNodeCall("S1", root, 1)
			if c.call != nil {
				c.call(request)
			}
			id, _ := state.ParseExecutionID(r.OK(request).ExecutionID)
			if c.after != nil {
				c.after(r)
			}
			r.Drain()
			e := r.Store.View().LatestAttempt(id.StepID())
			got := e.Session
			if e.Result != nil {
				got = e.Result.Type.String()
			} else if got == "" {
				got = why.NewExplainer(r.Store.View()).Cause(e, r.Now).Reason
			}
			if got != c.want && !strings.Contains(got, " "+c.want) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
	r := rig.New(t)
	flow := sameNodeCall("S1", r.StartRoot(), 1)
	flow.Type = state.TypeWorkflow
	r.Refused(core.CodeBadRequest, flow)
}

// restartNode restarts the node of a session.
func restartNode(r *rig.Rig, id string) {
	r.Helper()
	s := r.Store.View().Session(id)
	delete(r.Soft.Sessions, id)
	resp := r.OK(&sessions.OpenSession{Session: id + "b", Project: "p", Workspace: "w", Node: s.Node, NodeName: s.NodeName, Boot: s.Boot + "1", Slots: 8, Targets: s.Targets, Schema: state.Supported.MaxSchema()})
	r.MarkReady(id+"b", resp.WorkspaceID)
}

// A step that ran on a lost node runs again on the node where the run resumes, because its files
// are lost. After a suspension the step is reused, as is a step that must not run twice.
func TestSameNodeInDurableRun(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		interrupt    func(r *rig.Rig, root string)
		once, reused bool
	}{
		"lost":                {func(r *rig.Rig, _ string) { r.OK(&sessions.LoseSession{Session: "S1"}) }, false, false},
		"lost, restart=False": {func(r *rig.Rig, _ string) { r.OK(&sessions.LoseSession{Session: "S1"}) }, true, true},
		"suspended":           {func(r *rig.Rig, root string) { r.Occupy("S1", 8, 1); r.OK(rig.Suspend("S1", root)) }, false, true},
	} {
		r := rig.New(t)
		root := startWithTwoNodes(r)
		request := sameNodeCall("S1", root, 1)
		request.Once = c.once
		first := r.OK(request).ExecutionID
		r.OK(rig.ReportValue("S1", first, "1"))
		c.interrupt(r, root)
		r.Drain()
		if root = rig.Next(root, 1); r.Execution(root).Session != "S2" {
			t.Fatalf("%s: the run did not resume on S2: %+v", name, r.Execution(root))
		}
		request = sameNodeCall("S2", root, 1)
		request.Once = c.once
		if repeated := r.OK(request).ExecutionID; (repeated == first) != c.reused {
			t.Errorf("%s: the call returned %s, previously %s", name, repeated, first)
		}
	}
}
