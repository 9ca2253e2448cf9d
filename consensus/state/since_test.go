package state

import (
	"reflect"
	"testing"

	"github.com/coflux-mesh/coflux/node/testkit/since"
)

func TestNewFieldsHaveTags(t *testing.T) {
	t.Parallel()
	rows := map[string]reflect.Type{}
	for _, s := range specs {
		rows[s.name] = reflect.TypeOf(s.newRow()).Elem()
	}
	since.Check(t, rows, Supported.Schemas)
}

func TestFormatsAreFoundAtAnyDepth(t *testing.T) {
	t.Parallel()
	type retries struct {
		Jitter bool `since:"3.0.0" feature:"jitter"`
		Hint   bool `since:"3.0.0,ignorable"`
		Limit  int  `since:"0.1.0" feature:"retries"`
	}
	type mute struct {
		_ struct{} `since:"2.0.0" feature:"muting"`
	}
	type call struct {
		Retries map[string][]*retries
		Mute    *mute
		Next    *call
		Data    []byte `since:"2.0.0" feature:"data"`
	}
	with := func(r *retries) map[string][]*retries { return map[string][]*retries{"a": {nil, r}} }
	for want, value := range map[string]any{
		"":       &call{Retries: with(&retries{Hint: true, Limit: 1}), Next: &call{}},
		"jitter": &call{Mute: &mute{}, Next: &call{Next: &call{Retries: with(&retries{Jitter: true})}}},
		"muting": &call{Mute: &mute{}},
		"data":   &call{Data: []byte("x")},
	} {
		got := futureFormats.UsedBy(value)
		if got.Feature != want || got.Schema != max(futureFormats.Schemas[got.Release], Baseline) {
			t.Errorf("got %+v, want the feature %q", got, want)
		}
	}
}

// olderExecution is an execution row as defined by a version with fewer fields.
type olderExecution struct {
	rowCommon
	Run       string     `codec:"r"`
	Step      int        `codec:"s"`
	Attempt   int        `codec:"a"`
	Workspace string     `codec:"w"`
	Module    string     `codec:"m"`
	Target    string     `codec:"t"`
	Type      TargetType `codec:"y"`
	Tier      Tier       `codec:"i"`
	CreatedAt int64      `codec:"c"`
	Due       bool       `codec:"u"`
	Result    *Result    `codec:"z"`
}

func TestOlderNodesPreserveUsage(t *testing.T) {
	t.Parallel()
	written, err := encode(&Execution{Run: "R1", Result: &Result{Type: ResultValue}, Usage: &Usage{CPU: 200, Read: 70_000, Written: 5, Memory: 5 << 30, Exact: true, Available: 3 << 30}})
	if err != nil {
		t.Fatal(err)
	}
	var older olderExecution
	if err := decode(written, &older); err != nil {
		t.Fatal(err)
	}
	if reencoded, err := encode(&older); err != nil || string(reencoded) != string(written) {
		t.Errorf("%x became %x, %v", written, reencoded, err)
	}
}
