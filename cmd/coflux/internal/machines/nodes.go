package machines

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/runview"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/telemetry/health"
	"github.com/coflux-mesh/coflux/node/text/bytesize"
)

// NodesOptions implements 'coflux nodes', which lists the members of the mesh.
type NodesOptions struct{ all bool }

func (o *NodesOptions) AddFlags(f *pflag.FlagSet) {
	f.BoolVar(&o.all, "all", false, "also list non-voting nodes that have been offline for a day")
}

func (o *NodesOptions) Run(ctx context.Context, a *cli.App, c *client.Client, _ []string) error {
	doc, err := c.Nodes(ctx)
	if err != nil {
		return fmt.Errorf("failed to list nodes: %w", err)
	}
	if a.JSON() {
		return a.PrintJSON(doc.Raw)
	}
	total := len(doc.Value.Nodes)
	if !o.all {
		doc.Value.Nodes = slices.DeleteFunc(doc.Value.Nodes, func(n client.Node) bool { return n.Past })
	}
	if err := a.Table(nodeRows(doc.Value, a.StdoutTTY)); err != nil {
		return err
	}
	if omitted := total - len(doc.Value.Nodes); omitted > 0 {
		a.Note("\n%s (non-voting) offline for more than a day: 'coflux nodes --all' lists them, 'coflux nodes remove NAME' removes one.", human.Count(omitted, "more node"))
	}
	if errors := moduleErrors(doc.Value.Nodes); errors != "" {
		a.Note("%s", strings.TrimSuffix(errors, "\n"))
	}
	printVersions(a, doc.Value.Nodes)
	a.PrintDowngrade(doc.Value.Downgrade)
	printMeshStatus(a, doc.Value)
	if len(doc.Value.Faults) > 0 {
		a.Note("\nThe mesh is still running despite these faults:")
	}
	for _, f := range doc.Value.Faults {
		a.Note("  since %s: %s", time.UnixMilli(f.Since).Format(time.DateTime), f.Text)
	}
	if i := slices.IndexFunc(doc.Value.Nodes, func(n client.Node) bool { return n.SilentSince != nil }); i >= 0 {
		a.Logf("work on a disconnected node keeps running there; if its machine is off, declare it lost: coflux nodes lost %s", doc.Value.Nodes[i].Name)
	}
	if doc.Value.Paused {
		a.Logf("paused: this mesh was recovered or restored, and nothing starts until you run 'coflux resume'")
	}
	if doc.Value.Insecure {
		a.Logf("insecure: any machine that can reach this node can run any command on it; start the nodes without --insecure to require tokens")
	}
	if slices.ContainsFunc(doc.Value.Nodes, func(n client.Node) bool { return n.Divided }) {
		a.Logf("the state replicas have diverged, and no state is shared by a majority of the voters: save a backup ('coflux backup save') and report this as a bug")
	}
	if full := doc.Value.FullDisks; len(full) > 0 {
		a.Logf("no quorum: the disk is full on %s", strings.Join(full, ", "))
	} else if !doc.Value.Quorum {
		a.Logf("no quorum: this node cannot reach a majority of the voters")
	}
	return nil
}

// NodesInspectOptions implements 'coflux nodes inspect'.
type NodesInspectOptions struct{ NodesOptions }

func (o *NodesInspectOptions) Run(ctx context.Context, a *cli.App, c *client.Client, args []string) error {
	doc, err := c.Nodes(ctx)
	if err != nil {
		return fmt.Errorf("failed to list nodes: %w", err)
	}
	if !o.all {
		doc.Value.Nodes = slices.DeleteFunc(doc.Value.Nodes, func(n client.Node) bool { return n.Past })
	}
	if slices.ContainsFunc(doc.Value.Nodes, func(n client.Node) bool { return n.Name == args[0] }) {
		doc.Value.Workers = nil // a worker on the node's machine may have the same name
	}
	rows := nodeRows(doc.Value, a.StdoutTTY)
	return a.PrintItem(args[0], doc.Raw, withPythons(rows, doc.Value, args[0]), "")
}

// withPythons adds a column with the interpreters of the named node, if it lists them.
func withPythons(rows [][]string, mesh client.Nodes, name string) [][]string {
	i := slices.IndexFunc(mesh.Nodes, func(n client.Node) bool { return n.Name == name && len(n.Pythons) > 0 })
	if i < 0 {
		return rows
	}
	pythons := slices.Clone(mesh.Nodes[i].Pythons)
	pythons[0] += " (its own)"
	rows[0] = append(rows[0], "Python")
	for j := range rows[1:] {
		rows[j+1] = append(rows[j+1], strings.Join(pythons, ", "))
	}
	return rows
}

// nodeRows returns the table of nodes and workers. It removes the tag "node" from them.
func nodeRows(mesh client.Nodes, isTerminal bool) [][]string {
	isListedWorker := func(n client.Node) bool {
		return slices.ContainsFunc(mesh.Workers, func(w client.Node) bool { return w.ID == n.ID })
	}
	mesh.Nodes = slices.DeleteFunc(slices.Clone(mesh.Nodes), isListedWorker)
	for _, w := range mesh.Workers {
		w.HTTP, w.Version = "-", cli.OrDash(w.Version)
		mesh.Nodes = append(mesh.Nodes, w)
	}
	rows := [][]string{{"Name", "Address", "Role", "State", "Version", "Slots", "Resources", "Modules"}}
	for _, n := range mesh.Nodes {
		delete(n.Provides, "node") // every node has this tag, set to its name
	}
	hasTags := slices.ContainsFunc(mesh.Nodes, func(n client.Node) bool { return len(n.Provides) > 0 })
	if hasTags {
		rows[0] = append(rows[0], "Tags")
	}
	hasMetrics := isTerminal && slices.ContainsFunc(mesh.Nodes, func(n client.Node) bool { return n.Machine != nil }) // scripts expect the modules in the last column
	if hasMetrics {
		rows[0] = append(rows[0], "Machine")
	}
	for _, n := range mesh.Nodes {
		name := n.Name
		if n.Self {
			name += " *"
		}
		state := n.State
		if n.DiskFull {
			state += ", disk full"
		} else if n.Pressure != "" {
			state += ", " + n.Pressure + " pressure"
		}
		if n.BlockingWorkflows > 0 {
			state += ", full"
		}
		switch {
		case n.Leaving != "":
			state += ", leaving"
		case n.Draining:
			state += ", stopping"
		}
		if _, drained := mesh.Drains[n.Name]; drained {
			state += ", drained"
		}
		if n.SilentSince != nil {
			state += ", " + runview.OutOfContact(*n.SilentSince)
		}
		rows = append(rows, []string{name, n.HTTP, n.Role, state, n.Version, formatSlots(n), formatResources(n), formatModules(n)})
		if hasTags {
			rows[len(rows)-1] = append(rows[len(rows)-1], cli.FormatTags(n.Provides))
		}
		if hasMetrics {
			rows[len(rows)-1] = append(rows[len(rows)-1], formatMachine(n.Machine))
		}
	}
	return rows
}

// printMeshStatus prints which nodes are drained, full or being removed, and how many node failures
// the mesh tolerates.
func printMeshStatus(a *cli.App, doc client.Nodes) {
	for _, name := range slices.Sorted(maps.Keys(doc.Drains)) {
		d, by := doc.Drains[name], ""
		if d.By != "" {
			by = " by " + d.By
		}
		a.Note("\n%s", cli.Printable(fmt.Sprintf("%s was drained%s at %s. %s 'coflux nodes back %s' lets it accept work again.", name, by, time.UnixMilli(d.At).Format(time.DateTime), formatBusy(d), name)))
	}
	for _, n := range doc.Nodes {
		if n.Leaving != "" {
			a.Note("\n%s is being removed, waiting: %s", n.Name, n.Leaving)
		}
	}
	for _, n := range doc.Nodes {
		if len(n.SecondaryWorkspaces) > 0 {
			a.Note("\n%s also serves %s, on demand.", n.Name, cli.Printable(strings.Join(n.SecondaryWorkspaces, ", ")))
		}
	}
	for _, n := range slices.Concat(doc.Nodes, doc.Workers) {
		if n.BlockingWorkflows > 0 {
			a.Note("\n%s is full: %d waiting workflows hold processes there, so new runs are queued although it has free slots. "+
				"With durable=True and the default release-waiting, workflows wait without a process.",
				cli.Printable(n.Name), n.BlockingWorkflows)
		}
	}
	if doc.Standing != "" {
		a.Note("\nThe mesh %s.", doc.Standing)
	}
}

// moduleErrors describes which modules failed to load and which targets are not served, with the
// node and the reason.
func moduleErrors(nodes []client.Node) string {
	var b strings.Builder
	for _, n := range nodes {
		for _, m := range n.Modules {
			for _, reason := range m.Refused {
				fmt.Fprintf(&b, "\n%s: not served: %s\n", n.Name, reason)
			}
			if m.Error == nil {
				continue
			}
			state, reason := "not served", strings.TrimSuffix(strings.TrimSpace(*m.Error), "; the last good code keeps serving")
			if m.Serving {
				state = "still serving the last working version"
			}
			fmt.Fprintf(&b, "\n%s: module %s failed to load (%s):\n  %s\n", n.Name, m.Name, state, strings.ReplaceAll(reason, "\n", "\n  "))
		}
	}
	return cli.Printable(b.String())
}

// printVersions prints which nodes run which version, if the versions differ.
func printVersions(a *cli.App, nodes []client.Node) {
	nodes = slices.DeleteFunc(slices.Clone(nodes), func(n client.Node) bool { return n.Role == "none" })
	if description, differ := health.DescribeVersions(nodes); differ {
		a.Note("\nThe nodes run different versions: %s.\nFeatures of newer versions become available once every node has been upgraded.", cli.Printable(description))
	}
}

func formatSlots(n client.Node) string {
	if n.Slots == nil {
		return "-"
	}
	if n.Used == nil {
		return fmt.Sprintf("?/%d", *n.Slots)
	}
	return fmt.Sprintf("%d/%d", *n.Used, *n.Slots)
}

// formatMachine formats the resource utilization of a machine, including all of its processes.
func formatMachine(m *client.MachineUse) string {
	if m == nil || len(m.CPU) == 0 {
		return "-"
	}
	return fmt.Sprintf("CPU %d%%, memory %s/%s, disk %s/%s", m.CPU[len(m.CPU)-1], bytesize.Format(float64(m.MemoryUsed)), bytesize.Format(float64(m.MemoryTotal)), bytesize.Format(float64(m.DiskUsed)), bytesize.Format(float64(m.DiskTotal)))
}

// formatResources formats the used and total amount of each resource.
func formatResources(n client.Node) string {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(n.Resources)) {
		r := n.Resources[name]
		if name == "memory" && r.Used < 1<<10 { // waiting executions reserve a nominal amount
			r.Used = 0
		}
		format := func(n float64) string {
			if name == "memory" && n > 0 {
				return bytesize.Format(n)
			}
			return strconv.FormatFloat(n, 'f', -1, 64)
		}
		parts = append(parts, fmt.Sprintf("%s %s/%s", name, format(r.Used), format(r.Has)))
	}
	return cli.OrDash(strings.Join(parts, ", "))
}

func formatModules(n client.Node) string {
	if n.Hidden {
		return "(in another workspace)"
	}
	if len(n.Modules) == 0 {
		return "-"
	}
	names := make([]string, 0, len(n.Modules))
	for _, m := range n.Modules {
		name := m.Name
		if m.Error != nil {
			name += " (failed)"
		}
		names = append(names, name)
	}
	return strings.Join(names, ", ")
}
