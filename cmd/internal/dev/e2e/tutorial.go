package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"
)

// tutorialRun is the run ID that the reader replaces with their own.
const tutorialRun = "RmpbFxG"

var (
	fencedBlock = regexp.MustCompile("(?ms)^```(\\w*)\n(.*?)^```")
	// varyingOutput matches durations, nodes, roles, addresses, process IDs, slots, failure groups, and the
	// attempts of the workflow, which also releases its process if its tasks are slow.
	varyingOutput = regexp.MustCompile(`\b((\d+m ?)?[\d.]+m?s|n\d|leader|voter|replica|` +
		`127\.0\.0\.1:\d+|pid \d+|slots \d+/\d+|F[\da-f]{10}|1:\d)\b`)
)

// FollowTutorial follows node/docs/tutorial.md. It writes the files, applies the diffs, runs the
// commands in a shell, and expects every line of output that the page shows.
func FollowTutorial(t *testing.T) {
	host := fmt.Sprintf("COFLUX_HOST=127.0.0.1:%d", FreePorts(t)) // never a developer's own node
	r := &tutorialReader{t: t, dir: filepath.Join(t.TempDir(), "shop"), run: tutorialRun, env: append(DeveloperEnvironment(), host)}
	r.must(os.Mkdir(r.dir, 0o700))
	for _, block := range fencedBlock.FindAllStringSubmatch(r.read(Source("node/docs/tutorial.md")), -1) {
		switch language, text := block[1], block[2]; language {
		case "python":
			r.write(r.find(`^# (\S+)`, text), text)
		case "diff":
			r.patch("sales.py", text)
		case "console":
			for _, step := range strings.Split("\n"+text, "\n$ ")[1:] {
				command, want, _ := strings.Cut(step, "\n")
				r.enter(command, want)
			}
		default:
			t.Fatalf("cannot follow a block in the language %q", language)
		}
	}
	Await(t, WaitTimeout, func() string {
		if runs, _ := r.shell("coflux runs list --status completed"); strings.Count(runs, "sales/report") != 3 {
			return "want three completed runs, including the retried one:\n" + runs
		}
		return ""
	})
}

// DeveloperEnvironment returns the variables of a terminal in which the programs, the Python package
// and its pytest plugin are installed. Its Python is LibrariesPython.
func DeveloperEnvironment() []string {
	searchPath := append([]string{Source("pyexec/sdk")}, filepath.SplitList(os.Getenv("PYTHONPATH"))...)
	return []string{
		"PATH=" + Bin + ":" + filepath.Dir(LibrariesPython()) + ":" + os.Getenv("PATH"),
		"PYTHONPATH=" + strings.Join(searchPath, ":"), "PYTHONDONTWRITEBYTECODE=1",
		"PYTEST_DISABLE_PLUGIN_AUTOLOAD=1", "PYTEST_PLUGINS=coflux.pytest_plugin", "LC_ALL=C.UTF-8",
	}
}

// tutorialReader holds the state of the reader's two terminals.
type tutorialReader struct {
	t          *testing.T
	dir        string
	env        []string
	meshOutput string // of coflux dev
	output     string // of the latest command
	run        string
}

// enter runs a command, with the addresses and IDs that the reader copies from earlier output.
func (r *tutorialReader) enter(command, want string) {
	switch {
	case strings.HasPrefix(command, "coflux dev --nodes"):
		r.startMesh(command, want)
		return
	case strings.HasPrefix(command, "export COFLUX_HOST="):
		var hosts []string
		for _, node := range []string{"n1", "n2", "n3"} {
			hosts = append(hosts, r.find(node+` +http://(\S+)`, r.meshOutput))
		}
		r.env = append(r.env, "COFLUX_HOST="+strings.Join(hosts, ","))
		return
	case strings.HasPrefix(command, "kill -9 "):
		command = "kill -9 " + r.find(`leader +pid (\d+)`, r.meshOutput)
	}
	unfinished := strings.Contains(want, "without a process")
	wantFailure := unfinished || strings.Contains(want, "\nNameError")
	var timeout time.Duration // only the inspection of a run in progress is repeated
	if unfinished {
		timeout = WaitTimeout
	}
	Await(r.t, timeout, func() string {
		var err error
		r.output, err = r.shell(strings.ReplaceAll(command, tutorialRun, r.run))
		if (err != nil) != wantFailure {
			return fmt.Sprintf("%s: unexpected exit status (%v)\n%s", command, err, r.output)
		}
		if strings.Contains(command, "--no-wait") {
			r.run = r.find(`run: (\w+)`, r.output)
		}
		return missingOutput(command, strings.ReplaceAll(want, tutorialRun, r.run), r.output)
	})
}

// startMesh leaves a command running until the test ends.
func (r *tutorialReader) startMesh(command, want string) {
	log := filepath.Join(r.t.TempDir(), "dev.log")
	dev := Launch(r.t, log, r.dir, []string{"/bin/sh", "-c", "exec " + command}, r.env...)
	r.t.Cleanup(func() {
		dev.Signal(r.t, syscall.SIGINT)
		dev.Wait(r.t, WaitTimeout)
	})
	Await(r.t, WaitTimeout, func() string {
		r.meshOutput = r.read(log)
		return missingOutput(command, want, r.meshOutput)
	})
}

// missingOutput describes the first line of want that got lacks, if any. "..." matches anything.
func missingOutput(command, want, got string) string {
	normalize := func(text string) string {
		return " " + strings.Join(strings.Fields(varyingOutput.ReplaceAllString(text, "_")), " ") + " "
	}
	for line := range strings.Lines(want) {
		pattern := strings.ReplaceAll(regexp.QuoteMeta(normalize(line)), `\.\.\. `, ".*")
		if !regexp.MustCompile(pattern).MatchString(normalize(got)) {
			return fmt.Sprintf("%s did not print %q:\n%s", command, line, got)
		}
	}
	return ""
}

func (r *tutorialReader) shell(command string) (string, error) {
	ctx, cancel := context.WithTimeout(r.t.Context(), WaitTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", command)
	cmd.Dir, cmd.Env, cmd.WaitDelay = r.dir, append(Environment(), r.env...), WaitTimeout
	out, err := cmd.CombinedOutput()
	r.t.Logf("$ %s\n%s", command, out)
	return string(out), err
}

// patch applies a diff that has only removed and added lines.
func (r *tutorialReader) patch(file, diff string) {
	lines := map[byte]string{}
	for line := range strings.Lines(diff) {
		lines[line[0]] += line[1:]
	}
	text := r.read(filepath.Join(r.dir, file))
	if strings.Count(text, lines['-']) != 1 {
		r.t.Fatalf("this diff does not apply to %s:\n%s", file, diff)
	}
	r.write(file, strings.Replace(text, lines['-'], lines['+'], 1))
}

// find returns the first group of a pattern that must match.
func (r *tutorialReader) find(pattern, text string) string {
	r.t.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(text)
	if match == nil {
		r.t.Fatalf("no match for %s in:\n%s", pattern, text)
	}
	return match[1]
}

func (r *tutorialReader) read(path string) string {
	text, err := os.ReadFile(path)
	r.must(err)
	return string(text)
}

func (r *tutorialReader) write(file, text string) {
	r.must(os.WriteFile(filepath.Join(r.dir, file), []byte(text), 0o600))
}

func (r *tutorialReader) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}
