package scheduler_test

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/membership"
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

// meshWithHistory returns a mesh whose nodes have reported versions, as in "a=0.4.0 a=0.5.0".
// "a=removed" removes a node, and "day" lets a day pass.
func meshWithHistory(history string) *upgradedMesh {
	schemas := map[string]int{"0.3.0": 4, "0.4.0": 5, "0.5.0": 6, "0.5.1": 6}
	m := &upgradedMesh{scratch: state.New().Scratch()}
	for event := range strings.FieldsSeq(history) {
		switch node, version, _ := strings.Cut(event, "="); version {
		case "":
			m.now += core.SchemaRaiseDelay
			m.step(&core.RaiseSchema{})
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
		"new mesh":           {"a=0.5.0 b=0.5.0", "", false, false},
		"restarted":          {"a=0.5.0 day a=0.5.0", "", false, false},
		"partly upgraded":    {"a=0.4.0 b=0.4.0 day a=0.5.0 day", "0.4.0", true, false},
		"upgraded":           {"a=0.4.0 b=0.4.0 day a=0.5.0 b=0.5.0", "0.4.0", true, true},
		"young and upgraded": {"a=0.4.0 a=0.5.0", "0.4.0", true, true},
		"a day later":        {"a=0.4.0 day a=0.5.0 day", "0.4.0", false, false},
		"nodes replaced":     {"a=0.4.0 day b=0.5.0 a=removed", "0.4.0", true, true},
		"replaced long ago":  {"a=0.4.0 day b=0.5.0 a=removed day", "0.4.0", false, false},
		"two upgrades":       {"a=0.3.0 day a=0.4.0 a=0.5.0", "0.3.0", true, true},
		"a later upgrade":    {"a=0.3.0 day a=0.4.0 day a=0.5.0", "0.4.0", true, true},
		"same formats":       {"a=0.5.0 day a=0.5.1 day", "0.5.0", true, false},
		"patched in time":    {"a=0.4.0 day a=0.5.0 a=0.5.1", "0.4.0", true, true},
	} {
		v := meshWithHistory(c.history).scratch.View()
		got := v.Downgrade()
		deadline := core.DowngradeDeadline(v, got)
		if got.Release != c.release || got.Possible != c.possible || (deadline > 0) != c.hasDeadline {
			t.Errorf("%s: got %+v until %d, want %+v", name, got, deadline, c)
		}
		if deadline > 0 && (core.SchemaDue(v, deadline-1) != 0 || core.SchemaDue(v, deadline) == 0) {
			t.Errorf("%s: the schema number is not raised at the deadline", name)
		}
	}
}

// useFeature returns a client's request that needs the formats of 0.5.0.
func useFeature(t *testing.T, keepDowngrade bool) core.Request {
	setting := &core.PutSetting{Name: state.SettingOnceLifetime, Value: core.MinOnceKeyLifetime}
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
	m := meshWithHistory("a=0.4.0 day a=0.5.0")
	out := m.step(useFeature(t, true))
	if err := out.Replies[0].Err; err == nil || err.Code != core.CodeWouldEndDowngrade || out.DowngradeEnd != nil {
		t.Fatalf("got %+v, want a refusal", out)
	}
	if v := m.scratch.View(); !v.Downgrade().Possible || v.Setting(state.SettingOnceLifetime, 0) != 0 {
		t.Fatal("the refused request has changed the state")
	}
	out = m.step(useFeature(t, true), useFeature(t, false), useFeature(t, true))
	const want = "the mesh can no longer be downgraded to version 0.4.0, because changing the lifetime of once= keys needs newer data formats"
	if end := out.Replies[1].DowngradeEnd; end == nil || end.String() != want || out.DowngradeEnd != end {
		t.Errorf("got %v and %v, want %q", end, out.DowngradeEnd, want)
	}
	if last := out.Replies[2]; last.Err != nil || last.DowngradeEnd != nil {
		t.Errorf("the request after the switch got %+v", last)
	}
}

func TestEndOfDowngradeAfterADay(t *testing.T) {
	t.Parallel()
	m := meshWithHistory("a=0.4.0 day a=0.5.0")
	m.now += core.SchemaRaiseDelay
	if end := m.step(&core.RaiseSchema{}).DowngradeEnd; end == nil || !strings.Contains(end.Cause, "for a day") {
		t.Errorf("got %v", end)
	}
}

// A new mesh raises its schema number too, and so may a young one that stays able to downgrade.
func TestOtherSchemaChangesAreNotReported(t *testing.T) {
	t.Parallel()
	for _, history := range []string{"a=0.5.0", "a=0.5.0 a=0.5.1"} {
		m := meshWithHistory(history)
		out := m.step(useFeature(t, true))
		if out.Replies[0].Err != nil || out.DowngradeEnd != nil || !state.FeatureOnceLifetime.Committed(m.scratch.View()) {
			t.Errorf("%s: got %+v", history, out)
		}
	}
}
