package crontab

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// previousImports returns the schedules that earlier imports created for a node, sorted by name.
// Their names start with the node's name.
func (o *Importer) previousImports(ctx context.Context, c *client.Client, workspace string, node targetNode) ([]ImportedLine, error) {
	doc, err := c.Schedules(ctx, workspace)
	if err != nil {
		return nil, fmt.Errorf("failed to get schedules: %w", err)
	}
	nodes, err := c.Nodes(ctx)
	if err != nil {
		return nil, fmt.Errorf("failed to list nodes: %w", err)
	}
	o.onOtherNode, o.unbound = map[string]bool{}, map[string]bool{}
	var out []ImportedLine
	for _, name := range slices.Sorted(maps.Keys(doc.Value)) {
		s := doc.Value[name]
		if s.Module != ShellModule || !strings.HasPrefix(name, node.name+".") || len(s.Arguments) == 0 {
			continue
		}
		if !slices.Contains(s.Requires["node"], node.id) {
			if slices.ContainsFunc(nodes.Value.Nodes, func(n client.Node) bool { return slices.Contains(s.Requires["node"], n.ID) }) {
				o.onOtherNode[name] = true
				continue
			}
			o.unbound[name] = true
		}
		line := ImportedLine{Name: name, When: human.FormatSchedule(s)}
		text, err := human.ValueJSON(ctx, c, &s.Arguments[0])
		if err == nil {
			err = json.Unmarshal([]byte(text), &line.Command)
		}
		if err != nil {
			return nil, fmt.Errorf("cannot read the command of schedule %s: %w", name, err)
		}
		out = append(out, line)
	}
	return out, nil
}

// compare finds the schedules from earlier imports that no longer correspond to a line. A schedule
// with the same command as a line is probably an older version of that line. The remaining
// schedules are not errors: their lines were removed so that cron does not run them as well, or are
// in another crontab.
func (out *Result) compare(previous []ImportedLine) {
	lines := slices.Concat(out.Created, out.Existing)
	for _, old := range previous {
		if slices.ContainsFunc(lines, func(l ImportedLine) bool { return l.Name == old.Name }) {
			continue
		}
		match := slices.IndexFunc(lines, func(l ImportedLine) bool { return l.Command == old.Command })
		if match < 0 {
			out.Unmatched = append(out.Unmatched, old.Name)
			continue
		}
		old.Position = lines[match].Position
		out.Older = append(out.Older, old)
	}
}
