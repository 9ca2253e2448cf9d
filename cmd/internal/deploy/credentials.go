package deploy

import (
	"bytes"
	"strings"

	"github.com/coflux-mesh/coflux/node/code/bundle"
	"github.com/coflux-mesh/coflux/node/text/truncate"
)

// maxListedFiles limits the length of the list of files in a warning.
const maxListedFiles = 300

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
	list := func(paths []string) string { return truncate.Runes(strings.Join(paths, ", "), maxListedFiles, "…") }
	const remedy = "Keep secrets in 'coflux secrets set', and their files in .gitignore"
	if len(withTokens) > 0 {
		warnings = append(warnings, "the deployment includes a Coflux token, in "+list(withTokens)+". Every task and everyone with the worker or admin role can read it,"+
			" and if it belongs to another mesh, so can the read role. "+remedy)
	}
	if len(others) > 0 {
		warnings = append(warnings, "the deployment includes what looks like credentials, in "+list(others)+". Every task and everyone with the read role can read them. "+remedy)
	}
	return warnings
}
