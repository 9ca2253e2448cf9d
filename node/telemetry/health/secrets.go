package health

import (
	"fmt"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// DescribeMissingSecret returns the finding for a declared secret that is not set.
func DescribeMissingSecret(s apitype.MissingSecret) Finding {
	targets := s.Target
	if s.Targets > 1 {
		targets += fmt.Sprintf(" and %d more", s.Targets-1)
	}
	return Finding{
		Problem: fmt.Sprintf("secret %s is not set in workspace %s, so %s will fail on any machine without that environment variable", s.Name, s.Workspace, targets),
		Remedy:  "run 'coflux secrets set " + s.Name + workspaceFlag(s.Workspace) + "'",
		Subject: &Subject{Workspace: s.Workspace},
	}
}

// noteMissingSecrets does not fail the check, because the machines may provide the variables.
func (c checker) noteMissingSecrets(r *CheckResult) {
	for _, s := range c.Diagnostics.MissingSecrets {
		r.Notes = append(r.Notes, DescribeMissingSecret(s))
	}
}
