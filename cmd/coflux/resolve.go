package main

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/runview"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/text/suggest"
)

// didYouMean wraps the error for an unknown name with a hint that suggests the closest known name,
// followed by listHint, which explains how to list all names.
func didYouMean(notFoundErr error, name string, known []string, listHint string) error {
	if suggestion := nearest(name, known); suggestion != "" {
		listHint = strings.TrimSpace(fmt.Sprintf("did you mean %s? %s", suggestion, listHint))
	}
	return clierr.WithHint(notFoundErr, listHint)
}

// notFound returns a not-found error like the one that a node returns.
func notFound(message string) error {
	return &client.Error{Status: http.StatusNotFound, Code: client.CodeNotFound, Message: message}
}

// nearest returns the known name that was probably intended, or "" if there is none. It also
// matches NAME against MODULE/NAME.
func nearest(name string, known []string) string {
	if suggestion := suggest.Closest(name, known); suggestion != "" {
		return suggestion
	}
	byBaseName := map[string]string{}
	for _, fullName := range known {
		byBaseName[fullName[strings.LastIndexByte(fullName, '/')+1:]] = fullName
	}
	if suggestion, ok := byBaseName[name]; ok {
		return suggestion
	}
	return byBaseName[suggest.Closest(name, slices.Sorted(maps.Keys(byBaseName)))]
}

// addNameSuggestion adds the name that was probably intended to a not-found error. The command's
// usage determines the kind of name.
func (a *app) addNameSuggestion(ctx context.Context, cmd *command, args []string, cmdErr error) error {
	if a.activeClient == nil || !client.IsCode(cmdErr, client.CodeNotFound) || strings.Contains(hintFor(cmdErr), "did you mean") {
		return cmdErr
	}
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second) // the command fails in any case
	defer cancel()
	api := *a.activeClient
	api.Stale = true
	workspace, _ := a.workspaceID(ctx, &api) // nodes and tokens can be listed without one
	for i, arg := range args {
		c := &completer{app: a, words: strings.Fields(cmd.name), args: args[:i]}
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
			return didYouMean(cmdErr, arg, known, hintFor(cmdErr))
		}
	}
	return cmdErr
}

// bareName matches a name without its module.
var bareName = regexp.MustCompile(`^[\pL\pN_]+$`)

// resolveWorkflow resolves a workflow name: MODULE/NAME, or just NAME if only one module defines
// it.
func (a *app) resolveWorkflow(ctx context.Context, arg string) (module, name string, err error) {
	if i := strings.LastIndexByte(arg, '/'); i > 0 && i < len(arg)-1 {
		return arg[:i], arg[i+1:], nil
	}
	if !bareName.MatchString(arg) {
		return "", "", invalidWorkflowName(arg)
	}
	c, workspace, err := a.workspace(ctx)
	if err != nil {
		return "", "", err
	}
	doc, err := c.Manifests(ctx, workspace)
	if err != nil {
		return "", "", fmt.Errorf("failed to get workflows: %w", err)
	}
	var found, names []string
	for _, module := range slices.Sorted(maps.Keys(doc.Value)) {
		names = slices.AppendSeq(names, maps.Keys(doc.Value[module]))
		if _, ok := doc.Value[module][arg]; ok {
			found = append(found, module)
		}
	}
	switch len(found) {
	case 1:
		return found[0], arg, nil
	case 0:
		notFoundErr, hint := notFound("workflow not found: "+arg), "'coflux workflows' lists them"
		if targets := slices.Sorted(maps.Keys(doc.Value[arg])); len(targets) > 0 {
			return "", "", clierr.WithHint(notFoundErr, fmt.Sprintf("%s is a module: specify one of its workflows, such as %s/%s. %s", arg, arg, targets[0], hint))
		}
		if reason := importFailure(ctx, c, ""); reason != "" {
			hint += ", but " + reason
		}
		slices.Sort(names)
		return "", "", didYouMean(notFoundErr, arg, names, hint)
	}
	return "", "", clierr.WithHint(fmt.Errorf("%d modules have a workflow named %s", len(found), arg), "use "+strings.Join(found, "/"+arg+" or ")+"/"+arg)
}

// dottedTarget matches a module and a target separated by a dot or a colon.
var dottedTarget = regexp.MustCompile(`^([\w.]*\w)[.:](\w+)$`)

// invalidWorkflowName returns the error for an argument that is not a valid workflow name, with a
// hint about what was probably intended.
func invalidWorkflowName(arg string) error {
	hint := "'coflux workflows' lists them"
	if parts := dottedTarget.FindStringSubmatch(arg); parts != nil {
		hint = fmt.Sprintf("did you mean %s/%s? %s", strings.TrimSuffix(parts[1], ".py"), parts[2], hint)
	}
	return clierr.WithHint(fmt.Errorf("%q is not a valid workflow name: use MODULE/NAME, or just the name", arg), hint)
}

// resolveExecution resolves a reference to a run, a step or an attempt: RUN, RUN:STEP or
// RUN:STEP:ATTEMPT. STEP is a number, or the name of a task that the run called exactly once.
func (a *app) resolveExecution(ctx context.Context, c *client.Client, workspace, arg string) (execution, error) {
	e, err := parseExecution(arg)
	if err != nil || e.task == "" {
		return e, err
	}
	doc, err := c.Run(ctx, workspace, e.run)
	if err != nil {
		return e, fmt.Errorf("failed to get run: %w", err)
	}
	return e, e.resolveStep(&doc.Value)
}

// resolveRunOrStep is resolveExecution for commands that do not accept an attempt.
func (a *app) resolveRunOrStep(ctx context.Context, c *client.Client, workspace, arg string) (execution, error) {
	e, err := a.resolveExecution(ctx, c, workspace, arg)
	if err == nil && e.attempt != 0 {
		err = fmt.Errorf("%q is an attempt: use RUN or RUN:STEP", arg)
	}
	return e, err
}

// resolveStep replaces the task name in e with the number of the matching step.
func (e *execution) resolveStep(doc *client.Run) error {
	if e.task == "" {
		return nil
	}
	var found, names []string
	for _, id := range runview.SortedSteps(doc) {
		step := doc.Steps[id]
		if names = append(names, step.Target); step.Target == e.task {
			found = append(found, id)
			e.step = step.StepNumber
		}
	}
	switch shown := min(len(found), 5); len(found) {
	case 1:
		e.task = ""
		return nil
	case 0:
		return didYouMean(notFound(fmt.Sprintf("run %s has no step %s", e.run, e.task)), e.task, names, fmt.Sprintf("'coflux runs inspect %s' shows its steps", e.run))
	default:
		return clierr.WithHint(fmt.Errorf("run %s has %d steps named %s", e.run, len(found), e.task), "specify one by its number: "+strings.Join(found[:shown], ", ")+strings.Repeat(", ...", min(1, len(found)-shown)))
	}
}
