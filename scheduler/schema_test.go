package scheduler_test

import (
	"reflect"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/membership"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
	"github.com/hashicorp/go-msgpack/v2/codec"
)

// The schema numbers of the previous release, and of two versions that do not exist yet.
const (
	previous = state.Baseline + iota
	next
	afterNext
)

// futureFormats are the formats of a version that does not exist yet: a request kind and a row
// field.
var futureFormats = &state.Formats{
	Schemas: map[string]int{"2.0.0": next, "3.0.0": afterNext},
	Tags: map[string]reflect.StructTag{
		"PauseWorkspace": `since:"2.0.0" feature:"pausing a workspace"`,
		"Run.Requires":   `since:"3.0.0" feature:"run tags"`,
	},
}

func newFutureFormatsRig(t *testing.T) *rig.Rig {
	r := rig.New(t)
	r.Store = state.NewWithFormats(futureFormats)
	return r
}

// A new feature also waits for an offline node, because that node would otherwise shut down when it
// rejoined. It does not wait for a removed node.
func TestNewFeatureWaitsForEveryNode(t *testing.T) {
	t.Parallel()
	r := newFutureFormatsRig(t)
	w := r.Workspace()
	r.OK(&membership.RecordMember{ID: "N1", Name: "a", Version: "3.0.0", Schema: afterNext})
	r.OK(&membership.RecordMember{ID: "N2", Name: "b", Version: "1.0.0", Schema: previous})
	r.OK(&membership.RecordMember{ID: "N3", Name: "c"}) // has reported nothing
	r.OK(&membership.RecordMember{ID: "N4", Name: "d", Version: "1.0.0", Schema: previous})
	r.OK(&membership.RemoveMember{ID: "N4"})
	worker := &sessions.OpenSession{Session: "S", Project: "p", Workspace: "w",
		Node: core.WorkerPrefix + "1", NodeName: "w1", Boot: "1", Schema: previous}
	r.OK(worker)
	pause := &workspaces.PauseWorkspace{RequestID: rig.ULIDAt(r.Now), Workspace: w}
	wantRefused := func(blockers string) {
		t.Helper()
		reply := r.Step(pause)[0]
		if reply.Err == nil || reply.Err.Code != core.CodeUpgradeNeeded || !strings.HasSuffix(reply.Err.Message, ": "+blockers) {
			t.Errorf("got %v, want a refusal that names %s", reply.Err, blockers)
		}
		r.WantSchema(previous)
	}
	wantRefused("b (1.0.0), c, worker w1")
	r.OK(&membership.RecordMember{ID: "N2", Name: "b", Version: "3.0.0", Schema: afterNext})
	wantRefused("c, worker w1")
	r.OK(&membership.RecordMember{ID: "N3", Name: "c", Version: "2.0.0", Schema: next})
	wantRefused("worker w1")
	r.OK(&sessions.LoseSession{Session: "S"})
	r.OK(pause)
	r.WantSchema(next)
	r.OK(&workspaces.ResumeWorkspace{RequestID: rig.ULIDAt(r.Now), Workspace: w})

	tagged := rig.SubmitRun(w, r.Now)
	tagged.Requires = state.Tags{"a": {"1"}}
	r.Refused(core.CodeUpgradeNeeded, tagged)
	r.OK(rig.SubmitRun(w, r.Now)) // a run without tags is unaffected
	r.WantSchema(next)
	r.OK(&membership.RecordMember{ID: "N3", Name: "c", Version: "3.0.0", Schema: afterNext})
	r.OK(tagged)
	r.WantSchema(afterNext)

	worker.Session, worker.Node = "S2", core.WorkerPrefix+"2"
	r.Refused(core.CodeUpgradeNeeded, worker)
	worker.Schema = afterNext
	r.OK(worker)
}

// If no new feature is used, the schema is raised only after a day, during which the mesh can still
// be downgraded.
func TestSchemaIsRaisedAfterADay(t *testing.T) {
	t.Parallel()
	r := newFutureFormatsRig(t)
	wantDue := func(want int) {
		t.Helper()
		if got := membership.SchemaDue(r.Store.View(), r.Now); got != want {
			t.Errorf("SchemaDue() = %d, want %d", got, want)
		}
		r.OK(&membership.RaiseSchema{})
		r.WantSchema(max(want, previous))
	}
	wantDue(0)
	r.OK(&membership.RecordMember{ID: "N1", Name: "a", Schema: afterNext})
	r.OK(&membership.RecordMember{ID: "N2", Name: "b", Schema: previous})
	r.Now += 2 * membership.SchemaRaiseDelay
	wantDue(0)
	r.OK(&membership.RecordMember{ID: "N2", Name: "b", Schema: next})
	r.Now += membership.SchemaRaiseDelay - 1
	wantDue(0)
	r.OK(&membership.RecordMember{ID: "N3", Name: "c", Schema: next}) // a new node does not reset the one-day period
	r.Now++
	wantDue(next)
	if got := r.Store.View().SchemaRelease(); got != "2.0.0" {
		t.Errorf("required release is %q", got)
	}
}

func TestRaiseSchemaNowWaitsOnlyForOlderNodes(t *testing.T) {
	t.Parallel()
	r := newFutureFormatsRig(t)
	r.OK(&membership.RecordMember{ID: "N1", Name: "a", Schema: next})
	r.Refused(core.CodeUpgradeNeeded, membership.RaiseSchemaNow())
	r.WantSchema(previous)
	r.OK(&membership.RecordMember{ID: "N1", Name: "a", Schema: afterNext})
	r.OK(membership.RaiseSchemaNow())
	r.WantSchema(afterNext)
}

func TestRequestFromNewerVersionIsRefused(t *testing.T) {
	t.Parallel()
	var data []byte
	e := scheduler.Envelope{Kind: 250, Body: []byte("?"), Schema: 1000, Feature: "alerts", Release: "9.0.0"}
	if err := codec.NewEncoderBytes(&data, scheduler.Wire).Encode(e); err != nil {
		t.Fatal(err)
	}
	unknown, err := scheduler.DecodeRequest(data)
	if err != nil {
		t.Fatal(err)
	}
	r := rig.New(t)
	r.OK(&membership.RecordMember{ID: "N1", Name: "a", Version: "1.0.0", Schema: previous})
	r.Refused(core.CodeUpgradeNeeded, unknown)
	if reply := r.Step(unknown)[0]; !strings.Contains(reply.Err.Message, "a (1.0.0)") {
		t.Error(reply.Err)
	}
}

func TestAgentsBeforeThePreviousReleaseAreRefused(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	r.OK(&membership.RaiseSchema{})
	worker := &sessions.OpenSession{Session: "S", Project: "p", Workspace: "w",
		Node: core.WorkerPrefix + "1", NodeName: "w1"}
	for schema, version := range map[int]string{0: "a build before version 0.1.0", 6: "version 0.5.0"} {
		worker.Schema = schema
		err := r.Step(worker)[0].Err
		if err == nil || !strings.HasPrefix(err.Message, "w1 runs "+version) {
			t.Fatalf("schema %d: got %v", schema, err)
		}
		if !strings.Contains(err.Message, "to "+state.BaselineRelease+" first, or stop them all") {
			t.Errorf("the refusal has no remedy: %v", err)
		}
	}
	worker.Schema = previous
	r.OK(worker)
}
