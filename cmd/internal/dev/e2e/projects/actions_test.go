//go:build e2e

package projects

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
	"golang.org/x/sync/errgroup"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// actionsRunner runs the shell steps of examples/github-actions/coflux.yml.
type actionsRunner struct {
	mesh     *e2e.Mesh
	context  map[string]string // the values of expressions
	workflow struct {
		Env  map[string]string
		Jobs map[string]struct {
			Env   map[string]string
			Steps []struct {
				Run, If string
				Env     map[string]string
			}
		}
	}
}

var actionsExpression = regexp.MustCompile(`\$\{\{ (.*?) \}\}`)

// run runs a job in a checkout. A comment on the pull request is returned as a part of the output.
func (r *actionsRunner) run(job, checkout string, number int) (output string, err error) {
	context := maps.Clone(r.context)
	context["github.event.pull_request.number"] = fmt.Sprint(number)
	temp := r.mesh.T.TempDir()
	path := e2e.Bin + ":" + os.Getenv("PATH") + ":" + os.Getenv("COFLUX_TEST_TOOLS")
	const gh = `gh() { echo "comment on $3:"; cat "${@: -1}"; }; `
	for _, step := range r.workflow.Jobs[job].Steps {
		if step.Run == "" || (err != nil && step.If == "") {
			continue
		}
		cmd := exec.CommandContext(r.mesh.T.Context(), "bash", "-eo", "pipefail", "-c", gh+step.Run)
		cmd.Dir = checkout
		cmd.Env = append(e2e.Environment(), "RUNNER_TEMP="+temp, "XDG_CONFIG_HOME="+temp, "PATH="+path)
		for _, env := range []map[string]string{r.workflow.Env, r.workflow.Jobs[job].Env, step.Env} {
			for name, value := range env {
				cmd.Env = append(
					cmd.Env,
					name+"="+actionsExpression.ReplaceAllStringFunc(value, func(text string) string {
						return context[actionsExpression.FindStringSubmatch(text)[1]]
					}),
				)
			}
		}
		out, stepErr := cmd.CombinedOutput()
		output += string(out)
		if stepErr != nil {
			err = fmt.Errorf("%s: %w\n%s", step.Run, stepErr, output)
		}
	}
	return output, err
}

// newActionsRunner follows the README.
func newActionsRunner(m *e2e.Mesh, example string) *actionsRunner {
	r := &actionsRunner{mesh: m, context: map[string]string{}}
	definition, err := os.ReadFile(filepath.Join(example, "coflux.yml"))
	m.Must(err)
	m.Must(yaml.Unmarshal(definition, &r.workflow))
	var hosts []string
	for _, n := range m.Nodes {
		hosts = append(hosts, n.Host())
	}
	r.context["vars.COFLUX_HOST"] = strings.Join(hosts, ",")
	readme, err := os.ReadFile(filepath.Join(example, "README.md"))
	m.Must(err)
	for _, match := range regexp.MustCompile(`(?m)^   coflux (.*)`).FindAllStringSubmatch(string(readme), -1) {
		args := strings.Fields(strings.ReplaceAll(match[1], "'", ""))
		r.context["secrets."+args[3]] = e2e.Document[struct{ Token string }](m.Nodes[0], args...).Token
	}
	return r
}

func TestGitHubActions(t *testing.T) {
	if os.Getenv("COFLUX_TEST_TOOLS") == "" {
		t.Skip("requires uv: run .ci/run --full projects")
	}
	const previews = 20
	m := e2e.StartMesh(t, 3, "--workspace", "default", "--workspace", "staging", "--workspace", "pr/*")
	n := m.Nodes[0]
	example := e2e.Source("examples", "github-actions")
	runner := newActionsRunner(m, example)
	checkout := func(name string, vat int) string {
		dir := filepath.Join(m.Dir, name)
		m.Must(os.CopyFS(dir, os.DirFS(example)))
		code, err := os.ReadFile(filepath.Join(dir, "reports.py"))
		m.Must(err)
		changed := strings.Replace(string(code), "VAT_PERCENT = 19", fmt.Sprint("VAT_PERCENT = ", vat), 1)
		return m.WriteProject(name, map[string]string{"reports.py": changed, ".gitignore": "uv.lock\n"})
	}
	expect := func(job, dir string, number int, wanted ...string) (string, error) {
		output, err := runner.run(job, dir, number)
		for _, want := range wanted {
			if err == nil && !strings.Contains(output, want) {
				err = fmt.Errorf("%s of %d lacks %q:\n%s", job, number, want, output)
			}
		}
		return output, err
	}
	must := func(_ string, err error) { t.Helper(); m.Must(err) }
	must(expect("deploy", checkout("main", 19), 0, "3451 cents in sample-orders"))

	stopLoad := m.StartSubmitting("production")
	var group errgroup.Group
	group.SetLimit(4)
	for number := 1; number <= previews; number++ {
		dir := checkout(fmt.Sprint("branch", number), 100*number)
		group.Go(func() error {
			const recomputed = "Cached tasks that would run again:\n- reports/total\n"
			if _, err := expect("plan", dir, number, fmt.Sprintf("comment on %d:", number), recomputed); err != nil {
				return err
			}
			_, err := expect("preview", dir, number, fmt.Sprint(2900*(number+1), " cents in sample-orders"))
			return err
		})
	}
	m.Must(group.Wait())
	t.Logf("production has run %d workflows beside the previews", stopLoad())
	m.Settle(e2e.WaitTimeout)
	m.Verify(true)
	runs := e2e.Document[struct{ Runs []client.RunSummary }](n, "-w", "pr/7", "runs", "list").Runs
	if len(runs) != 1 {
		t.Fatalf("the runs of a preview: %v", runs)
	}
	n.ExpectCLI(`extract.*cached`, "-w", "pr/7", "runs", "inspect", runs[0].RunID)
	n.ExpectCLI("3451 cents in orders", "submit", "--result", "reports/daily", "2027-01-04")

	asPreview := func(args ...string) e2e.Output {
		env := []string{"COFLUX_HOST=" + n.Host(), "COFLUX_TOKEN=" + runner.context["secrets.COFLUX_PREVIEW_TOKEN"]}
		return e2e.RunBinary(t, m.Dir, env, e2e.WaitTimeout, "coflux", args...)
	}
	n.ExpectCLI("", "workspaces", "create", "pr/other", "--base", "staging")
	for args, want := range map[string]string{
		"-w pr/other workspaces archive":           "requires the operate role",
		"-w staging workspaces archive":            "requires the operate role",
		"-w staging deploy branch1 --base staging": "is not derived from staging",
		"-w pr/99 deploy branch1 --base default":   "base workspace not found",
	} {
		if o := asPreview(strings.Fields(args)...); o.Status == 0 || !strings.Contains(o.Stderr, want) {
			t.Errorf("coflux %s: want %q\n%s", args, want, o)
		}
	}

	must(expect("deploy", filepath.Join(m.Dir, "branch1"), 0, "5800 cents in sample-orders"))
	n.ExpectCLI("5800 cents in orders", "submit", "--result", "reports/daily", "2027-01-04")
	for number := 1; number <= previews; number++ {
		must(expect("clean-up", m.Dir, number))
	}
	must(expect("clean-up", m.Dir, 1)) // it no longer exists
	var live []string
	for _, w := range e2e.Document[map[string]client.Workspace](n, "workspaces") {
		if w.State != "archived" {
			live = append(live, w.Name)
		}
	}
	slices.Sort(live)
	if !slices.Equal(live, []string{"default", "pr/other", "staging"}) {
		t.Errorf("the workspaces after the clean-up: %v", live)
	}
}
