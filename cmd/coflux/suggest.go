package main

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/text/suggest"
)

// commandSynonyms maps verbs used by other programs to the equivalent commands.
var commandSynonyms = map[string]string{
	"run": "submit", "trigger": "submit", "call": "submit", "status": "runs list", "ps": "queue", "stop": "cancel", "kill": "cancel",
	"show": "inspect", "get": "inspect", "describe": "inspect", "ls": "list", "add": "create", "new": "create", "remove": "delete", "rm": "delete",
	"create": "add", "delete": "remove", "retry": "rerun", "answer": "respond",
	"start": "dev", "serve": "dev", "server": "dev", "init": "dev", "up": "dev", "standalone": "dev",
	"ui": "open", "dashboard": "open", "flower": "open", "webserver": "open", "debug": "fix", "beat": "schedules", "cron": "schedules",
	"dags": "workflows", "flow": "workflows", "flows": "workflows", "flow-run": "runs list", "work-pool": "pools", "revoke": "cancel", "purge": "cancel",
	"man": "docs", "manual": "docs", "documentation": "docs", "tutorial": "docs",
}

// uiCommands maps the nouns of the web UI, in the singular, to the commands that show the same.
var uiCommands = map[string]string{
	"question": "inputs", "approval": "inputs", "limit": "concurrency", "storage": "history", "worker": "sessions",
	"environment": "env", "variable": "env", "machine": "nodes", "home": "open",
	"desk": "open", "retention": "history", "setting": "env", "automation": "triggers",
}

// runID matches a run ID.
var runID = regexp.MustCompile(`^R[0-9A-Za-z]{6}(0[0-9]+)?$`)

// similarCommand returns the command or command group closest to the unknown command in words, or
// "" if none is close.
func similarCommand(words []string) string {
	if name, ok := uiCommands[strings.TrimSuffix(strings.ToLower(words[0]), "s")]; ok {
		if len(words) > 1 && lookupCommand(name+" "+words[1]) != nil {
			return name + " " + words[1]
		}
		return name
	}
	word, group := words[len(words)-1], ""
	if words[0] == "runs" && runID.MatchString(word) {
		return "runs inspect " + word
	}
	if len(words) > 1 {
		group = words[0] + " "
	}
	for _, name := range []string{group + commandSynonyms[word], "runs " + word, "runs " + commandSynonyms[word]} {
		if (group == "" || strings.HasPrefix(name, group)) && findCommand([]string{name}, nil) != nil {
			return name
		}
	}
	best, minDistance := "", 3 // edit distance
	for _, c := range commands() {
		rest, inGroup := strings.CutPrefix(c.Name, group)
		known, _, _ := strings.Cut(rest, " ")
		if distance := suggest.Distance(word, known); inGroup && !c.Hidden && distance < min(minDistance, len(word)) {
			best, minDistance = group+known, distance
		}
	}
	return best
}

// addNameSuggestion adds the name that was probably intended to a not-found error. The command's
// usage determines the kind of name.
func addNameSuggestion(ctx context.Context, a *cli.App, cmd *cli.Command, args []string, cmdErr error) error {
	if a.ActiveClient == nil || !client.IsCode(cmdErr, client.CodeNotFound) || strings.Contains(cli.HintFor(cmdErr), "did you mean") {
		return cmdErr
	}
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second) // the command fails in any case
	defer cancel()
	api := *a.ActiveClient
	api.Stale = true
	workspace, _ := a.WorkspaceID(ctx, &api) // nodes and tokens can be listed without one
	for i, arg := range args {
		c := &completer{App: a, words: strings.Fields(cmd.Name), args: args[:i]}
		argPlaceholder, _, _ := strings.Cut(c.argument(cmd), "[")
		read := meshReaders[argPlaceholder]
		if read == nil {
			continue
		}
		var known []string
		for _, match := range read(ctx, c, &api, workspace) {
			known = append(known, match.text)
		}
		if !slices.Contains(known, arg) {
			return cli.DidYouMean(cmdErr, arg, known, cli.HintFor(cmdErr))
		}
	}
	return cmdErr
}
