package crontab

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"os/user"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// userTimeout is how long the import waits for a node to report which user runs its commands.
const userTimeout = 15 * time.Second

// queryNodeUser returns the user that runs the node's commands, or "" if the node does not report
// it in time.
func (o *Importer) queryNodeUser(ctx context.Context, c *client.Client, workspace string, node targetNode) string {
	if !o.reportsUser {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, 2*userTimeout)
	defer cancel()
	requires, err := json.Marshal(node.requires())
	if err != nil {
		return ""
	}
	run, err := c.Submit(ctx, client.SubmitRequest{WorkspaceID: workspace, Module: ShellModule, Target: "whoami", Options: map[string]json.RawMessage{"requires": requires}})
	if err != nil {
		return ""
	}
	status, err := c.AwaitRun(ctx, workspace, run.RunID, userTimeout)
	if err != nil || !status.Done {
		_ = c.CancelExecution(ctx, workspace, run.ExecutionID, false) // the result is no longer needed
		return ""
	}
	var name string
	if status.Result != nil && status.Result.Value != nil {
		_ = json.Unmarshal(status.Result.Value.Data, &name)
	}
	return name
}

// reportUser prints which account runs the commands, and what to do if a crontab belongs to a
// different account.
func (o *Importer) reportUser(ctx context.Context, c *client.Client, workspace string, node targetNode, tabs []Source) {
	var expected []string
	for _, t := range tabs {
		if !slices.ContainsFunc(t.Jobs, func(job Job) bool { return job.User == t.User }) {
			continue
		}
		name := cmp.Or(t.User, t.owner)
		if current, err := user.Current(); name == "" && err == nil {
			name = current.Username
		}
		if !slices.Contains(expected, name) {
			expected = append(expected, name)
		}
	}
	if len(expected) == 0 {
		return
	}
	actual := o.queryNodeUser(ctx, c, workspace, node)
	for _, name := range expected {
		o.Notify("%s", userMessage(actual, name, node.name))
	}
}

// userMessage returns the message that reports which user runs the commands, with a warning if
// actual differs from expected.
func userMessage(actual, expected, tag string) string {
	switch actual {
	case "":
		return fmt.Sprintf("The commands run as the user that runs tasks on %s, even if the crontab belongs to a different user.", tag)
	case expected:
		return fmt.Sprintf("The commands run as %s.", actual)
	}
	return fmt.Sprintf("warning: the commands run as %s, not as %s. If that is wrong, delete the new schedules, start "+
		"'coflux worker --run-as %[2]s --name %[3]s-%[2]s coflux.shell' as root on that machine, and import the crontab with --node %[3]s-%[2]s.", actual, expected, tag)
}

// hasUserField reports whether every command starts with the name of a local user, as in system
// crontabs. It returns an error if only some do.
func hasUserField(jobs []Job) (bool, error) {
	var found []string
	for _, job := range jobs {
		words := strings.Fields(job.Command)
		if len(words) < 2 || isCommand(words[0], job.Env["PATH"]) {
			continue
		}
		if _, err := user.Lookup(words[0]); err == nil {
			found = append(found, fmt.Sprintf("%s on line %d", words[0], job.Line))
		}
	}
	if len(found) == len(jobs) || len(found) == 0 {
		return len(found) > 0, nil
	}
	return false, clierr.WithHint(errors.New("nothing was imported, because some commands start with user names: "+strings.Join(found, ", ")),
		"if each line specifies a user, as in /etc/cron.d, use --user to select whose lines to import; if such a name is a command, use its full path in the crontab")
}

// LikelyUser returns the first word of a job's command if it is not a command on this machine and
// the next word looks like one, and "" otherwise. Such a word is probably the user field of a line
// from another machine.
func LikelyUser(job Job) string {
	words, path := strings.Fields(job.Command), job.Env["PATH"]
	if len(words) < 2 || !userName.MatchString(words[0]) || isCommand(words[0], path) || !strings.HasPrefix(words[1], "/") && !isCommand(words[1], path) {
		return ""
	}
	return words[0]
}

var userName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_.-]*$`)

// isCommand reports whether word is a command. It queries the shell, so that builtins count too.
func isCommand(word, path string) bool {
	lookup := exec.Command("/bin/sh", "-c", `command -v "$1"`, "sh", word)
	lookup.Env = []string{"PATH=" + strings.TrimPrefix(path+":/usr/bin:/bin", ":")}
	return userName.MatchString(word) && lookup.Run() == nil
}
