package runs

import (
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/streams"
	"github.com/google/go-cmp/cmp"
)

func TestReadStream(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m, s, w := apitest.NewWatchFixture(t)
		a := m.Submit(w, "m", "flow")
		id := m.Must(&streams.OpenStream{Session: "s1", Execution: a.ExecutionID}).Stream
		write := func(first int64, ending *state.StreamEnd, items ...string) {
			r := &streams.WriteStream{Session: "s1", Execution: a.ExecutionID, First: first, Ending: ending}
			for _, item := range items {
				r.Items = append(r.Items, state.Value{Data: []byte(item), Pickle: "gA=="})
			}
			m.Must(r)
		}
		read := func(from, timeout string) (page apitype.StreamPageDoc) {
			t.Helper()
			path := "/api/read_stream?workspaceId=" + w + "&streamId=" + id + "&from=" + from + "&timeoutMs=" + timeout
			if resp := apitest.DoRequest(s, "GET", path, ""); resp.Code != 200 || json.Unmarshal(resp.Body.Bytes(), &page) != nil {
				t.Fatal(resp.Code, resp.Body)
			}
			return page
		}
		item := func(text string) apitype.StreamItem {
			return apitype.StreamItem{Value: &apitype.ValueDoc{Type: "raw", Data: []byte(text), References: []any{}}, Exact: "gA=="}
		}
		start := time.Now()
		if got := read("0", "1000"); len(got.Items) != 0 || got.Ended != nil || time.Since(start) != time.Second {
			t.Errorf("empty stream: %+v after %v", got, time.Since(start))
		}
		go func() {
			time.Sleep(time.Second)
			write(0, nil, "1", "2", "3")
		}()
		if diff := cmp.Diff(apitype.StreamPageDoc{Items: []apitype.StreamItem{item("2"), item("3")}, Next: 3}, read("1", "60000")); diff != "" {
			t.Error(diff)
		}
		write(3, &state.StreamEnd{Reason: "errored", Error: &state.Error{Type: "E", Message: "m", Location: "t"}}, "4")
		if diff := cmp.Diff(apitype.StreamPageDoc{Items: []apitype.StreamItem{item("4")}, Next: 4}, read("3", "60000")); diff != "" {
			t.Error(diff)
		}
		if got := read("4", "60000"); got.Ended == nil || got.Ended.Reason != "errored" || got.Ended.Error.Type != "E" || got.Ended.Where != "t" {
			t.Errorf("the stream ended with %+v", got.Ended)
		}
		if diff := cmp.Diff([]string{id + " 0", id + " 1", id + " 3", id + " 4"}, m.RequestedItems); diff != "" {
			t.Error(diff)
		}
		if got := read("0", "0"); len(got.Items) != 4 {
			t.Errorf("a page must span chunks, but got %+v", got)
		}
		for _, unknownID := range []string{a.RunID + ":1_7", "Rnone:1_0", "x"} {
			apitest.CheckRefusal(t, apitest.DoRequest(s, "GET", "/api/read_stream?workspaceId="+w+"&streamId="+unknownID, ""), 404, "not_found", nil)
		}
	})
}
