package workflows

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/term"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/text/bytesize"
)

// ManifestsInspectOptions implements 'coflux manifests inspect', which lists the registered
// workflows.
type ManifestsInspectOptions struct{ watch bool }

func (o *ManifestsInspectOptions) AddFlags(f *pflag.FlagSet) {
	f.BoolVar(&o.watch, "watch", false, "on a terminal, keep updating the list until Ctrl-C")
}

func (o *ManifestsInspectOptions) Run(ctx context.Context, a *cli.App, c *client.Client, workspace string, _ []string) error {
	live := o.watch && a.StdoutTTY && !a.JSON()
	s := a.NewScreen()
	for {
		doc, err := c.Manifests(ctx, workspace)
		switch {
		case ctx.Err() != nil && live:
			return nil
		case err != nil:
			return fmt.Errorf("failed to get manifests: %w", err)
		case a.JSON():
			return a.PrintJSON(doc.Raw)
		}
		lines := manifestLines(doc.Value)
		if live {
			s.Draw(lines)
			if err := wait.Sleep(ctx, cli.RefreshInterval); err != nil {
				return nil
			}
			continue
		}
		for _, l := range lines {
			fmt.Fprintln(a.Stdout, l.Render(0, a.Styled()))
		}
		return nil
	}
}

// formatLimits formats the resource limits of each process of a workflow. It returns "" if there
// are none.
func formatLimits(l *client.Limits) string {
	if l == nil {
		return ""
	}
	var parts []string
	if l.Memory > 0 {
		parts = append(parts, "memory "+bytesize.Format(float64(l.Memory)))
	}
	if l.CPU > 0 {
		parts = append(parts, fmt.Sprintf("cpu %ds", l.CPU))
	}
	if l.Files > 0 {
		parts = append(parts, fmt.Sprintf("files %d", l.Files))
	}
	return "  limits: " + strings.Join(parts, ", ")
}

// manifestLines renders modules with their workflows.
func manifestLines(modules map[string]map[string]client.Definition) (lines []term.Line) {
	if len(modules) == 0 {
		return []term.Line{{term.Plain("No modules registered.")}}
	}
	for _, module := range slices.Sorted(maps.Keys(modules)) {
		lines = append(lines, term.Line{term.Bold(module)})
		for _, name := range slices.Sorted(maps.Keys(modules[module])) {
			m := modules[module][name]
			lines = append(lines, term.Line{term.Plain("  " + name + "(" + ParameterNames(m) + ")"), term.Dim(formatLimits(m.Limits))})
		}
	}
	return lines
}

func ParameterNames(m client.Definition) string {
	var names []string
	for _, p := range m.Parameters {
		names = append(names, p.Name)
	}
	return strings.Join(names, ", ")
}

// ArchiveManifest unregisters a module's workflows.
func ArchiveManifest(ctx context.Context, a *cli.App, c *client.Client, workspace string, args []string) error {
	ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	if err := c.ArchiveModule(ctx, workspace, args[0]); err != nil {
		return fmt.Errorf("failed to archive module: %w", err)
	}
	if a.JSON() {
		return a.PrintJSONValue(map[string]bool{"archived": true})
	}
	fmt.Fprintf(a.Stdout, "Archived module '%s'.\n", cli.Printable(args[0]))
	return nil
}
