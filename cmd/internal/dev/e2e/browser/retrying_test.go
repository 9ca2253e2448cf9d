//go:build e2e

package browser

import (
	"fmt"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// retryingCode is formatted with whether the code is broken, and an unrelated comment.
const retryingCode = `
@task(retries=coflux.Retries(5, backoff=(3600, 3600)))
def send(user):
    if %s:
        raise OSError(f"550 no mailbox for user {user}" if user %% 4 else "421 <b>try later</b>")

@workflow(durable=True)
def mail(user: int):
    send(user)
# %s
`

// TestRetryingOutageInWebUI follows the advice for jobs that are between attempts on bad code, after
// an unrelated deploy: roll back, move the started runs, and retry them now.
func TestRetryingOutageInWebUI(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.NewMesh(t)
	n := m.Add()
	m.Ready()
	deploy := func(broken, comment string) {
		shopProject(m, fmt.Sprintf(retryingCode, broken, comment))
		n.ExpectCLI("", "deploy", m.Code)
	}
	deploy("False", "")
	deploy("True", "")
	page := openTab(t, "http://"+n.Host()+"/#/runs?q=retrying")
	page.awaitText("No runs match")
	page.submitMails(0, 4)
	page.awaitText("4 runs match", "421 <b>try later</b>", "retry in ")
	page.checkLayouts("retrying-runs")
	deploy("True", "unrelated")
	page.submitMails(4, 8)
	page.awaitText("8 runs match")

	page.eval(`location.hash = "#/home"`)
	page.awaitText("8 runs retrying", "8 failed attempts", "Not counting 8 retrying runs", "In the last 15 minutes")
	page.checkLayouts("retrying-home")

	const primary = `[...document.querySelectorAll("main .primary")].map((e) => e.innerText).join()`
	page.eval(`location.hash = "#/failures"`)
	page.awaitText("8 runs retrying in 1 group", "began in version 2 of shop", "retry in ")
	page.awaitEval("Roll back to version 1", primary)
	page.checkLayouts("retrying-failures")
	page.clickText("a b", "OSError in send")
	page.awaitText("Most frequent messages", "Version 3 of shop")
	page.awaitEval("6,2", `[...document.querySelectorAll("[aria-label='Most frequent messages'] td:last-child")].map((e) => e.innerText).join()`)
	page.checkLayouts("failure-group")
	page.eval(accessibilityScript(t))
	page.awaitEval("", `axe.run("main").then(({ violations }) => violations.map((v) => v.help).join())`)

	page.clickText("button", "Roll back to version 1")
	page.awaitText("No schedule or trigger changes")
	page.eval(`document.querySelector("dialog input[name=moveStarted]").click()`)
	page.clickText("dialog button", "Roll back")
	page.awaitText("8 started runs keep versions 2 and 3")
	page.awaitEval("Move 8 runs to the restored code", primary)
	page.eval(`location.hash = "#/home"`)
	page.awaitText("8 runs on rolled-back code")
	page.clickText("a", "Review or move")
	page.awaitText("8 started runs are still on versions 2 and 3 of shop")
	page.checkLayouts("started-runs")
	page.clickText("button", "Move 8 runs to the restored code")
	page.awaitText("use the restored code.")

	page.eval(`location.hash = "#/failures"`)
	page.awaitEval("Retry all now", primary)
	page.clickText("button", "Retry now")
	page.clickText("dialog button", "Retry 8 runs now")
	page.awaitText("There are no open failures, and nothing is retrying")
	page.eval(`location.hash = "#/runs?q=completed"`)
	page.awaitText("8 runs match")
	page.checkLayouts("recovered")

	deploy("True", "again")
	page.submitMails(8, 10)
	page.eval(`location.hash = "#/failures"`)
	page.awaitText("2 runs retrying in 1 group", "returned in version 5 of shop")
	deploy("False", "fixed")
	page.awaitText("2 calls are retried with older code than version 6")
	page.checkLayouts("fixed")
	page.clickText("button", "Move started runs to version 6")
	page.awaitText("use the current code.")
	page.clickText("button", "Retry now")
	page.clickText("dialog button", "Retry 2 runs now")
	page.awaitText("There are no open failures, and nothing is retrying")
}
