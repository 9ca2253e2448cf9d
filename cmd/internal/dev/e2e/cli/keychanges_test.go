//go:build e2e

package cli

import (
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

func TestDeployOfChangedKeys(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 1)
	n := m.Nodes[0]
	project := func(template string) string {
		return m.WriteProject("shop", map[string]string{"bonus.py": `from coflux import task, workflow

@task(once="` + template + `")
def pay(user):
    return "` + template + `"

@workflow
def grant(user):
    return pay(user)
`})
	}
	n.ExpectCLI("", "deploy", project("draft:{user}"))
	n.ExpectCLI("", "deploy", project("bonus:{user}")) // no key is recorded yet
	n.ExpectCLI("bonus:", "submit", "--result", "bonus/grant", "ann")

	const refusal = `(?s)key of bonus/pay has changed.*add --change-key bonus/pay`
	changed := project("bonus-{user}")
	n.ExpectOutput(1, "needs --change-key bonus/pay", "deploy", "--dry-run", changed)
	n.ExpectCLI("(?s)Warnings.*key of bonus/pay", "deploy", "--dry-run", "--change-key", "bonus/pay", changed)
	n.ExpectOutput(2, refusal, "deploy", changed)
	n.ExpectOutput(2, refusal, "deploy", "--yes", changed)
	n.ExpectOutput(2, refusal, "deploy", "--change-key", "bonus/grant", changed)
	n.ExpectCLI("bonus:", "submit", "--result", "bonus/grant", "bob")

	n.ExpectCLI("", "deploy", "--change-key", "bonus/pay", changed)
	n.ExpectCLI("bonus-", "submit", "--result", "bonus/grant", "eve")
	n.ExpectOutput(2, refusal, "rollback", "shop")
	n.ExpectCLI("restores", "rollback", "shop", "--change-key", "bonus/pay")
}
