package runs

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/clitest"
	"github.com/coflux-mesh/coflux/cmd/internal/runview"
)

// A suspended or recurring step is not shown as a failure, either in the tree or in the output of
// dev.
func TestSuspendedSteps(t *testing.T) {
	t.Parallel()
	suspended, recurred := `{"type":"suspended","createdBy":null,"successor":2}`, `{"type":"recurred","createdBy":null,"successor":2}`
	doc := clitest.DecodeRun(t, clitest.FakeRun(
		clitest.FakeStep("R1", 1, "save", "null", `{"stepId":"R1:2","attempt":1,"groupId":null}`, suspended, "queued"),
		clitest.FakeStep("R1", 2, "poll", `"R1:1:2"`, "", recurred, "queued"),
	))
	var got []string
	for _, l := range runview.Tree("R1", doc, time.UnixMilli(clitest.FakeCreated+2010), nil) {
		got = append(got, l.Render(0, false))
	}
	if diff := cmp.Diff("○ 1:2 example1.repo/save [R1]  n1  suspended", got[0]); diff != "" || !strings.HasSuffix(got[len(got)-1], "Queued") {
		t.Errorf("%s%q", diff, got)
	}
	for number, want := range map[string]string{"R1:1": "continued", "R1:2": "continued"} {
		if got := runview.State(doc.Steps[number].Executions["1"]); got != want {
			t.Errorf("state of step %s = %s", number, got)
		}
	}
}
