package deploy

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestScriptSettings(t *testing.T) {
	const keep = "queued-runs = \"keep\"\n"
	const allow = "import-calls = \"allow\"\n"
	const hold = "release-waiting = false\n"
	for name, c := range map[string]struct{ inline, project, want, refusal string }{
		"none":                    {want: keep},
		"settings for projects":   {project: "queued-runs = 'latest'\nsetup = 7\n", want: keep},
		"inherited opt-out":       {project: allow, want: allow + keep},
		"inline opt-out wins":     {inline: hold, project: "release-waiting = true\n", want: hold + keep},
		"invalid for other tools": {project: "[", want: keep},
		"unknown inline":          {inline: "edition = 2027\n", refusal: "job.py has an unknown setting edition"},
		"invalid with a setting":  {project: hold + "[", refusal: "pyproject.toml"},
		"unknown setting":         {inline: "setup = 'a:b'\n", refusal: "unknown setting setup"},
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
