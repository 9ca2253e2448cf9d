package state

import (
	"bytes"
	"errors"
	"reflect"
	"testing"
)

// futureFormats lists the formats of a hypothetical future version.
var futureFormats = &Formats{
	Schemas: map[string]int{"2.0.0": Baseline + 1, "3.0.0": Baseline + 2},
	Tags: map[string]reflect.StructTag{
		"Hit":      `since:"2.0.0" feature:"hits"`,
		"Run.Memo": `since:"3.0.0" feature:"the memo of a run"`,
	},
}

func raiseSchema(to int) func(*Tx) error {
	return put(&Setting{Name: SettingSchema, Value: int64(to), Release: futureFormats.Release(to)})
}

func TestNewFormatsRequireCommittedSchema(t *testing.T) {
	t.Parallel()
	s := NewWithFormats(futureFormats)
	expectRefused := func(schema int, rows ...Row) {
		t.Helper()
		sc := s.Scratch()
		var notCommitted *SchemaNotCommittedError
		if err := sc.Try(put(rows...)); !errors.As(err, &notCommitted) || notCommitted.Schema != schema || !sc.Empty() {
			t.Errorf("%+v: err = %v, has effects = %v", rows, err, !sc.Empty())
		}
	}
	expectRefused(Baseline+1, &Hit{Parent: "R1:1:1"})
	expectRefused(Baseline+2, &Run{ID: "R1", Memo: true})
	commit(t, s, 1, put(&Run{ID: "R1"}))
	commit(t, s, 1, raiseSchema(Baseline+1))
	commit(t, s, 1, put(&Hit{Parent: "R1:1:1"}))
	expectRefused(Baseline+2, &Run{ID: "R1", Memo: true})
	commit(t, s, 1, func(tx *Tx) error { // raised on first use
		return errors.Join(raiseSchema(Baseline+2)(tx), put(&Run{ID: "R1", Memo: true})(tx))
	})
}

// An older version stops without changing anything, and resumes from there once it is upgraded.
func TestOlderVersionStopsBeforeTheNewFormats(t *testing.T) {
	t.Parallel()
	current := NewWithFormats(futureFormats)
	old := NewWithFormats(&Formats{Schemas: map[string]int{"2.0.0": Baseline + 1}})
	apply := func(data []byte) error {
		t.Helper()
		indexBefore, digestBefore := old.Digest()
		err := old.Apply(data)
		if indexAfter, digestAfter := old.Digest(); err != nil && (indexAfter != indexBefore || digestAfter != digestBefore) {
			t.Errorf("%v, but the state has changed", err)
		}
		return err
	}
	if err := apply(commit(t, current, 1, raiseSchema(Baseline+1))); err != nil {
		t.Fatal(err)
	}
	var tooOld *TooOldError
	data := commit(t, current, 1, func(tx *Tx) error {
		return errors.Join(raiseSchema(Baseline+2)(tx), put(&Run{ID: "R1", Memo: true})(tx))
	})
	if err := apply(data); !errors.As(err, &tooOld) || tooOld.Release != "3.0.0" {
		t.Errorf("an entry of a newer schema: %v", err)
	}
	var snapshot bytes.Buffer
	if _, err := current.Freeze().WriteTo(&snapshot); err != nil {
		t.Fatal(err)
	}
	index := old.Index()
	if err := old.Restore(bytes.NewReader(snapshot.Bytes())); !errors.As(err, &tooOld) || old.Index() != index {
		t.Errorf("a snapshot of a newer schema: %v", err)
	}
	for name, e := range map[string]Effect{"a row": {Table: 200, Row: []byte{0x80}}, "a deletion": {Table: 200, Key: []byte("k")}} {
		data, _ := (&Entry{Base: old.Index(), Effects: []Effect{e}}).Encode()
		if err := apply(data); !errors.As(err, &tooOld) {
			t.Errorf("%s of an unknown table: %v", name, err)
		}
	}
	old.formats = current.formats
	if err := apply(data); err != nil {
		t.Errorf("after the upgrade: %v", err)
	}
}

func TestSchemaOfOlderData(t *testing.T) {
	t.Parallel()
	s := New()
	if v := s.View(); v.StoredSchema() != 1 || v.Schema() != Baseline {
		t.Errorf("without a setting: stored %d, allowed %d", v.StoredSchema(), v.Schema())
	}
	commit(t, s, 1, raiseSchema(5))
	if v := s.View(); v.StoredSchema() != 5 || v.Schema() != Baseline {
		t.Errorf("with schema 5: stored %d, allowed %d", v.StoredSchema(), v.Schema())
	}
	if got := Supported.Release(Baseline); got != BaselineRelease {
		t.Errorf("the baseline has the release %q", got)
	}
	if _, ok := olderReleases[Baseline-1]; !ok {
		t.Error("olderReleases lacks the release before the baseline")
	}
}
