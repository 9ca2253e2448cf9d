package health

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// tokens reports the live tokens in deployed code.
func (c checker) tokens(r *CheckResult) {
	if c.lacksQuorum(r) {
		return
	}
	if c.Diagnostics.DeployedTokens == nil {
		r.Status, r.Summary = Skipped, notReportedSummary
		return
	}
	for _, t := range c.Diagnostics.DeployedTokens {
		name, remedy := "a token", "replace it"
		switch t.Kind {
		case apitype.TokenKindAPI:
			name, remedy = "token "+t.TokenID, "create a new token, and run 'coflux tokens revoke "+t.TokenID+"'"
		case apitype.TokenKindJoin:
			name, remedy = "a join token", "check 'coflux nodes' for unknown machines until the token expires"
		case apitype.TokenKindAdmin:
			name, remedy = "an administrator's token", "revoke it with 'coflux rotate-secret'"
		case apitype.TokenKindSuper:
			name, remedy = "the super token", "restart the nodes with another --super-token-hash"
		}
		r.addFor(&Subject{Workspace: t.Workspace, Deployment: t.Deployment}, remedy+". Then keep the file out of the deployment",
			"%s of deployment %s in workspace %s: %s contains %s, so only the worker and admin roles can download the code",
			formatVersions(t.Versions), t.Deployment, t.Workspace, t.File, name)
	}
	if n := c.Diagnostics.UncheckedVersions; n > 0 {
		r.note(nil, "run 'coflux doctor' again to continue", "%d of the deployed versions could not be checked in time", n)
	}
}

func formatVersions(numbers []int) string {
	if len(numbers) == 1 {
		return fmt.Sprint("version ", numbers[0])
	}
	var texts []string
	for _, n := range numbers {
		texts = append(texts, strconv.Itoa(n))
	}
	return "versions " + strings.Join(texts, ", ")
}
