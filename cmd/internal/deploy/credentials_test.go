package deploy

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/code/bundle"
)

var dummyKey = `-----BEGIN PRIVATE KEY-----\n` + strings.Repeat("A", 64) + `\n-----END PRIVATE KEY-----\n`

func readFiles(t *testing.T, files map[string]string) (*Project, error) {
	t.Helper()
	dir := t.TempDir()
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return ReadProject(dir, "shop", 0)
}

func TestPrivateKeysAreLeftOut(t *testing.T) {
	t.Parallel()
	p, err := readFiles(t, map[string]string{
		"pyproject.toml": "[tool.coflux]\ninclude = ['chosen.*']",
		"flows.py":       "import coflux\nHEADER = '-----BEGIN PRIVATE KEY-----'\nopen('account.json')",
		"account.json":   `{"private_key": "` + dummyKey + `"}`,
		"chosen.json":    dummyKey,
		"test_sign.py":   "KEY = '" + dummyKey + "'",
		"client.p12":     "binary",
		"truststore.p12": "binary",
		".netrc":         "machine a login b password c",
		"prod.env":       "A=1\nDB_PASSWORD=hunter2\n",
		"defaults.env":   "A=1\n",
		"secrets.toml":   "[db]\ndb_password = \"hunter2\"\n",
		"secrets.yaml":   "db:\n  password: hunter2\n",
	})
	if err != nil {
		t.Fatal(err)
	}
	want := []string{"chosen.json", "defaults.env", "flows.py", "pyproject.toml", "truststore.p12"}
	if !slices.Equal(p.Bundle.Files, want) {
		t.Errorf("got %v, want %v", p.Bundle.Files, want)
	}
	packed, err := bundle.FindCredentials(bytes.NewReader(p.Bundle.Content))
	isUnwanted := func(c bundle.Credentials) bool { return !slices.Contains(want, c.Path) }
	if err != nil || slices.ContainsFunc(packed, isUnwanted) {
		t.Errorf("the bundle has %v, %v", packed, err)
	}
	warnings, _ := p.settingsMessages(func() Environment { return Environment{} })
	if text := strings.Join(warnings, "\n"); strings.Count(text, "account.json") != 1 || p.CredentialWarnings() != nil {
		t.Errorf("warnings: %s, %v", text, p.CredentialWarnings())
	}
}

func TestPrivateKeyInCodeStopsTheDeploy(t *testing.T) {
	t.Parallel()
	files := map[string]string{"flows.py": "import coflux\nKEY = '" + dummyKey + "'"}
	if _, err := readFiles(t, files); err == nil || !strings.Contains(err.Error(), "flows.py contains a private key") {
		t.Errorf("got %v", err)
	}
	files["pyproject.toml"] = "[tool.coflux]\ninclude = ['flows.py']"
	p, err := readFiles(t, files)
	if err != nil || p.CredentialWarnings() != nil {
		t.Fatalf("an included file: %v", err)
	}
	p.singleFile = true
	if warnings := p.CredentialWarnings(); len(warnings) != 1 {
		t.Errorf("a single file: %v", warnings)
	}
}
