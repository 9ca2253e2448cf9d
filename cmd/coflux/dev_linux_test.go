package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/testkit/heavy"
)

// Plain 'coflux dev' serves the modules of a deploy, even if some define no targets themselves.
func TestDevServesTheProject(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	cmd := exec.Command("coflux", "dev")
	cmd.Dir = t.TempDir()
	for name, text := range map[string]string{
		"src/shop/__init__.py": "",
		"src/shop/flows.py":    "from coflux import workflow\n\n@workflow\ndef add(a, b):\n    return a + b\n",
		"src/shop/views.py":    "import coflux\nfrom shop.flows import add\n",
		"report.py":            "import coflux\n",
		"test_shop.py":         "import coflux\nimport no_such_module\n",
	} {
		file := filepath.Join(cmd.Dir, name)
		_ = os.MkdirAll(filepath.Dir(file), 0o700)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	term := startOnTerminal(t, cmd)
	term.expect(t, "Ctrl-C stops them.")
	output := term.output.String()
	if !strings.Contains(output, " submit shop.flows/add A B") || strings.Contains(output, "test_shop") {
		t.Error(output)
	}
	host := regexp.MustCompile(`127\.0\.0\.1:[0-9]+`).FindString(output)
	id := strings.TrimSpace(run(t, host, "submit", "shop.flows/add", "1", "2"))
	if got := run(t, host, "runs", "result", id); got != "3\n" {
		t.Errorf("got %q", got)
	}
}
