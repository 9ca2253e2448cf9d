package e2e

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/coflux-mesh/coflux/node/api/client"
)

// CLI runs the CLI against a node, as a user would.
func (n *Node) CLI(args ...string) Output {
	n.Mesh.T.Helper()
	return RunBinary(n.Mesh.T, n.Mesh.Dir, []string{"COFLUX_HOST=" + n.Host(), "COFLUX_TOKEN=" + n.Mesh.Token}, WaitTimeout, "coflux", args...)
}

// ExpectCLI runs a command and checks that it exits with status 0 and that its stdout matches want.
func (n *Node) ExpectCLI(want string, args ...string) string {
	n.Mesh.T.Helper()
	o := n.CLI(args...)
	if o.Status != 0 || !regexp.MustCompile(want).MatchString(o.Stdout) {
		n.Mesh.T.Errorf("coflux %s: output does not match %s\n%s", strings.Join(args, " "), want, o)
	}
	return strings.TrimSpace(o.Stdout)
}

// Document runs a command with -o json and decodes what it prints.
func Document[T any](n *Node, args ...string) (doc T) {
	n.Mesh.T.Helper()
	o := n.CLI(append(args, "-o", "json")...)
	if err := json.Unmarshal([]byte(o.Stdout), &doc); err != nil || o.Status != 0 {
		n.Mesh.T.Errorf("coflux %s -o json: %v\n%s", strings.Join(args, " "), err, o)
	}
	return doc
}

// ExpectResult waits for a run, and compares its result with a JSON value.
func (n *Node) ExpectResult(run, want string) {
	n.Mesh.T.Helper()
	n.CLI("runs", "inspect", "--wait", run)
	if got := Compact(n.ExpectCLI(``, "runs", "result", run)); got != Compact(want) {
		n.Mesh.T.Errorf("run %s returned %s, want %s", run, got, want)
	}
}

// SubmitNoWait starts a run without waiting for it.
func SubmitNoWait(n *Node, args ...string) string {
	n.Mesh.T.Helper()
	out := n.ExpectCLI(`\(run: R\w+\)`, append([]string{"submit", "--no-wait"}, args...)...)
	return strings.TrimSuffix(out[strings.LastIndex(out, " ")+1:], ").")
}

// AwaitPrompt waits until the node lists a prompt of the run, and returns its ID. Other prompts may
// be opened in the meantime.
func (n *Node) AwaitPrompt(run string) (id string) {
	n.Mesh.T.Helper()
	Await(n.Mesh.T, WaitTimeout, func() string {
		for key := range Document[map[string]client.InputSummary](n, "inputs", "list", "--run", run) {
			id = key
			return ""
		}
		return "run " + run + " has no open prompt"
	})
	return id
}

// ExpectRefusal runs a command that must fail with a JSON error that has the given code.
func (n *Node) ExpectRefusal(code string, args ...string) {
	n.Mesh.T.Helper()
	if o := n.CLI(append(args, "-o", "json")...); o.Status != 2 || o.Stdout != "" || !strings.HasPrefix(o.Stderr, `{"error":"`+code+`"`) || strings.Contains(o.Stderr, "goroutine") {
		n.Mesh.T.Errorf("coflux %s: want error code %s\n%s", strings.Join(args, " "), code, o)
	}
}

// AwaitMention waits until the output of a command contains want.
func (n *Node) AwaitMention(want string, args ...string) {
	n.Mesh.T.Helper()
	Await(n.Mesh.T, WaitTimeout, func() string {
		if o := n.CLI(args...); !strings.Contains(strings.Join(strings.Fields(o.Stdout), " "), want) {
			return "the output does not contain " + want + ":\n" + o.String()
		}
		return ""
	})
}

// Coflux runs a CLI command against a node.
func (m *Mesh) Coflux(n *Node, args ...string) (stdout string, err error) {
	cmd := exec.CommandContext(m.T.Context(), filepath.Join(Bin, "coflux"), append([]string{"--host", n.Host()}, args...)...)
	cmd.Env = Environment()
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("coflux %s: %w\n%s", strings.Join(args, " "), err, stderr.String())
	}
	m.T.Logf("coflux %s: %s%s", strings.Join(args, " "), stderr.String(), out)
	return string(out), err
}

// ExpectOutcome checks that a run's value, or its raw result if it has no value, matches want.
func (n *Node) ExpectOutcome(run, want string) {
	n.Mesh.T.Helper()
	r, err := AwaitResult(n.Mesh.T.Context(), n, n.Mesh.Workspace, run, WaitTimeout)
	if err != nil {
		n.Mesh.T.Fatal(err)
	}
	got := string(r.Raw)
	if r.Value != nil {
		got = string(r.Value.Data)
	}
	if !regexp.MustCompile(want).MatchString(got) {
		n.Mesh.T.Errorf("run %s ended with %s, want %s", run, got, want)
	}
}

// ExpectFailure checks that a command fails with output that matches want.
func (n *Node) ExpectFailure(want string, args ...string) {
	n.Mesh.T.Helper()
	if o := n.CLI(args...); o.Status == 0 || !regexp.MustCompile(want).MatchString(o.Stdout+o.Stderr) {
		n.Mesh.T.Errorf("coflux %s: want a failure that matches %s\n%s", strings.Join(args, " "), want, o)
	}
}

// AwaitOutput repeats a command until its output matches want.
func (n *Node) AwaitOutput(want string, args ...string) {
	n.Mesh.T.Helper()
	Await(n.Mesh.T, WaitTimeout, func() string {
		if o := n.CLI(args...); !regexp.MustCompile(want).MatchString(o.Stdout + o.Stderr) {
			return fmt.Sprintf("coflux %s: output does not match %s\n%s", strings.Join(args, " "), want, o)
		}
		return ""
	})
}

// ExpectOutput runs a command, and checks its status and its combined output.
func (n *Node) ExpectOutput(status int, want string, args ...string) {
	n.Mesh.T.Helper()
	if o := n.CLI(args...); o.Status != status || !regexp.MustCompile(want).MatchString(o.Stderr+o.Stdout) {
		n.Mesh.T.Errorf("coflux %v: want status %d and output that matches %s\n%s", args, status, want, o)
	}
}
