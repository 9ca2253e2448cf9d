package cli

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/text/suggest"
)

// DidYouMean wraps the error for an unknown name with a hint that suggests the closest known name,
// followed by listHint, which explains how to list all names.
func DidYouMean(notFoundErr error, name string, known []string, listHint string) error {
	if suggestion := nearest(name, known); suggestion != "" {
		listHint = strings.TrimSpace(fmt.Sprintf("did you mean %s? %s", suggestion, listHint))
	}
	return clierr.WithHint(notFoundErr, listHint)
}

// NotFound returns a not-found error like the one that a node returns.
func NotFound(message string) error {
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

// BareName matches a name without its module.
var BareName = regexp.MustCompile(`^[\pL\pN_]+$`)

// ResolveWorkflow resolves a workflow name: MODULE/NAME, or just NAME if only one module defines
// it.
func (a *App) ResolveWorkflow(ctx context.Context, arg string) (module, name string, err error) {
	if i := strings.LastIndexByte(arg, '/'); i > 0 && i < len(arg)-1 {
		return arg[:i], arg[i+1:], nil
	}
	if !BareName.MatchString(arg) {
		return "", "", InvalidWorkflowName(arg)
	}
	c, workspace, err := a.Workspace(ctx)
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
		notFoundErr, hint := NotFound("workflow not found: "+arg), "'coflux workflows' lists them"
		if targets := slices.Sorted(maps.Keys(doc.Value[arg])); len(targets) > 0 {
			return "", "", clierr.WithHint(notFoundErr, fmt.Sprintf("%s is a module: specify one of its workflows, such as %s/%s. %s", arg, arg, targets[0], hint))
		}
		if reason := ImportFailure(ctx, c, ""); reason != "" {
			hint += ", but " + reason
		}
		slices.Sort(names)
		return "", "", DidYouMean(notFoundErr, arg, names, hint)
	}
	return "", "", clierr.WithHint(fmt.Errorf("%d modules have a workflow named %s", len(found), arg), "use "+strings.Join(found, "/"+arg+" or ")+"/"+arg)
}

// dottedTarget matches a module and a target separated by a dot or a colon.
var dottedTarget = regexp.MustCompile(`^([\w.]*\w)[.:](\w+)$`)

// InvalidWorkflowName returns the error for an argument that is not a valid workflow name, with a
// hint about what was probably intended.
func InvalidWorkflowName(arg string) error {
	hint := "'coflux workflows' lists them"
	if parts := dottedTarget.FindStringSubmatch(arg); parts != nil {
		hint = fmt.Sprintf("did you mean %s/%s? %s", strings.TrimSuffix(parts[1], ".py"), parts[2], hint)
	}
	return clierr.WithHint(fmt.Errorf("%q is not a valid workflow name: use MODULE/NAME, or just the name", arg), hint)
}

// ImportFailure returns a message naming the node on which a module failed to import, and the
// error. It returns "" if no node reports such a failure. An empty module matches any module.
func ImportFailure(ctx context.Context, c *client.Client, module string) string {
	doc, err := c.Nodes(ctx)
	if err != nil {
		return "" // the caller already has an error to report
	}
	for _, n := range doc.Value.Nodes {
		for _, m := range n.Modules {
			if (m.Name == module || module == "") && m.Error != nil {
				return fmt.Sprintf("module %s failed to import on node %s: %s", m.Name, n.Name, strings.TrimSpace(*m.Error))
			}
		}
	}
	return ""
}

// definition returns the registered definition of a workflow. It waits if a node is still importing
// the module.
func definition(ctx context.Context, c *client.Client, workspace, module, target string) (client.Document[client.Workflow], error) {
	waitCtx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	for {
		def, err := c.Workflow(ctx, workspace, module, target)
		if !client.IsCode(err, client.CodeImporting) || wait.Sleep(waitCtx, wait.ImportPollInterval) != nil {
			return def, err
		}
		if c.OnRetry != nil {
			c.OnRetry(err)
		}
	}
}

// RegisteredParameters returns the parameters of a workflow. If the workflow is not registered, the
// error explains why.
func RegisteredParameters(ctx context.Context, c *client.Client, workspace, module, target string) ([]client.Parameter, error) {
	def, err := definition(ctx, c, workspace, module, target)
	if err == nil && def.Value.Configuration == nil { // known only from past runs
		err = &client.Error{Status: 404, Code: client.CodeNotFound, Message: fmt.Sprintf("workflow %s/%s is no longer registered", module, target)}
		if module == "__main__" {
			err = &client.Error{Status: 404, Code: client.CodeNotFound, Message: fmt.Sprintf("workflow %s/%s is not deployed", module, target)}
			return nil, clierr.WithHint(err, "code from a notebook or script runs only from there: move it into a module, and run 'coflux deploy'")
		}
	}
	if err == nil {
		return def.Value.Parameters, nil
	}
	err = fmt.Errorf("failed to get workflow: %w", err)
	if reason := ImportFailure(ctx, c, module); reason != "" && client.IsCode(err, client.CodeNotFound) {
		return nil, clierr.WithHint(err, reason)
	}
	if client.IsCode(err, client.CodeNotFound) && HintFor(err) == "" {
		err = clierr.WithHint(err, "'coflux workflows' lists the workflows, and 'coflux nodes' shows which modules failed to load")
	}
	return nil, err
}
