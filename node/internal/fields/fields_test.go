package fields

import (
	"errors"
	"maps"
	"net/url"
	"reflect"
	"testing"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/holidays"
)

func details(err error) map[string]string {
	if refusal, ok := errors.AsType[*apitype.Error](err); ok {
		return refusal.Details.(map[string]string)
	}
	return nil
}

func TestDecode(t *testing.T) {
	t.Parallel()
	type Embedded struct {
		Wait int64 `json:"wait,omitempty" check:"millis"`
	}
	type request struct {
		Name     string `json:"name" check:"text,3"`
		Limit    *int   `json:"limit,omitempty"`
		Deferred int    `json:"later,omitempty" check:"deferred"`
		Embedded
	}
	for _, tt := range []struct {
		body     string
		want     request
		problems map[string]string
	}{
		{`{"name":"a","limit":0,"wait":5,"later":"x"}`, request{Name: "a", Limit: new(0), Embedded: Embedded{5}}, nil},
		{`{"name":"a","limit":null,"unknown":1}`, request{Name: "a"}, nil},
		{`{"limit":"x"}`, request{}, map[string]string{"name": "required", "limit": "invalid"}},
		{`{"name":"long","wait":-1}`, request{Name: "long", Embedded: Embedded{-1}}, map[string]string{"name": "invalid", "wait": "invalid"}},
	} {
		o, err := Parse([]byte(tt.body))
		if err != nil {
			t.Fatal(err)
		}
		var got request
		o.Decode(&got)
		if !reflect.DeepEqual(got, tt.want) || !maps.Equal(details(o.Err()), tt.problems) {
			t.Errorf("%s: got %+v and %v", tt.body, got, o.Err())
		}
	}
}

func TestDecodeQuery(t *testing.T) {
	t.Parallel()
	var got apitype.WhyQuery
	if err := DecodeQuery(url.Values{"workspaceId": {"W"}, "runId": {"R"}}, &got); err != nil || got.RunID != "R" || got.Step != 1 {
		t.Errorf("got %+v and %v", got, err)
	}
	if err := DecodeQuery(url.Values{"workspaceId": {"W"}, "step": {"0"}}, &got); !maps.Equal(details(err), map[string]string{"runId": "required"}) {
		t.Errorf("want only the first problem, got %v", err)
	}
}

func TestEncodeQuery(t *testing.T) {
	t.Parallel()
	// Of the zero values, only consistency is omitted: the others are required or have defaults.
	if got, want := EncodeQuery(apitype.ReadStreamQuery{StreamID: "a b"}).Encode(), "from=0&streamId=a+b&timeoutMs=0&workspaceId="; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// Struct tags and patterns cannot refer to these constants, so they duplicate their values.
func TestDuplicatedConstantsMatch(t *testing.T) {
	t.Parallel()
	if year := typeFields(reflect.TypeFor[apitype.CalendarsQuery]())[0]; year.min != holidays.FirstYear {
		t.Errorf("the range of CalendarsQuery.Year starts at %d, want %d", year.min, holidays.FirstYear)
	}
	if !WorkerID.MatchString(core.WorkerPrefix + "a1") {
		t.Errorf("WorkerID does not match the prefix %q", core.WorkerPrefix)
	}
	if apitype.CodeBadRequest != core.CodeBadRequest {
		t.Error("the two CodeBadRequest constants differ")
	}
}
