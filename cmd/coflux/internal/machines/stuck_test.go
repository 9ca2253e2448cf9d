package machines

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/clitest"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/runs"
	"github.com/coflux-mesh/coflux/cmd/internal/runview"
	"github.com/coflux-mesh/coflux/node/api/client"
)

const noNodeReason = "no node serves the task steps/clean in this workspace: deploy it, or start a node with --repo steps. If a node has the module, 'coflux nodes' shows why it cannot be imported"

// A step that no node can run is reported to the waiting user once, after a delay.
func TestStuckSteps(t *testing.T) {
	t.Parallel()
	step := func(number int, reason string) *client.Step {
		return &client.Step{StepNumber: number, Module: "steps", Target: "clean", Executions: map[string]*client.Execution{
			"1": {ExecutionID: fmt.Sprintf("R1:%d:1", number), CreatedAt: clitest.FakeCreated, Reason: reason}}}
	}
	doc := &client.Run{Steps: map[string]*client.Step{"R1:1": step(1, ""), "R1:2": step(2, noNodeReason), "R1:3": step(3, noNodeReason)}}
	var out bytes.Buffer
	lines := &devLineView{run: "R1", out: &out, live: &runs.LiveRun{Questions: &runs.Questions{}, Output: &runs.RunOutput{}}, start: time.Now(), printed: map[string]string{}}
	for _, c := range []struct {
		after time.Duration
		want  string
	}{{runview.StuckAfter - time.Millisecond, "Queued"}, {runview.StuckAfter, "Queued: " + noNodeReason}} {
		now := time.UnixMilli(clitest.FakeCreated).Add(c.after)
		if got := runview.Annotation(doc.Steps["R1:2"].Executions["1"], now); got != c.want {
			t.Errorf("after %s: %q", c.after, got)
		}
		lines.Tick(doc, now)
		if count := strings.Count(out.String(), noNodeReason); count != strings.Count(c.want, noNodeReason) {
			t.Errorf("after %s the reason was printed %d times: %s", c.after, count, &out)
		}
	}
}

func TestSubmitReportsStuckSteps(t *testing.T) {
	t.Parallel()
	polls := 0
	routes := http.NewServeMux()
	routes.HandleFunc("/api/await_run", func(w http.ResponseWriter, _ *http.Request) {
		if polls++; polls < 3 {
			fmt.Fprintf(w, `{"done":false,"index":1,"result":null,"reasons":[%q]}`, noNodeReason)
			return
		}
		fmt.Fprintf(w, `{"done":true,"index":2,"result":%s}`, clitest.ValueOK)
	})
	node := httptest.NewServer(routes)
	defer node.Close()
	a, stdout, stderr := clitest.TerminalApp(&clitest.FakeNode{Server: node}, 24)
	a.Opts.Host, a.StderrTTY = node.Listener.Addr().String(), false
	c, err := a.Client()
	if err != nil {
		t.Fatal(err)
	}
	if got, err := runs.AwaitRoot(t.Context(), a, c, "W1", "R1", nil); err != nil || !got.OK() {
		t.Errorf("%+v %v", got, err)
	}
	if stderr.String() != "queued: "+noNodeReason+"\n" || stdout.Len() > 0 {
		t.Errorf("%s%s", stdout, stderr)
	}
}
