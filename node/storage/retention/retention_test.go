package retention

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/scheduler/assets"
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/membership"
	"github.com/coflux-mesh/coflux/scheduler/packs"
	"github.com/coflux-mesh/coflux/scheduler/repair"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
	"github.com/coflux-mesh/coflux/scheduler/variables"
)

func TestExpiredKeysAgree(t *testing.T) {
	if keys := []string{state.ExpiredKey, blob.ExpiredKey, apitype.ExpiredKey}; len(slices.Compact(keys)) != 1 {
		t.Error(keys)
	}
}

func TestDiskLimitExpiresOldestValues(t *testing.T) {
	f := newFixture(t)
	for i, name := range []string{"a", "b", "c", "d", "a"} {
		if run := f.finished(value(name)); i%2 == 0 {
			f.check(f.m.ArchiveNow(t.Context(), []string{run}))
		}
	}
	if u := f.usage(); u.ValueBytes != 4*mib || u.Runs != 5 || u.Workspaces[0].Workflows[0].Bytes != u.Bytes {
		t.Errorf("shared content must count once: %+v", u)
	}
	preview, err := f.m.Preview(t.Context(), map[string]int64{state.SettingKeepDisk: 2.5 * mib})
	if err != nil || preview.ExpiredRuns != 2 || preview.DeletedRuns != 0 || preview.FreedBytes != 2*mib {
		t.Errorf("%+v, %v", preview, err)
	}
	f.limit(state.SettingKeepBytes, mib)
	f.expectKept("abcd")
	f.limit(state.SettingKeepDisk, 2.5*mib)
	f.expectKept("ad")
	if u := f.usage(); u.ValueBytes != 2*mib || u.Runs != 5 {
		t.Errorf("%+v", u)
	}
}

func TestOversizedRunDisplacesNoOther(t *testing.T) {
	f := newFixture(t)
	f.finished(value("a"))
	huge := value("b")
	huge.Size = 1 << 62
	f.finished(huge)
	f.now -= 2*minute - 5000
	f.limit(state.SettingKeepDisk, 2*mib)
	f.expectKept("ab") // its client may still be downloading it
	f.now += minute
	f.limit(state.SettingKeepDisk, 2*mib)
	f.expectKept("a")
}

func TestNeededRunsAndValuesStay(t *testing.T) {
	f := newFixture(t)
	indirect := f.finished(value("a"))
	parent := f.start(state.Options{}, handle(f.finished(handle(indirect))), value("b"))
	child := f.finish(f.call(parent), value("c"))
	f.finished(value("d"))
	inEvent, streaming := f.finished(value("e")), f.finished(value("f"))
	f.do(&variables.SetVariable{RequestID: f.requestID(), Workspace: f.workspace, Name: "model", Value: value("d")})
	f.do(&calls.SendEvent{RequestID: f.requestID(), Workspace: f.workspace, Key: "k", Value: handle(inEvent)})
	f.start(state.Options{}, state.Value{Data: []byte(`[{"type":"stream","id":"` + streaming + `:1_0"}]`)})
	f.finished(value("b"))
	f.finished(value("g"))
	f.limit(state.SettingKeepValues, 1)
	f.limit(state.SettingKeepDisk, 1)
	f.expectKept("abcdef")
	for run, want := range map[string]string{indirect: parent, child: parent, parent: "not finished", inEvent: "event", "Rnone": "does not exist"} {
		if doc := f.delete(run); len(doc.Deleted) > 0 || !strings.Contains(doc.Failed[run], want) {
			t.Errorf("%+v, want %q", doc, want)
		}
	}
	f.finish(parent, null)
	f.limit(state.SettingKeepDisk, 1)
	f.expectKept("def")
}

func TestRemovedResultIsACacheMiss(t *testing.T) {
	cached := state.Options{Cache: &state.Cache{All: true}}
	for name, remove := range map[string]func(*fixture, string){
		"deleted": func(f *fixture, run string) { f.delete(run) },
		"expired": func(f *fixture, _ string) {
			f.limit(state.ScopedName(state.SettingKeepValues, f.workspace, "m/t"), minute)
		},
		"expired and restored": func(f *fixture, run string) {
			f.limit(state.SettingKeepValues, minute)
			f.rerun(run)
		},
		"expired and archived again": func(f *fixture, run string) {
			f.limit(state.SettingKeepValues, minute)
			f.rerun(run)
			f.check(f.m.ArchiveNow(f.Context(), []string{run}))
		},
		"outlived its run": func(f *fixture, run string) {
			f.check(f.m.ArchiveNow(f.Context(), []string{run}))
			f.do(&packs.DeletePackedRuns{Pack: f.store.View().PackByRun(run).ID, Runs: []string{run}})
			f.limit(state.SettingKeepDisk, mib/2)
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			remove(f, f.finish(f.start(cached), value("a")))
			f.expectKept("")
			run := f.start(cached)
			if result := f.store.View().LatestAttempt(state.StepID{Run: run, Number: 1}).Result; result != nil {
				t.Errorf("%+v", result)
			}
		})
	}
}

func TestRerunWithoutValuesIsRefused(t *testing.T) {
	expire := func(f *fixture, _ string) { f.limit(state.SettingKeepValues, minute) }
	deleteRun := func(f *fixture, run string) { f.delete(run) }
	large := value("a")
	for name, c := range map[string]struct {
		durable         bool
		argument, child state.Value
		remove          func(f *fixture, child string)
		refused         bool
	}{
		"its own value":         {true, large, null, expire, true},
		"a called run's result": {true, null, large, expire, true},
		"a called run":          {true, null, null, deleteRun, true},
		"nothing large":         {true, null, null, expire, false},
		"it repeats every call": {false, null, large, deleteRun, false},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			parent := f.start(state.Options{Durable: c.durable}, c.argument)
			child := f.finish(f.call(parent), c.child)
			f.end(parent, state.Result{Type: state.ResultError, Error: &state.Error{Type: "ValueError"}})
			c.remove(f, child)
			if err := f.rerun(parent); (err != nil) != c.refused || err != nil && !strings.Contains(err.Message, "expired") {
				t.Fatal(err)
			}
			if !c.refused {
				return
			}
			if err := f.try(&repair.RepairStep{RequestID: f.requestID(), Workspace: f.workspace, Step: parent + ":1"}).Err; err == nil || !strings.Contains(err.Message, "expired") {
				t.Errorf("repair: %v", err)
			}
			if doc := f.delete(parent); len(doc.Deleted) != 1 {
				t.Errorf("the restored run must count as finished: %+v", doc)
			}
		})
	}
}

func TestDeleteErasesEveryArchivedVersion(t *testing.T) {
	f := newFixture(t)
	submit := &core.SubmitRun{RequestID: f.requestID(), Workspace: f.workspace, Module: "m", Target: "t", IdempotencyKey: "order 1"}
	run := f.do(submit).RunID
	child := f.finish(f.call(run), value("c"))
	f.check(f.m.ArchiveNow(t.Context(), []string{f.finish(run, value("a")), f.finished(value("b"))}))
	if err := f.rerun(run); err != nil {
		t.Fatal(err)
	}
	f.finish(run, value("d"))
	if doc := f.delete(run, run); len(doc.Deleted) != 1 || doc.FreedBytes != 2*mib || !slices.Equal(doc.Called, []string{child}) {
		t.Errorf("%+v", doc)
	}
	f.expectKept("bc")
	if doc := f.delete(run); len(doc.Deleted) != 1 {
		t.Errorf("a repeated request: %+v", doc)
	}
	submit.RequestID = f.requestID()
	if again := f.do(submit).RunID; again != run || f.store.View().Run(run) != nil {
		t.Errorf("the idempotency key has started %s", again)
	}
}

func TestRepairCountsDeletedCalls(t *testing.T) {
	f := newFixture(t)
	parent := f.start(state.Options{})
	child := f.finish(f.call(parent), null)
	f.end(parent, state.Result{Type: state.ResultError, Error: &state.Error{Type: "ValueError"}})
	f.delete(child)
	if err := f.try(&repair.RepairStep{RequestID: f.requestID(), Workspace: f.workspace, Step: parent + ":1"}).Err; err == nil || err.Code != repair.CodeWouldRepeat {
		t.Error(err)
	}
}

func TestCalledRunAgesWithItsCaller(t *testing.T) {
	f := newFixture(t)
	parent := f.start(state.Options{})
	f.finish(f.call(parent), value("a"))
	f.now += 60 * minute
	f.finish(parent, null)
	f.limit(state.SettingKeepValues, 10*minute)
	f.expectKept("a")
	f.now += 10 * minute
	f.limit(state.SettingKeepValues, 10*minute)
	f.expectKept("")
}

func TestCalledRunInheritsItsCallersSetting(t *testing.T) {
	parent := &run{Inventory: archive.Inventory{Run: "P", Workflow: "m/order", Contents: &archive.Contents{Links: []string{"C"}, Calls: []string{"C"}}}, location: &location{workspace: "W"}}
	child := &run{Inventory: archive.Inventory{Run: "C", Workflow: "m/pay"}, location: parent.location}
	child.addBlobs(archive.Blob{Size: mib, Large: true})
	s := &survey{view: state.New().View(), now: 10, runs: []*run{child, parent}}
	s.sortByAge()
	changes := map[string]int64{state.SettingKeepValues: 1, state.ScopedName(state.SettingKeepValues, "W", "m/order"): 100}
	if planned, next := s.plan(changes); len(planned) > 0 || next != 100 {
		t.Error(planned, next)
	}
	changes[state.ScopedName(state.SettingKeepValues, "W", "m/pay")] = 5
	if planned, _ := s.plan(changes); planned["C"] != archive.Expire {
		t.Error(planned)
	}
}

func TestUploadOutlivesItsRunUntilReleased(t *testing.T) {
	f := newFixture(t)
	ref := f.do(&auth.KeepUpload{Workspace: f.workspace, BlobKey: value("list").BlobKey, Entry: state.AssetEntry{Path: "a", BlobKey: value("a").BlobKey, Size: mib}}).Asset
	run := f.finish(f.start(state.Options{}, state.Value{Data: null.Data, References: []state.Reference{*ref}}), null)
	if u := f.usage(); u.FileBytes != mib || u.UploadedFileBytes != 0 {
		t.Errorf("%+v", u)
	}
	if doc := f.delete(run); doc.FreedBytes != 0 || doc.UploadedFileBytes != mib || f.usage().UploadedFileBytes != mib {
		t.Errorf("%+v", doc)
	}
	for _, kept := range []string{"a", ""} {
		f.now += 6 * minute
		f.do(&assets.DeleteAssets{Assets: []string{ref.ID}, Before: assets.AssetGCCutoff(f.now)})
		f.expectKept(kept)
		f.check(f.m.ReleaseUploads(t.Context()))
	}
}

// The collector keeps an asset while another row names its file list.
func TestSchedulesAndRepairsKeepTheirFiles(t *testing.T) {
	f := newFixture(t)
	upload := func(list string) state.Value {
		entry := state.AssetEntry{Path: "file", BlobKey: value("content").BlobKey, Size: mib}
		asset := f.do(&auth.KeepUpload{Workspace: f.workspace, BlobKey: value(list).BlobKey, Entry: entry}).Asset
		return state.Value{Data: null.Data, References: []state.Reference{{Kind: state.KindAsset, ID: asset.ID}}}
	}
	expectNamed := func(list string, want bool) {
		t.Helper()
		isNamed := false
		for row := range f.store.View().Rows() {
			if _, isAsset := row.(*state.Asset); !isAsset {
				isNamed = isNamed || slices.Contains(slices.Collect(state.BlobKeys(row)), value(list).BlobKey)
			}
		}
		if isNamed != want {
			t.Errorf("a row names the file list %s: %v, want %v", list, isNamed, want)
		}
	}
	plan := state.Plan{Module: "m", Target: "t", Cron: "@yearly", Arguments: []state.Value{upload("a")}}
	f.do(&schedules.PutSchedule{Workspace: f.workspace, Name: "s", Create: true, Plan: plan})
	run := f.finish(f.start(state.Options{}, null), null)
	replaced := []state.Argument{{Value: upload("b")}}
	f.do(&repair.RepairStep{RequestID: f.requestID(), Workspace: f.workspace, Step: run + ":1", Arguments: replaced})
	upload("c")
	f.now += 6 * minute
	f.check(f.m.ReleaseUploads(t.Context()))
	expectNamed("a", true)
	expectNamed("b", true)
	expectNamed("c", false)
	f.do(&schedules.DeleteSchedule{Workspace: f.workspace, Name: "s"})
	expectNamed("a", false)
}

func TestRunThatBecomesNeededIsSpared(t *testing.T) {
	f := newFixture(t)
	run := f.finished(value("a"))
	f.check(f.m.ArchiveNow(t.Context(), []string{run}))
	f.check(f.m.apply(t.Context(), func(*survey) actions {
		f.start(state.Options{}, handle(run))
		f.now += minute
		return actions{run: archive.Delete}
	}))
	f.expectKept("a")
}

func TestCachedHandleOfRemovedRunIsAMiss(t *testing.T) {
	cached := state.Options{Cache: &state.Cache{All: true}}
	for _, archived := range []bool{false, true} {
		f := newFixture(t)
		target := f.finished(value("a"))
		if holder := f.finish(f.start(cached), handle(target)); archived {
			f.check(f.m.ArchiveNow(t.Context(), []string{holder}))
			f.limit(state.SettingKeepValues, minute)
		} else {
			f.delete(target)
		}
		run := f.start(cached)
		if result := f.store.View().LatestAttempt(state.StepID{Run: run, Number: 1}).Result; result != nil {
			t.Errorf("archived=%v: %+v", archived, result)
		}
	}
}

// A plan meets the limit, and deletes no run while records use at most half of it.
func TestRandomPlans(t *testing.T) {
	for seed := range uint64(500) {
		random := rand.New(rand.NewPCG(seed, 0))
		blobs := make([]archive.Blob, 30)
		for i := range blobs {
			blobs[i] = archive.Blob{ID: uint64(i), Size: random.Int64N(30)}
			if i%2 == 0 {
				blobs[i].Size, blobs[i].Large = 50+random.Int64N(500), true
			}
		}
		s, withoutValues := &survey{view: state.New().View()}, actions{}
		for i := range 20 {
			r := &run{Inventory: archive.Inventory{Run: fmt.Sprint(i), RecordBytes: 1}, location: &location{}, logBytes: random.Int64N(100)}
			for range random.IntN(4) {
				r.addBlobs(blobs[random.IntN(len(blobs))])
			}
			s.runs, withoutValues[r.Run] = append(s.runs, r), archive.Expire
		}
		s.inUse, s.runs = s.runs[:2], s.runs[2:]
		limit := 1 + random.Int64N(5000)
		planned, _ := s.plan(map[string]int64{state.SettingKeepDisk: limit})
		if after := s.bytesAfter(planned); after > limit || s.bytesAfter(nil) <= limit && len(planned) > 0 {
			t.Fatalf("seed %d: %d of %d bytes remain, with a limit of %d", seed, after, s.bytesAfter(nil), limit)
		}
		for id, action := range planned {
			if action == archive.Delete && s.bytesAfter(withoutValues) <= limit/2 {
				t.Fatalf("seed %d: run %s is deleted", seed, id)
			}
		}
	}
}

func TestDeletingAForgottenRunAgainSucceeds(t *testing.T) {
	f := newFixture(t)
	f.do(&membership.RecordMember{ID: "n", Name: "n", Schema: state.Supported.MaxSchema()})
	run := f.finished(value("a"))
	f.delete(run)
	f.do(&packs.ForgetDeletedRuns{Packs: []string{f.store.View().PackByRun(run).ID}})
	if doc := f.delete(run); len(doc.Deleted) != 1 || len(doc.Unknown) != 1 || len(doc.Failed) != 0 {
		t.Errorf("%+v", doc)
	}
}
