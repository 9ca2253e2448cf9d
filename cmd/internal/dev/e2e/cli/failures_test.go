//go:build e2e

package cli

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
)

const mailModule = `
import coflux

@coflux.workflow
def mail(i: int):
    with open(%q, "a") as log:
        print(i, coflux.current().idempotency_key, file=log)
    if %s and i %% 3 == 0:
        raise RuntimeError(f"no template for {i}")
    if i %% 3 == 1:
        raise RuntimeError(f"no address for {i}")
`

// TestFailures groups archived failures, and deals with them after the leader has died.
func TestFailures(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 3, "--archive-after", "1s")
	leader := m.Leader()
	n := m.Others(leader)[0]
	for _, broken := range []string{"False", "True"} {
		n.ExpectCLI("", "deploy", "--yes", m.WriteProject("shop", map[string]string{"jobs.py": fmt.Sprintf(mailModule, m.Code+"/mails", broken)}))
	}
	const jobs = 12
	for i := range jobs {
		e2e.SubmitNoWait(n, "jobs/mail", fmt.Sprint(i))
	}
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if m.PackedRuns(n) != jobs {
			return "the runs are not archived"
		}
		return ""
	})
	n.ExpectCLI(`F\w+ +jobs/mail +4 .* shop@2 +RuntimeError: no template`, "failures")
	groups := e2e.Document[client.Failures](n, "failures").Groups
	slices.SortFunc(groups, func(a, b client.FailureGroup) int { return strings.Compare(a.Run.Error, b.Run.Error) })
	if len(groups) != 2 {
		t.Fatalf("%+v", groups)
	}
	address, template := groups[0].ID, groups[1].ID
	n.ExpectFailure("no failures specified", "failures", "retry", "--yes")
	n.ExpectFailure("--workflow is empty", "failures", "retry", "--since=1h", "--workflow=", "--yes")
	n.ExpectFailure("retry 4 runs without a terminal", "failures", "retry", template)
	n.ExpectFailure("Rnope12 is not among", "failures", "retry", groups[0].Run.RunID, "Rnope12")
	n.ExpectFailure("no open failure matches", "failures", "retry", "F0123456789", "--yes")
	n.ExpectFailure("workflow not found", "failures", "retry", "--workflow=jobs/mial", "--yes")
	n.ExpectCLI("", "rollback", "shop")

	leader.HardKill()
	n.ExpectCLI("^4 runs retried", "failures", "retry", template, "--yes")
	n.ExpectCLI("^1 run dismissed", "failures", "dismiss", "--search", `"address for 4"`, "--yes")
	n.ExpectCLI("^3 runs dismissed", "failures", "dismiss", address, "--yes")
	n.AwaitOutput(`"total": ?8\b`, "runs", "list", "--status=completed", "-o", "json")
	n.ExpectCLI("No open failures", "failures")
	n.ExpectCLI("failed, dismissed", "runs", "list", "--status=failed")
	attempts := slices.Sorted(strings.Lines(m.Read("mails")))
	if len(attempts) != jobs+4 || len(slices.Compact(slices.Clone(attempts))) != jobs {
		t.Errorf("want four retries with their earlier keys, got %q", attempts)
	}
}
