package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/automation"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/runs"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/values"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/workflows"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/runview"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// A meshReader fetches the completion candidates for a workspace from the mesh.
type meshReader func(ctx context.Context, c *completer, api *client.Client, workspace string) []candidate

// meshReaders maps each usage or flag placeholder that denotes a mesh object to its reader.
var meshReaders = map[string]meshReader{
	"RUN": readRuns, "INPUT": readInputs, "MODULE/TARGET": readWorkflows, "MODULE/NAME": readWorkflows, "MODULE": readModules, "TARGET": readTargets,
	"WORKFLOW": readWorkflows, "NODE": readNodes, "WORKSPACE": readWorkspaces, "NAME[:PORT]": readAddresses, "NAME=VALUE": readParameters,
	"schedules NAME": readSchedules, "alerts NAME": readAlerts, "secrets NAME": readSecrets, "TOKEN-ID": readTokens, "DEPLOYMENT": readDeployments,
	"TRIGGER":       readTriggers,
	"webhooks NAME": readWebhooks,
	"env NAME":      readEnv,
	"state NAME":    readStates,
	"CALENDAR":      readCalendars,
}

// filePlaceholders are the placeholders for file paths.
var filePlaceholders = []string{"FILE", "BASE", "DIRECTORY", "DIR", "INTERPRETER"}

// argument returns the usage placeholder for the next argument, or "" if there is none.
func (c *completer) argument(cmd *cli.Command) string {
	placeholders := strings.Fields(cmd.Args)
	i := len(c.args)
	if last := len(placeholders) - 1; i > last && last >= 0 && (cmd.Max < 0 || i < cmd.Max) {
		i = last // the last placeholder repeats
	}
	if i >= len(placeholders) || strings.HasPrefix(placeholders[i], "[ARGUMENT") {
		return "" // no argument, or one with arbitrary values
	}
	placeholder := strings.Trim(placeholders[i], "[].")
	if group, word, _ := strings.Cut(cmd.Name, " "); placeholder == "NAME" && word != "create" { // NAME refers to an existing object
		placeholder = group + " " + placeholder
	}
	return placeholder
}

// values returns the candidates for the value of flag f.
func (c *completer) values(ctx context.Context, f *pflag.Flag, prefix string) []candidate {
	placeholder, _ := pflag.UnquoteUsage(f)
	if placeholder == "NAME" && (f.Name == "workspace" || f.Name == "base") {
		placeholder = "WORKSPACE"
	}
	return c.placeholderCandidates(ctx, placeholder, prefix)
}

// placeholderCandidates returns the candidates for a usage placeholder.
func (c *completer) placeholderCandidates(ctx context.Context, word, prefix string) (found []candidate) {
	switch {
	case slices.Contains(filePlaceholders, word):
		return []candidate{filesCandidate}
	case word == "LEVEL":
		word = strings.Join(runs.LevelNames, "|")
	case word == "STATUS":
		word = strings.Join(slices.Concat(runs.OpenStatuses, runs.FinalStatuses), "|")
	case word == "PAGE|WORDS":
		return docsPageCandidates()
	case word == "COMMAND":
		help := &completer{App: c.App, words: c.args}
		return help.commandWords(strings.Join(c.args, " "))
	case strings.HasPrefix(word, "RUN[:"):
		return c.steps(ctx, prefix)
	}
	if word == "json" || strings.Contains(word, "|") && strings.ToLower(word) == word { // literal values
		for text := range strings.SplitSeq(word, "|") {
			found = append(found, candidate{text: text})
		}
		return found
	}
	word, _, _ = strings.Cut(word, "|")
	return c.fetch(ctx, meshReaders[word])
}

// fetch calls read on the configured node, without waiting for a leader. Candidates that cannot be
// read are omitted.
func (c *completer) fetch(ctx context.Context, read meshReader) []candidate {
	if read == nil || c.Resolve(c.globals) != nil {
		return nil
	}
	api, err := c.Client()
	if err != nil {
		return nil
	}
	api.Stale = true
	workspace, _ := c.WorkspaceID(ctx, api) // nodes and workspaces can be listed without one
	return read(ctx, c, api, workspace)
}

// steps completes RUN[:STEP] and similar placeholders: first the run, then its steps.
func (c *completer) steps(ctx context.Context, prefix string) []candidate {
	run, _, hasRun := strings.Cut(prefix, ":")
	if len(c.args) > 0 {
		run, hasRun = c.args[0], true
	}
	if !hasRun {
		return c.fetch(ctx, readRuns)
	}
	return c.fetch(ctx, func(ctx context.Context, _ *completer, api *client.Client, workspace string) (found []candidate) {
		doc, err := api.Run(ctx, workspace, run)
		if err != nil {
			return nil
		}
		for _, id := range runview.SortedSteps(&doc.Value) {
			s := doc.Value.Steps[id]
			_, e := s.Latest()
			found = append(found, candidate{id, s.Module + "/" + s.Target + " " + runview.State(e)})
		}
		return found
	})
}

func readRuns(ctx context.Context, c *completer, api *client.Client, workspace string) (found []candidate) {
	doc, err := api.Runs(ctx, workspace, client.RunQuery{})
	if err != nil {
		return nil
	}
	for _, r := range doc.Value.Runs {
		ago := human.FormatElapsed(c.Now().Sub(time.UnixMilli(r.CreatedAt)))
		found = append(found, candidate{r.RunID, fmt.Sprintf("%s/%s %s, %s ago", r.Module, r.Target, r.Status, ago)})
	}
	return found
}

func readInputs(ctx context.Context, _ *completer, api *client.Client, workspace string) (found []candidate) {
	doc, err := api.Inputs(ctx, workspace)
	if err != nil {
		return nil
	}
	for _, id := range slices.Sorted(maps.Keys(doc.Value)) {
		title := ""
		if t := doc.Value[id].Title; t != nil {
			title = *t
		}
		found = append(found, candidate{id, title})
	}
	return found
}

// readManifests calls fn for every module and its workflows, in sorted order, and concatenates the
// results.
func readManifests(ctx context.Context, api *client.Client, workspace string, fn func(module string, defined []candidate) []candidate) (found []candidate) {
	doc, err := api.Manifests(ctx, workspace)
	if err != nil {
		return nil
	}
	for _, module := range slices.Sorted(maps.Keys(doc.Value)) {
		var defined []candidate
		for _, name := range slices.Sorted(maps.Keys(doc.Value[module])) {
			defined = append(defined, candidate{name, workflows.ParameterNames(doc.Value[module][name])})
		}
		found = append(found, fn(module, defined)...)
	}
	return found
}

func readWorkflows(ctx context.Context, _ *completer, api *client.Client, workspace string) []candidate {
	return readManifests(ctx, api, workspace, func(module string, workflows []candidate) []candidate {
		for i := range workflows {
			workflows[i].text = module + "/" + workflows[i].text
		}
		return workflows
	})
}

func readModules(ctx context.Context, _ *completer, api *client.Client, workspace string) []candidate {
	return readManifests(ctx, api, workspace, func(module string, workflows []candidate) []candidate {
		return []candidate{{module, human.Count(len(workflows), "workflow")}}
	})
}

// readTargets returns the workflows of the module named by the first argument.
func readTargets(ctx context.Context, c *completer, api *client.Client, workspace string) []candidate {
	return readManifests(ctx, api, workspace, func(module string, workflows []candidate) []candidate {
		if len(c.args) == 0 || module != c.args[0] {
			return nil
		}
		return workflows
	})
}

// readParameters returns the parameters of the workflow named by the first argument.
func readParameters(ctx context.Context, c *completer, api *client.Client, workspace string) (found []candidate) {
	doc, err := api.Manifests(ctx, workspace)
	if err != nil || len(c.args) == 0 {
		return nil
	}
	i := max(strings.LastIndexByte(c.args[0], '/'), 0)
	for _, p := range doc.Value[c.args[0][:i]][strings.TrimPrefix(c.args[0][i:], "/")].Parameters {
		description := values.TypeAnnotation(p)
		if p.Default != nil {
			description += " = " + *p.Default
		}
		found = append(found, candidate{p.Name + "=", description})
	}
	return found
}

func readNodes(ctx context.Context, _ *completer, api *client.Client, _ string) []candidate {
	return nodeCandidates(ctx, api, func(n client.Node) candidate { return candidate{n.Name, n.Role + ", " + n.State} })
}

func readAddresses(ctx context.Context, _ *completer, api *client.Client, _ string) []candidate {
	return nodeCandidates(ctx, api, func(n client.Node) candidate { return candidate{n.HTTP, n.Name + ", " + n.State} })
}

func nodeCandidates(ctx context.Context, api *client.Client, toCandidate func(client.Node) candidate) (found []candidate) {
	doc, err := api.Nodes(ctx)
	if err != nil {
		return nil
	}
	for _, n := range doc.Value.Nodes {
		if c := toCandidate(n); c.text != "" { // a node that has left may have no address
			found = append(found, c)
		}
	}
	return found
}

func readWorkspaces(ctx context.Context, _ *completer, api *client.Client, _ string) (found []candidate) {
	doc, err := api.Workspaces(ctx)
	if err != nil {
		return nil
	}
	for _, w := range doc.Value {
		if w.State != "archived" {
			found = append(found, candidate{w.Name, w.State})
		}
	}
	slices.SortFunc(found, func(a, b candidate) int { return strings.Compare(a.text, b.text) })
	return found
}

// readNamed returns the keys of doc as candidates, with their descriptions.
func readNamed[T any](doc client.Document[map[string]T], err error, describe func(T) string) (found []candidate) {
	if err != nil {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(doc.Value)) {
		found = append(found, candidate{name, describe(doc.Value[name])})
	}
	return found
}

func readSchedules(ctx context.Context, _ *completer, api *client.Client, workspace string) []candidate {
	doc, err := api.Schedules(ctx, workspace)
	return readNamed(doc, err, func(s client.Schedule) string { return s.Module + "/" + s.Target })
}

func readCalendars(ctx context.Context, _ *completer, api *client.Client, _ string) []candidate {
	doc, err := api.Calendars(ctx, 0)
	return readNamed(doc, err, func(c client.Calendar) string { return c.CountryName })
}

func readStates(ctx context.Context, _ *completer, api *client.Client, workspace string) []candidate {
	doc, err := api.States(ctx, workspace)
	return readNamed(doc, err, func(client.State) string { return "" })
}

func readEnv(ctx context.Context, _ *completer, api *client.Client, workspace string) []candidate {
	doc, err := api.Env(ctx, workspace)
	return readNamed(doc, err, func(client.EnvVar) string { return "" })
}

func readSecrets(ctx context.Context, _ *completer, api *client.Client, workspace string) []candidate {
	doc, err := api.Secrets(ctx, workspace)
	return readNamed(doc, err, func(client.Secret) string { return "" })
}

func readDeployments(ctx context.Context, _ *completer, api *client.Client, workspace string) []candidate {
	doc, err := api.Deployments(ctx, workspace)
	return readNamed(doc, err, func(d client.Deployment) string { return strings.Join(d.Modules, ", ") })
}

func readTokens(ctx context.Context, _ *completer, api *client.Client, _ string) []candidate {
	doc, err := api.Tokens(ctx)
	return readNamed(doc, err, func(t client.Token) string {
		if t.Name == nil {
			return t.Role
		}
		return *t.Name + ", " + t.Role
	})
}

func readAlerts(ctx context.Context, _ *completer, api *client.Client, workspace string) (found []candidate) {
	doc, err := api.Alerts(ctx, workspace)
	if err != nil {
		return nil
	}
	for _, a := range doc.Value {
		found = append(found, candidate{a.Name, a.To})
	}
	return found
}

func readTriggers(ctx context.Context, _ *completer, api *client.Client, workspace string) []candidate {
	doc, err := api.Triggers(ctx, workspace, "")
	return readNamed(doc, err, func(t client.Trigger) string { return t.Watches })
}

func readWebhooks(ctx context.Context, _ *completer, api *client.Client, workspace string) (candidates []candidate) {
	doc, err := api.Webhooks(ctx, workspace)
	if err != nil {
		return nil
	}
	for _, h := range doc.Value {
		candidates = append(candidates, candidate{h.Name, automation.WebhookTarget(h)})
	}
	return candidates
}
