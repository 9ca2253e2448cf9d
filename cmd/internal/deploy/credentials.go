package deploy

import (
	"bytes"

	"github.com/coflux-mesh/coflux/node/code/bundle"
)

// CredentialWarnings describes the credentials in the project's bundle, and who can read them.
func (p *Project) CredentialWarnings() (warnings []string) {
	found, _ := bundle.FindCredentials(bytes.NewReader(p.Bundle.Content)) // reading memory cannot fail
	var withTokens, others []string
	for _, file := range found {
		if len(file.Tokens) > 0 {
			withTokens = append(withTokens, file.Path)
		} else if file.Suspicious {
			others = append(others, file.Path)
		}
	}
	const remedy = "Keep secrets in 'coflux secrets set', and their files in .gitignore"
	if len(withTokens) > 0 {
		warnings = append(warnings, "the deployment includes a Coflux token, in "+listNames(withTokens)+". Every task and everyone with the worker or admin role can read it,"+
			" and if it belongs to another mesh, so can the read role. "+remedy)
	}
	if len(others) > 0 {
		warnings = append(warnings, "the deployment includes what looks like credentials, in "+listNames(others)+". Every task and everyone with the read role can read them. "+remedy)
	}
	return warnings
}
