package deploy

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestScriptSettings(t *testing.T) {
	const edition, keep = "edition = \"2027\"\n", "queued-runs = \"keep\"\n"
	for name, c := range map[string]struct{ inline, project, want, refusal string }{
		"none":                    {},
		"as released":             {project: "release-waiting = true\nimport-calls = 'warn'\nqueued-runs = 'latest'\n", want: "import-calls = \"warn\"\nrelease-waiting = true\n"},
		"inline without edition":  {inline: "release-waiting = true\ncolor = 1\n"},
		"inline":                  {inline: edition, want: edition + keep},
		"a number":                {inline: "edition = 2027\n", want: edition + keep},
		"inherited":               {project: edition + "setup = 7\n", want: edition + keep},
		"inherited opt-outs":      {project: edition + "release-waiting = false\nimport-calls = 'warn'\n", want: edition + "import-calls = \"warn\"\nrelease-waiting = false\n" + keep},
		"inline opt-out wins":     {inline: "release-waiting = false\n", project: edition + "release-waiting = true\n", want: edition + "release-waiting = false\n" + keep},
		"invalid for other tools": {project: "["},
		"unknown inline":          {inline: "edition = '2031'\n", project: edition, refusal: `job.py has an unknown edition "2031"`},
		"unknown inherited":       {project: "edition = '2031'\n", refusal: `pyproject.toml has an unknown edition "2031"`},
		"invalid with edition":    {project: edition + "[", refusal: "pyproject.toml"},
		"unknown setting":         {inline: edition + "setup = 'a:b'\n", refusal: "unknown setting setup"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			script := "# /// script\n# [tool.coflux]\n# " + strings.ReplaceAll(c.inline, "\n", "\n# ") + "///\n"
			for file, content := range map[string]string{"job.py": script, "pyproject.toml": "[tool.coflux]\n" + c.project} {
				if err := os.WriteFile(filepath.Join(dir, file), []byte(content), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			s, err := readScriptSettings(filepath.Join(dir, "job.py"), dir)
			if err != nil || c.refusal != "" {
				if err == nil || c.refusal == "" || !strings.Contains(err.Error(), c.refusal) {
					t.Fatalf("got the error %v, want %q", err, c.refusal)
				}
				return
			}
			if got, err := s.encode(); err != nil || got != "[tool.coflux]\n"+c.want {
				t.Errorf("got %q, %v; want %q", got, err, c.want)
			}
		})
	}
}
