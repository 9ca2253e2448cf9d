package deploy

import (
	"bytes"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/bmatcuk/doublestar/v4"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/node/code/bundle"
	"github.com/coflux-mesh/coflux/node/secret/mask"
)

var (
	// privateKey matches the start of a key in PEM or OpenPGP form, also inside a string literal. The
	// header alone is not a key: code that handles keys mentions it.
	privateKey = regexp.MustCompile(`(?s)-----BEGIN [A-Z ]*PRIVATE KEY( BLOCK)?-----.{0,200}?[A-Za-z0-9+/\\]{60}`)
	// credentialStore matches the names of the files whose only purpose is to hold keys or passwords.
	credentialStore = regexp.MustCompile(`^([._]netrc|\.(pgpass|my\.cnf|pypirc|git-credentials|htpasswd)|` +
		`credentials(\.json)?|secrets\.(toml|ya?ml|json)|id_(rsa|dsa|ecdsa|ed25519)|.*\.(p12|pfx|jks|keytab|ppk))$`)
	trustStore = regexp.MustCompile(`(?i)trust|cacerts`)
	testModule = regexp.MustCompile(`(^|/)(tests?/|test_[^/]*$|conftest\.py$)|_test\.py$`)
)

// leaveOutCredentials packs the project again without its private keys and password files, except for
// those that include selects.
func (p *Project) leaveOutCredentials(include []string) error {
	for _, file := range p.findCredentials() {
		if !file.Suspicious || !slices.Contains(p.Bundle.Files, file.Path) || isIncluded(file.Path, include) {
			continue
		}
		content, err := os.ReadFile(filepath.Join(p.Dir, file.Path))
		if err != nil {
			return err
		}
		if !holdsCredentials(path.Base(file.Path), content) {
			continue
		}
		if path.Ext(file.Path) == ".py" && !testModule.MatchString(file.Path) { // the code would be incomplete
			const hint = "move the key to 'coflux secrets set'. To let everyone with the read role read it, " +
				"add the file to pyproject.toml: [tool.coflux] include = [%q]"
			return clierr.WithHint(fmt.Errorf("%s contains a private key", file.Path), fmt.Sprintf(hint, file.Path))
		}
		p.credentialFiles = append(p.credentialFiles, file.Path)
	}
	if len(p.credentialFiles) == 0 {
		return nil
	}
	p.Bundle.Files = slices.DeleteFunc(p.Bundle.Files, func(name string) bool {
		return slices.Contains(p.credentialFiles, name)
	})
	return p.pack(p.layout)
}

func isIncluded(name string, include []string) bool {
	return slices.ContainsFunc(include, func(pattern string) bool {
		pattern = strings.TrimSuffix(pattern, "/")
		return doublestar.MatchUnvalidated("{"+pattern+","+pattern+"/**}", name) // bundle.Select has validated it
	})
}

func holdsCredentials(base string, content []byte) bool {
	content = bytes.ReplaceAll(content, []byte{0}, nil) // it may be UTF-16
	if credentialStore.MatchString(base) && !trustStore.MatchString(base) {
		return true
	}
	return privateKey.Match(content) || (path.Ext(base) == ".env" && len(mask.Credentials(string(content))) > 0)
}

// findCredentials searches the bundle, once for each content.
func (p *Project) findCredentials() []bundle.Credentials {
	if p.searchedBundle != p.Bundle.Key {
		p.credentials, _ = bundle.FindCredentials(bytes.NewReader(p.Bundle.Content)) // reading memory cannot fail
		p.searchedBundle = p.Bundle.Key
	}
	return p.credentials
}

// CredentialWarnings describes the credentials that remain in the project's bundle, and who can read
// them.
func (p *Project) CredentialWarnings() (warnings []string) {
	var withTokens []string
	for _, file := range p.findCredentials() {
		if len(file.Tokens) > 0 {
			withTokens = append(withTokens, file.Path)
		}
		if p.singleFile && file.Suspicious { // the user has named the file, and nothing can run without it
			content, _ := os.ReadFile(filepath.Join(p.Dir, file.Path)) // it has just been packed
			if privateKey.Match(content) {
				warnings = append(warnings, file.Path+" contains a private key, which everyone with the read role "+
					"can read. Move it to 'coflux secrets set'")
			}
		}
	}
	const remedy = "Keep secrets in 'coflux secrets set', and their files in .gitignore"
	if len(withTokens) > 0 {
		warnings = append(warnings, "the deployment includes a Coflux token, in "+listNames(withTokens)+". Every task and everyone with the worker or admin role can read it,"+
			" and if it belongs to another mesh, so can the read role. "+remedy)
	}
	return warnings
}
