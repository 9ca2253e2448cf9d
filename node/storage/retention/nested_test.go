package retention

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/node/testkit/heavy"
	"github.com/coflux-mesh/coflux/scheduler/assets"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/settings"
	"github.com/coflux-mesh/coflux/scheduler/streams"
	"github.com/coflux-mesh/coflux/scheduler/variables"
)

func (f *fixture) put(content []byte) (key string, size int64) {
	key, size, err := f.local.Put(f.Context(), bytes.NewReader(content))
	f.check(err)
	return key, size
}

// assetOfRun returns an asset with the file named name, which a finished run has created.
func (f *fixture) assetOfRun(name string) (asset, run string) {
	run = f.start(state.Options{})
	ref := f.do(&assets.PersistAsset{Session: f.session, Execution: run + ":1:1", Count: 1, Size: mib, BlobKey: value("list " + name).BlobKey,
		Entry: &state.AssetEntry{Path: name, BlobKey: value(name).BlobKey, Size: mib}}).Asset
	return ref.ID, f.finish(run, null)
}

// collectAssets deletes the assets that no row names, as garbage collection does.
func (f *fixture) collectAssets(ids ...string) {
	f.now += 6 * minute
	f.check(f.m.DeleteAssets(f.Context(), &assets.DeleteAssets{Assets: ids, Before: assets.AssetGCCutoff(f.now)}))
}

// entryPrefix precedes the blob key in a pickled AssetEntry.
const entryPrefix = "AssetEntry\x94\x8c@"

// hide returns a value that holds the reference with an ID in a random way.
func (f *fixture) hide(random *rand.Rand, id string) state.Value {
	content := append(bytes.Repeat([]byte("."), random.IntN(64)), "\x8c\x11"+id+"\x94"...)
	padded := append(bytes.Repeat([]byte("."), 64<<10-random.IntN(64)), content...) // around the end of a block
	v := state.Value{Data: null.Data}
	switch random.IntN(5) {
	case 0:
		v.Data = nil
		v.BlobKey, v.Size = f.put(padded)
	case 1:
		key, size := f.put(padded)
		v.References = []state.Reference{{Kind: "fragment", Format: "pickle", BlobKey: key, Size: size}}
	case 2:
		v.Pickle = base64.StdEncoding.EncodeToString(content)
	case 3:
		payload, _ := json.Marshal(map[string]any{"text": nil, "exact": content})
		v.Sealed = &state.Value{Data: payload}
	case 4:
		if key, isEntry := strings.CutPrefix(id, entryPrefix); isEntry {
			id = state.FileID(key)
		}
		v.Pickle, v.Holds = "opaque", state.NewHolds([]string{state.ExtractRunID(id)})
	}
	if v.Holds == nil && v.BlobKey == "" && random.IntN(2) == 0 { // in bytes, which the serializer does not inspect
		v.Holds = state.NewHolds([]string{})
	}
	return v
}

// holders give a value to something that is in use, and return a function that ends that use.
var holders = map[string]func(*fixture, state.Value) (release func()){
	"argument": func(f *fixture, v state.Value) func() {
		run := f.start(state.Options{}, v)
		return func() { f.delete(f.finish(run, null)) }
	},
	"checkpoint": func(f *fixture, v state.Value) func() {
		run := f.start(state.Options{})
		f.do(&calls.SaveCheckpoints{Session: f.session, Execution: run + ":1:1", Writes: []query.CheckpointWrite{{Name: "c", Value: &v}}})
		return func() { f.delete(f.finish(run, null)) }
	},
	"stream item": func(f *fixture, v state.Value) func() {
		run := f.start(state.Options{})
		f.do(&streams.OpenStream{Session: f.session, Execution: run + ":1:1"})
		f.do(&streams.WriteStream{Session: f.session, Execution: run + ":1:1", Items: []state.Value{v}, Ending: &state.StreamEnd{Reason: query.StreamComplete}})
		return func() { f.delete(f.finish(run, null)) }
	},
	"result of an archived run": func(f *fixture, v state.Value) func() {
		archived := f.finished(v)
		f.check(f.m.ArchiveNow(f.Context(), []string{archived}))
		run := f.start(state.Options{}, handle(archived))
		return func() { f.delete(f.finish(run, null), archived) }
	},
	"exception of a called run": func(f *fixture, v state.Value) func() {
		run := f.start(state.Options{})
		called := f.end(f.call(run), state.Result{Type: state.ResultError, Error: &state.Error{Type: "E", Pickle: v.Pickle}})
		return func() { f.delete(f.finish(run, null), called) }
	},
	"event": func(f *fixture, v state.Value) func() {
		f.do(&calls.SendEvent{RequestID: f.requestID(), Workspace: f.workspace, Key: "k", Value: v})
		return nil
	},
	"state": func(f *fixture, v state.Value) func() {
		f.do(&variables.SetVariable{RequestID: f.requestID(), Workspace: f.workspace, Name: "s", Value: v})
		return func() { f.do(&variables.DeleteVariable{RequestID: f.requestID(), Workspace: f.workspace, Name: "s"}) }
	},
}

func TestNestedReferencesAreKept(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	for name, hold := range holders {
		for seed := range uint64(15) {
			t.Run(fmt.Sprint(name, "/", seed), func(t *testing.T) {
				f, random := newFixture(t), rand.New(rand.NewPCG(seed, uint64(len(name))))
				f.m.Reader.Unseal = func(sealed []byte) (string, error) { return string(sealed), nil }
				var id, asset, source string
				switch kind := []string{":1:1", ":1_0", "/i1", "asset", "entry"}[seed%5]; kind {
				case "asset":
					asset, source = f.assetOfRun("a")
					id = asset
				case "entry":
					asset, source = f.assetOfRun("a")
					id = entryPrefix + value("a").BlobKey
				default:
					source = f.finished(value("a"))
					id = source + kind
				}
				v := f.hide(random, id)
				if strings.HasPrefix(name, "exception") {
					v = state.Value{Pickle: base64.StdEncoding.EncodeToString([]byte(id))}
				}
				release := hold(f, v)
				removeAll := func() {
					f.limit(state.SettingKeepValues, 1)
					f.delete(source)
					f.collectAssets(asset)
				}
				f.finished(value("b"))
				removeAll()
				f.expectKept("a")
				if release != nil {
					release()
					removeAll()
					if name != "state" || id != asset { // a state's history keeps its assets
						f.expectKept("")
					}
				}
			})
		}
	}
}

func TestNestedAssetExpiresWithItsHolder(t *testing.T) {
	f := newFixture(t)
	id, source := f.assetOfRun("a")
	holder := f.finished(state.Value{Data: null.Data, Pickle: "opaque", Holds: state.NewHolds([]string{id})})
	f.delete(source)
	f.check(f.m.ArchiveNow(t.Context(), []string{holder}))
	f.collectAssets(id)
	f.expectKept("a")
	f.limit(state.SettingKeepDisk, mib/2)
	f.collectAssets(id)
	f.expectKept("")
	v, err := f.m.Reader.WithRun(t.Context(), f.store.View(), holder)
	if err != nil || !v.LatestAttempt(state.StepID{Run: holder, Number: 1}).Result.Value.Expired() {
		t.Errorf("the value is not marked as expired: %v", err)
	}
}

func TestHandleTakenJustBeforeTheRemovalIsHonored(t *testing.T) {
	f := newFixture(t)
	indirect, other := f.finished(value("a")), f.finished(value("b"))
	direct := f.finished(handle(indirect))
	f.check(f.m.ArchiveNow(t.Context(), []string{indirect, other, direct}))
	f.beforeCheck = func() {
		f.beforeCheck = nil
		f.start(state.Options{}, handle(direct))
	}
	f.check(f.m.apply(t.Context(), func(*survey) actions { return actions{indirect: archive.Delete, other: archive.Delete} }))
	f.expectKept("a")
}

func TestCachedResultWithANestedHandleIsAMiss(t *testing.T) {
	cached := state.Options{Cache: &state.Cache{All: true}}
	for seed := range uint64(8) {
		f := newFixture(t)
		f.m.Reader.Unseal = func(sealed []byte) (string, error) { return string(sealed), nil }
		source := f.finished(value("a"))
		holder := f.finish(f.start(cached), f.hide(rand.New(rand.NewPCG(seed, 0)), source+":1:1"))
		if seed&1 == 0 {
			f.check(f.m.ArchiveNow(t.Context(), []string{holder}))
		}
		action := []archive.Action{archive.Delete, archive.Expire}[seed>>1&1]
		f.check(f.m.apply(t.Context(), func(*survey) actions { return actions{source: action} }))
		f.expectKept("")
		run := f.start(cached)
		if result := f.store.View().LatestAttempt(state.StepID{Run: run, Number: 1}).Result; result != nil {
			t.Errorf("seed %d: %+v", seed, result)
		}
	}
}

func TestUnscannableHolderIsReported(t *testing.T) {
	f := newFixture(t)
	run := f.start(state.Options{}, value("a")) // its blob does not exist
	f.finished(value("b"))
	f.limit(state.SettingKeepValues, 1)
	f.expectKept("a")
	if got := f.m.Collection(t.Context()).Unscanned; len(got) != 1 || got[0].RunID != run || got[0].Workspace != "default" {
		t.Errorf("%+v", got)
	}
}

func TestValueOnAnOfflineNodeStopsRemoval(t *testing.T) {
	f := newFixture(t)
	f.m.Reader.IsLost = func(context.Context, *state.View, string) bool { return false }
	f.start(state.Options{}, value("a"))
	f.finished(value("b"))
	f.do(&settings.PutSetting{Name: state.SettingKeepValues, Value: 1})
	if err := f.m.enforce(t.Context(), &lastRound{}); err == nil {
		t.Error("the value was skipped")
	}
	f.expectKept("ab")
}

func TestLostArchiveFileBlocksNothing(t *testing.T) {
	f := newFixture(t)
	lost := f.finished(value("a"))
	f.check(f.m.ArchiveNow(t.Context(), []string{lost}))
	pack := f.store.View().PackByRun(lost)
	f.m.Reader = archive.NewReader(f.local, "")
	if keys, err := f.m.Reader.RebuildReferences(t.Context(), f.store.View(), pack); err != nil || len(keys) != 1 || keys[0] != value("a").BlobKey {
		t.Errorf("a lost list was rebuilt as %q: %v", keys, err)
	}
	f.local.Age(blob.Lease)
	_, err := f.local.Remove(t.Context(), pack.BlobKey)
	f.check(err)
	f.m.Reader = archive.NewReader(f.local, "")
	f.m.Reader.IsLost = func(ctx context.Context, _ *state.View, key string) bool {
		has, _ := f.local.Has(ctx, key)
		return !has
	}
	f.finished(value("b"))
	f.limit(state.SettingKeepValues, 1)
	f.expectKept("a")
	if got := f.m.Collection(t.Context()).LostFiles; len(got) != 1 || got[0].RunIDs[0] != lost {
		t.Errorf("%+v", got)
	}
	if _, err := f.m.Reader.List(t.Context(), f.store.View(), archive.Query{Workspace: f.workspace, Limit: 10}); !errors.Is(err, archive.ErrLost) {
		t.Errorf("listing its runs: %v", err)
	}
	if doc := f.delete(lost); len(doc.Deleted) != 1 {
		t.Errorf("%+v", doc)
	}
	f.expectKept("")
}
