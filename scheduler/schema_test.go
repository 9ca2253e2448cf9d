package scheduler

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/hashicorp/go-msgpack/v2/codec"
)

// futureFormats are the formats of a version that does not exist yet: a request kind and a row
// field.
var futureFormats = state.Formats{
	{Schema: 2, Release: "0.2.0", Feature: "pausing a workspace", Request: "pause_workspace"},
	{Schema: 3, Release: "0.3.0", Feature: "run tags", Table: state.TableRuns, Field: "Requires"},
}

// A format entry that names a nonexistent request would not gate anything.
func TestIntroducedRequestsExist(t *testing.T) {
	t.Parallel()
	for _, f := range slices.Concat(state.Introduced, futureFormats) {
		found := f.Request == ""
		for _, k := range kinds {
			found = found || k.name == f.Request && (f.Field == "" || hasField(reflect.TypeOf(k.newRequest()).Elem(), f.Field))
		}
		if !found {
			t.Errorf("%s: request %s with field %q does not exist", f.Feature, f.Request, f.Field)
		}
	}
}

func hasField(typ reflect.Type, path string) bool {
	for name := range strings.SplitSeq(path, ".") {
		for typ.Kind() == reflect.Slice || typ.Kind() == reflect.Pointer {
			typ = typ.Elem()
		}
		field, found := typ.FieldByName(name)
		if !found {
			return false
		}
		typ = field.Type
	}
	return true
}

func newFutureFormatsRig(t *testing.T) *rig {
	r := newRig(t)
	r.store = state.NewWithFormats(futureFormats)
	return r
}

func (r *rig) wantSchema(want int) {
	r.Helper()
	if got := r.store.View().Schema(); got != want {
		r.Errorf("the schema number is %d, want %d", got, want)
	}
}

// A new feature also waits for an offline node, because that node would otherwise shut down when it
// rejoined. It does not wait for a removed node.
func TestNewFeatureWaitsForEveryNode(t *testing.T) {
	t.Parallel()
	r := newFutureFormatsRig(t)
	w := r.workspace()
	r.ok(&RecordMember{ID: "N1", Name: "a", Version: "0.3.0", Schema: 3})
	r.ok(&RecordMember{ID: "N2", Name: "b", Version: "0.1.0", Schema: 1})
	r.ok(&RecordMember{ID: "N3", Name: "c"}) // has reported nothing
	r.ok(&RecordMember{ID: "N4", Name: "d", Version: "0.1.0", Schema: 1})
	r.ok(&RemoveMember{ID: "N4"})
	worker := &OpenSession{Session: "S", Project: "p", Workspace: "w", Node: WorkerPrefix + "1", NodeName: "w1", Boot: "1", Schema: 1}
	r.ok(worker)
	pause := &PauseWorkspace{RequestID: ulidAt(r.now), Workspace: w}
	wantRefused := func(blockers string) {
		t.Helper()
		reply := r.step(pause)[0]
		if reply.Err == nil || reply.Err.Code != CodeUpgradeNeeded || !strings.HasSuffix(reply.Err.Message, ": "+blockers) {
			t.Errorf("got %v, want a refusal that names %s", reply.Err, blockers)
		}
		r.wantSchema(1)
	}
	wantRefused("b (0.1.0), c, worker w1")
	r.ok(&RecordMember{ID: "N2", Name: "b", Version: "0.3.0", Schema: 3})
	wantRefused("c, worker w1")
	r.ok(&RecordMember{ID: "N3", Name: "c", Version: "0.2.0", Schema: 2})
	wantRefused("worker w1")
	r.ok(&LoseSession{Session: "S"})
	r.ok(pause)
	r.wantSchema(2)
	r.ok(&ResumeWorkspace{RequestID: ulidAt(r.now), Workspace: w})

	tagged := submitRun(w, r.now)
	tagged.Requires = state.Tags{"a": {"1"}}
	r.refused(CodeUpgradeNeeded, tagged)
	r.ok(submitRun(w, r.now)) // a run without tags is unaffected
	r.wantSchema(2)
	r.ok(&RecordMember{ID: "N3", Name: "c", Version: "0.3.0", Schema: 3})
	r.ok(tagged)
	r.wantSchema(3)

	worker.Session, worker.Node = "S2", WorkerPrefix+"2"
	r.refused(CodeUpgradeNeeded, worker)
	worker.Schema = 3
	r.ok(worker)
}

// If no new feature is used, the schema is raised only after a day, during which the mesh can still
// be downgraded.
func TestSchemaIsRaisedAfterADay(t *testing.T) {
	t.Parallel()
	r := newFutureFormatsRig(t)
	wantDue := func(want int) {
		t.Helper()
		if got := SchemaDue(r.store.View(), r.now); got != want {
			t.Errorf("SchemaDue() = %d, want %d", got, want)
		}
		r.ok(&RaiseSchema{})
		r.wantSchema(max(want, 1))
	}
	wantDue(0)
	r.ok(&RecordMember{ID: "N1", Name: "a", Schema: 3})
	r.ok(&RecordMember{ID: "N2", Name: "b", Schema: 1})
	r.now += 2 * schemaRaiseDelay
	wantDue(0)
	r.ok(&RecordMember{ID: "N2", Name: "b", Schema: 2})
	r.now += schemaRaiseDelay - 1
	wantDue(0)
	r.ok(&RecordMember{ID: "N3", Name: "c", Schema: 2}) // a new node does not reset the one-day period
	r.now++
	wantDue(2)
	if got := r.store.View().SchemaRelease(); got != "0.2.0" {
		t.Errorf("required release is %q", got)
	}
}

func TestRaiseSchemaNowWaitsOnlyForOlderNodes(t *testing.T) {
	t.Parallel()
	r := newFutureFormatsRig(t)
	r.ok(&RecordMember{ID: "N1", Name: "a", Schema: 2})
	r.refused(CodeUpgradeNeeded, RaiseSchemaNow())
	r.wantSchema(1)
	r.ok(&RecordMember{ID: "N1", Name: "a", Schema: 3})
	r.ok(RaiseSchemaNow())
	r.wantSchema(3)
}

func TestRequestFromNewerVersionIsRefused(t *testing.T) {
	t.Parallel()
	var data []byte
	e := envelope{Kind: 250, Body: []byte("?"), Schema: 1000, Feature: "alerts", Release: "9.0.0"}
	if err := codec.NewEncoderBytes(&data, wire).Encode(e); err != nil {
		t.Fatal(err)
	}
	unknown, err := DecodeRequest(data)
	if err != nil {
		t.Fatal(err)
	}
	r := newRig(t)
	r.ok(&RecordMember{ID: "N1", Name: "a", Version: "0.1.0", Schema: 1})
	r.refused(CodeUpgradeNeeded, unknown)
	if reply := r.step(unknown)[0]; !strings.Contains(reply.Err.Message, "a (0.1.0)") {
		t.Error(reply.Err)
	}
}
