package runs

import (
	"encoding/json"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/streams"
)

func TestAwaitStream(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m, s, w := apitest.NewWatchFixture(t)
		run := m.Submit(w, "m", "flow")
		path := "/api/await_stream?timeoutMs=10&target=m/task&workspaceId=" + w + "&runId="
		await := func(step, position int) (found apitype.AwaitedStream) {
			t.Helper()
			resp := apitest.DoRequest(s, "GET", fmt.Sprintf("%s%s&step=%d&position=%d", path, run.RunID, step, position), "")
			if resp.Code != 200 || json.Unmarshal(resp.Body.Bytes(), &found) != nil {
				t.Fatal(resp.Code, resp.Body)
			}
			return found
		}
		expect := func(got, want apitype.AwaitedStream) {
			t.Helper()
			if got != want {
				t.Errorf("got %+v, want %+v", got, want)
			}
		}
		call := func(n int64) string {
			return m.Must(&calls.SubmitStep{Session: "s1", Parent: run.ExecutionID, Number: n, Module: "m", Target: "task", Type: state.TypeTask}).ExecutionID
		}
		first, second := call(1), call(2)
		m.Must(&streams.OpenStream{Session: "s1", Execution: second})
		expect(await(1, 0), apitype.AwaitedStream{Step: 2}) // the first call may still open a stream
		go func() {
			synctest.Wait()
			m.Must(&streams.OpenStream{Session: "s1", Execution: first})
		}()
		expect(await(1, 0), apitype.AwaitedStream{StreamID: run.RunID + ":2_0", Step: 2})
		for _, e := range []string{first, second} {
			m.Finish("s1", e, state.Result{Type: state.ResultCancelled})
		}
		expect(await(2, 1), apitype.AwaitedStream{StreamID: run.RunID + ":3_0", Step: 3})
		expect(await(3, 1), apitype.AwaitedStream{Step: 3, Position: 1})
		m.Finish("s1", run.ExecutionID, state.Result{Type: state.ResultCancelled})
		if got := await(3, 1); got.Outcome == nil || got.Outcome.Status != "cancelled" {
			t.Errorf("after the run: %+v", got)
		}
		apitest.CheckRefusal(t, apitest.DoRequest(s, "GET", path+"Rnone", ""), 404, "not_found", nil)
	})
}
