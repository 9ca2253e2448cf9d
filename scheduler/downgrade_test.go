package scheduler_test

import (
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/membership"
	"github.com/coflux-mesh/coflux/scheduler/settings"
)

// upgradedMesh decides requests without committing them.
type upgradedMesh struct {
	scratch *state.Scratch
	now     int64
}

func (m *upgradedMesh) step(requests ...core.Request) core.Output {
	m.now++
	return scheduler.Step(m.scratch, core.Input{Now: m.now, Random: rand.New(rand.NewPCG(1, 2)), Requests: requests})
}

// meshWithHistory returns a mesh whose nodes have reported versions, as in "a=old a=new".
// "a=removed" removes a node, and "day" lets a day pass.
func meshWithHistory(history string) *upgradedMesh {
	schemas := map[string]int{"older": previous - 1, "old": previous, "fixed": previous, "new": next, "patch": next}
	formats := &state.Formats{
		Schemas: map[string]int{"2.0.0": next},
		Tags:    map[string]reflect.StructTag{"PutSetting": `since:"2.0.0" feature:"a setting"`},
	}
	m := &upgradedMesh{scratch: state.NewWithFormats(formats).Scratch()}
	for event := range strings.FieldsSeq(history) {
		switch node, version, _ := strings.Cut(event, "="); version {
		case "":
			m.now += membership.SchemaRaiseDelay
			m.step(&membership.RaiseSchema{})
		case "removed":
			m.step(&membership.RemoveMember{ID: node})
		default:
			m.step(&membership.RecordMember{ID: node, Name: node, Version: version, Schema: schemas[version]})
		}
	}
	return m
}

func TestDowngradeStatus(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		history, release      string
		possible, hasDeadline bool
	}{
		"new mesh":           {"a=new b=new", "", false, false},
		"restarted":          {"a=new day a=new", "", false, false},
		"partly upgraded":    {"a=old b=old day a=new day", state.BaselineRelease, true, false},
		"upgraded":           {"a=old b=old day a=new b=new", state.BaselineRelease, true, true},
		"young and upgraded": {"a=old a=new", state.BaselineRelease, true, true},
		"a day later":        {"a=old day a=new day", state.BaselineRelease, false, false},
		"nodes replaced":     {"a=old day b=new a=removed", state.BaselineRelease, true, true},
		"replaced long ago":  {"a=old day b=new a=removed day", state.BaselineRelease, false, false},
		"a later upgrade":    {"a=older a=old day a=new", state.BaselineRelease, true, true},
		"from an older one":  {"a=older b=older a=new", "", false, false},
		"same formats":       {"a=old day a=fixed day", state.BaselineRelease, true, false},
		"patched in time":    {"a=old day a=new a=patch", state.BaselineRelease, true, true},
	} {
		v := meshWithHistory(c.history).scratch.View()
		got := v.Downgrade()
		deadline := membership.DowngradeDeadline(v, got)
		if got.Release != c.release || got.Possible != c.possible || (deadline > 0) != c.hasDeadline {
			t.Errorf("%s: got %+v until %d, want %+v", name, got, deadline, c)
		}
		if deadline > 0 && (membership.SchemaDue(v, deadline-1) != 0 || membership.SchemaDue(v, deadline) == 0) {
			t.Errorf("%s: the schema number is not raised at the deadline", name)
		}
	}
}

// useFeature returns a client's request that needs the formats of the new version.
func useFeature(t *testing.T, keepDowngrade bool) core.Request {
	setting := &settings.PutSetting{Name: state.SettingOnceLifetime, Value: core.MinOnceKeyLifetime}
	data, err := scheduler.EncodeRequest(&scheduler.Authenticated{By: core.Principal{Role: core.RoleAdmin, Workspaces: []string{"*"}}, Request: setting, KeepDowngrade: keepDowngrade})
	if err != nil {
		t.Fatal(err)
	}
	request, err := scheduler.DecodeRequest(data)
	if err != nil {
		t.Fatal(err)
	}
	return request
}

func TestEndOfDowngradeIsReported(t *testing.T) {
	t.Parallel()
	m := meshWithHistory("a=old day a=new")
	out := m.step(useFeature(t, true))
	if err := out.Replies[0].Err; err == nil || err.Code != core.CodeWouldEndDowngrade || out.DowngradeEnd != nil {
		t.Fatalf("got %+v, want a refusal", out)
	}
	if v := m.scratch.View(); !v.Downgrade().Possible || v.Setting(state.SettingOnceLifetime, 0) != 0 {
		t.Fatal("the refused request has changed the state")
	}
	out = m.step(useFeature(t, true), useFeature(t, false), useFeature(t, true))
	const want = "the mesh can no longer be downgraded to version " + state.BaselineRelease +
		", because a setting needs newer data formats"
	if end := out.Replies[1].DowngradeEnd; end == nil || end.String() != want || out.DowngradeEnd != end {
		t.Errorf("got %v and %v, want %q", end, out.DowngradeEnd, want)
	}
	if last := out.Replies[2]; last.Err != nil || last.DowngradeEnd != nil {
		t.Errorf("the request after the switch got %+v", last)
	}
}

func TestEndOfDowngradeAfterADay(t *testing.T) {
	t.Parallel()
	m := meshWithHistory("a=old day a=new")
	m.now += membership.SchemaRaiseDelay
	if end := m.step(&membership.RaiseSchema{}).DowngradeEnd; end == nil || !strings.Contains(end.Cause, "for a day") {
		t.Errorf("got %v", end)
	}
}

// A new mesh raises its schema number too.
func TestOtherSchemaChangesAreNotReported(t *testing.T) {
	t.Parallel()
	for _, history := range []string{"a=new", "a=new a=patch"} {
		m := meshWithHistory(history)
		out := m.step(useFeature(t, true))
		if out.Replies[0].Err != nil || out.DowngradeEnd != nil || m.scratch.View().Schema() != next {
			t.Errorf("%s: got %+v", history, out)
		}
	}
}
