//go:build e2e

package projects

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// directives returns the values of a script's comments with a name, followed by the defaults.
func directives(script, name string, defaults ...string) (values []string) {
	for _, match := range regexp.MustCompile(`(?m)^# `+name+`: (.*)`).FindAllStringSubmatch(script, -1) {
		values = append(values, match[1])
	}
	return append(values, defaults...)
}

// TestProjects runs each section of testdata/projects.txt. The node inherits a PYTHONPATH with
// another version of a package that every project needs.
func TestProjects(t *testing.T) {
	tools, wheels := os.Getenv("COFLUX_TEST_TOOLS"), os.Getenv("COFLUX_TEST_WHEELS")
	if tools == "" || wheels == "" {
		t.Skip("requires the tools and their build backends: run .ci/run --full projects")
	}
	text, err := os.ReadFile("testdata/projects.txt")
	must(t, err)
	python, err := filepath.EvalSymlinks(filepath.Join(tools, "python"))
	must(t, err)
	for _, section := range strings.Split(string(text), "\n-- ")[1:] {
		name, scripts, _ := strings.Cut(section, " --\n")
		t.Run(name, func(t *testing.T) {
			other := os.Getenv("COFLUX_TEST_OTHER_PYTHON")
			if directives(scripts, "needs") != nil && other == "" {
				t.Skip("requires COFLUX_TEST_OTHER_PYTHON")
			}
			t.Setenv("OTHER_PYTHON", other)
			m, root := e2e.NewMesh(t), t.TempDir()
			if directives(scripts, "needs") != nil {
				m.Env = append(m.Env, "PATH="+os.Getenv("PATH")+":"+filepath.Dir(other))
			}
			registry := startRegistry(t, wheels, root)
			m.Env = append(m.Env, "PYTHONPATH="+m.WriteProject("site", map[string]string{"alpha.py": "VALUE = 'site'", "site_only.py": "VALUE = 'site'", "sitecustomize.py": "VALUE = 'site'"}))
			p := project{t: t, node: m.Add("--python", python), root: root, dir: filepath.Join(root, directives(scripts, "dir", "shop")[0]),
				run: directives(scripts, "run")[0], module: directives(scripts, "module", "shop.flows")[0]}
			m.Ready()
			configureTools(t, tools, registry.URL)
			for i, script := range strings.Split(scripts, "# then\n") {
				p.shell([]string{p.root, p.dir}[min(i, 1)], script)
				registry.publish("2.0")
				p.deploy(directives(script, "says"))
				p.compare(script)
				if directives(script, "repair") != nil {
					p.repair()
					p.compare(script)
				}
			}
			p.node.ExpectResult(e2e.SubmitNoWait(p.node, p.module+"/inherited"), `["site", "site"]`)
		})
	}
}

// configureTools gives the tools a home directory of their own, and no registry but ours.
func configureTools(t *testing.T, tools, url string) {
	for _, entry := range os.Environ() {
		if name, _, _ := strings.Cut(entry, "="); regexp.MustCompile(`(?i)^(UV|PIP|PIPENV|POETRY|PDM|HATCH|XDG|VIRTUAL|CONDA|WORKON)_|_PROXY$`).MatchString(name) {
			t.Setenv(name, "") // restores it afterward
			must(t, os.Unsetenv(name))
		}
	}
	for name, value := range map[string]string{
		"HOME": t.TempDir(), "PATH": tools + ":" + os.Getenv("PATH"), "HTTPS_PROXY": url, "REGISTRY": url, "PRIVATE": url + "/private",
		"UV_DEFAULT_INDEX": url + "/simple", "PIP_INDEX_URL": url + "/simple", "PDM_PYPI_URL": url + "/simple", "PIP_CONFIG_FILE": os.DevNull,
		"UV_PYTHON_DOWNLOADS": "never", "PIP_DISABLE_PIP_VERSION_CHECK": "1", "PDM_CHECK_UPDATE": "0", "POETRY_KEYRING_ENABLED": "false", "VIRTUALENV_NO_PERIODIC_UPDATE": "1",
	} {
		t.Setenv(name, value)
	}
}

type project struct {
	t                      *testing.T
	node                   *e2e.Node
	root, dir, run, module string
}

func (p project) shell(dir, script string) string {
	var stderr strings.Builder
	cmd := exec.CommandContext(p.t.Context(), "bash", "-euxc", ". \"$TESTDATA/functions.sh\"\n"+script)
	cmd.Dir, cmd.Stderr = dir, &stderr
	cmd.Env = append(e2e.Environment(), "TESTDATA="+e2e.Source("cmd/internal/dev/e2e/projects/testdata"),
		"SDK="+e2e.Source("pyexec/sdk"))
	out, err := cmd.Output()
	if err != nil {
		p.t.Fatalf("%v\n%s%s", err, out, &stderr)
	}
	return string(out)
}

// lockFiles returns the contents of all lock files.
func (p project) lockFiles() map[string]string {
	files := map[string]string{}
	must(p.t, filepath.WalkDir(p.root, func(file string, entry fs.DirEntry, err error) error {
		if err == nil && regexp.MustCompile(`^(\w+\.lock|pylock\.toml)$`).MatchString(entry.Name()) {
			var content []byte
			content, err = os.ReadFile(file)
			files[file] = string(content)
		}
		return err
	}))
	return files
}

// deploy deploys twice. The second time must change nothing, and repeat the messages.
func (p project) deploy(says []string) {
	before := p.lockFiles()
	for _, outcome := range []string{"ready in", "is already deployed"} {
		o := p.node.CLI("deploy", "--yes", p.dir) // it may undo a repair
		if o.Status != 0 || !strings.Contains(o.Stdout, outcome) {
			p.t.Fatalf("want %q: %s", outcome, o)
		}
		lines := strings.Split(o.Stderr, "\n")
		for _, pattern := range says {
			if !regexp.MustCompile(pattern).MatchString(o.Stderr) {
				p.t.Errorf("no message matches %s: %s", pattern, o)
			}
			lines = slices.DeleteFunc(lines, regexp.MustCompile(pattern).MatchString)
		}
		for _, line := range lines {
			if strings.HasPrefix(line, "warning:") && !strings.Contains(line, "undoes a repair") {
				p.t.Errorf("unexpected %s", line)
			}
		}
	}
	if diff := cmp.Diff(before, p.lockFiles()); diff != "" {
		p.t.Errorf("the deploy has changed a lock file:\n%s", diff)
	}
}

func (p project) compare(script string) {
	got := e2e.Decode[string](p.t, p.node.ExpectCLI(``, "runs", "result", p.submit("report")))
	want := p.shell(p.dir, fmt.Sprintf(`PYTHONPATH=$SDK %s python -B -c 'import %s as m; print(m.report(), end="")'`, p.run, p.module))
	for _, name := range directives(script, "omits") {
		line := regexp.MustCompile(`(?m)^` + name + `: .*version.*`)
		if !line.MatchString(want) {
			p.t.Errorf("the tool does not install %s", name)
		}
		want = line.ReplaceAllString(want, name+": missing")
	}
	if diff := cmp.Diff(strings.Split(want, "\n"), strings.Split(got, "\n")); diff != "" {
		p.t.Errorf("after\n%s\n(-%s +deployed):\n%s", script, p.run, diff)
	}
}

// submit runs a workflow, and returns the ID of the finished run.
func (p project) submit(workflow string) string {
	run := e2e.SubmitNoWait(p.node, p.module+"/"+workflow)
	p.node.CLI("runs", "inspect", "--wait", run)
	return run
}

// repair deploys a fix from a folder that has nothing from outside the deployed directory.
func (p project) repair() {
	run := p.submit("fails")
	p.node.CLI("fix", run)
	p.shell(p.node.Mesh.Dir, `find fix-*/code -name flows.py | xargs sed -i 's/raise ValueError/return str/'; echo >>fix-*/code/pyproject.toml`)
	p.node.ExpectFailure("uv.lock, which is not part of the deployed code", "fix", run, "--done")
	p.shell(p.node.Mesh.Dir, `sed -i '$d' fix-*/code/pyproject.toml`)
	p.node.ExpectCLI(``, "fix", run, "--done")
	p.node.ExpectResult(run, `"edit this line"`)
}
