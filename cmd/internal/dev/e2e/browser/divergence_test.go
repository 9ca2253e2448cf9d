//go:build e2e

package browser

import (
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const sagaModule = `
from coflux import task, workflow


@task
def charge():
    raise ValueError("declined")


@task
def release():
    pass


@workflow(durable=True, strict=False)
def order():
    try:
        charge()
    except ValueError:
        release()
        raise
`

// TestWebUIConfirmsRetryOfCaughtFailure retries a workflow that is not strict, and has compensated for
// a failure.
func TestWebUIConfirmsRetryOfCaughtFailure(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.NewMesh(t)
	m.Write("saga.py", sagaModule)
	n := m.Add("--repo", "saga")
	m.Ready()
	run := e2e.SubmitNoWait(n, "saga/order")
	page := openTab(t, "http://"+n.Host()+"/#/run/"+run)
	page.awaitText("Retry from failure")
	page.answerDialogs(true)
	page.eval(`document.querySelector(".actions .primary").click()`)
	page.awaitText("This attempt does not replay that failure")
	page.awaitEval("true", `/charge .* continued and called release/.test(questions)`)
}
