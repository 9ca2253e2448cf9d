package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/localmesh"
	"github.com/coflux-mesh/coflux/cmd/internal/version"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// totalSlots is the number of slots of the whole mesh.
const totalSlots = 8

// Runner runs workloads, and collects the results in a report.
type Runner struct {
	Nodes              int      // number of nodes to start on this machine
	Workloads          []string // empty for the default set
	Python             string
	Queued             int     // runs in the backlog of W6
	Scale              float64 // multiplies the size of the values of W9 to W11, and the workflows of W13
	Trace              bool
	Workspace, Project string // used by the nodes that are started
	Progress           func(string)
}

// How long local nodes may take to become ready, and to drain when they stop.
const (
	readyTimeout = 60 * time.Second
	drainTimeout = 10 * time.Second
)

// NewReport starts a report for the named workloads by measuring this machine, using dir for
// temporary files.
func (o *Runner) NewReport(ctx context.Context, dir string, names []string) (report *Report, err error) {
	report = &Report{Version: version.String(), Nodes: o.Nodes, Slots: totalSlots, names: map[string]bool{}}
	for _, n := range names {
		report.names[n] = true
	}
	report.Baseline, err = MeasureBaseline(ctx, o.Python, dir, runtime.NumCPU())
	return report, err
}

// MeasureRemote measures a running mesh.
func (o *Runner) MeasureRemote(ctx context.Context, c *client.Client, workspace string, names []string, report *Report) error {
	if _, isolated := splitIsolated(names); len(isolated) > 0 {
		return fmt.Errorf("%s needs its own nodes: omit --host", isolated[0])
	}
	doc, err := c.Nodes(ctx)
	if err != nil {
		return fmt.Errorf("failed to list nodes: %w", err)
	}
	report.Nodes, report.Slots = len(doc.Value.Nodes), 0
	clients := []*client.Client{c}
	for _, n := range doc.Value.Nodes {
		if n.Slots != nil {
			report.Slots += *n.Slots
		}
		if !n.Self && n.State == "alive" {
			clients = append(clients, c.At(n.HTTP))
		}
	}
	b := &Bench{Clients: clients, Workspace: workspace, Queued: o.Queued, Progress: o.Progress}
	if err := b.Check(ctx, names); err != nil {
		if errors.Is(err, ErrNoModule) {
			return clierr.WithHint(err, "run 'coflux bench --print-module > "+Module+".py' next to each node's modules, and start the nodes with --repo "+Module)
		}
		return err
	}
	return o.measure(ctx, b, names, report)
}

// MeasureLocal starts nodes, measures them and stops them.
func (o *Runner) MeasureLocal(ctx context.Context, dir string, names []string, report *Report) error {
	names, isolated := splitIsolated(names)
	if len(names) > 0 || o.Trace {
		if err := o.measureOnOneMesh(ctx, dir, names, report); err != nil {
			return err
		}
	}
	results, err := o.measureIsolated(ctx, "", isolated)
	report.Results = append(report.Results, results...)
	return err
}

// measureOnOneMesh runs workloads that share a mesh. For W6 it also starts a control mesh.
func (o *Runner) measureOnOneMesh(ctx context.Context, dir string, names []string, report *Report) (err error) {
	if err := WriteModule(dir); err != nil {
		return err
	}
	b, stop, err := o.start(ctx, "", dir, report)
	defer func() { err = cmp.Or(err, stop()) }()
	if err != nil {
		return err
	}
	if slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, "w6") }) {
		control, stop, err := o.start(ctx, "", dir, &Report{})
		defer func() { _ = stop() }() // an error here does not affect the results
		if err != nil {
			return err
		}
		b.Control = control
	}
	return o.measure(ctx, b, names, report)
}

// start starts a mesh to benchmark, using the given program or, if that is empty, this one. The
// caller must call stop even if start fails.
func (o *Runner) start(ctx context.Context, program, dir string, report *Report) (b *Bench, stop func() error, err error) {
	return o.startServing(ctx, program, dir, Module, o.slotsPerNode(), report)
}

func (o *Runner) slotsPerNode() int { return (totalSlots + o.Nodes - 1) / max(o.Nodes, 1) }

// startServing is like start, for any module in dir.
func (o *Runner) startServing(ctx context.Context, program, dir, module string, slots int, report *Report) (b *Bench, stop func() error, err error) {
	report.Slots = slots * o.Nodes
	start := time.Now()
	mesh, err := localmesh.Start(localmesh.Config{
		Program: program, Nodes: o.Nodes, Repos: []string{module}, Required: []string{module}, Path: []string{dir}, Python: o.Python, Concurrency: slots,
		Workspace: o.Workspace, Project: o.Project, DrainTimeout: drainTimeout, Progress: o.Progress,
	})
	if err != nil {
		return nil, func() error { return nil }, err
	}
	stop = func() error {
		stopCtx, cancel := context.WithTimeout(context.Background(), drainTimeout+10*time.Second)
		defer cancel()
		return mesh.Stop(stopCtx, false)
	}
	if err := mesh.WaitHealthy(ctx, readyTimeout); err != nil {
		return nil, stop, err
	}
	report.StartMS = float64(time.Since(start).Milliseconds())
	if err := mesh.Ready(ctx, readyTimeout); err != nil {
		return nil, stop, err
	}
	report.ReadyMS = float64(time.Since(start).Milliseconds())
	b = &Bench{module: module, Queued: o.Queued, Progress: o.Progress}
	if b.Workspace, err = mesh.WorkspaceID(ctx); err != nil {
		return nil, stop, err
	}
	for _, n := range mesh.Nodes {
		c := *n.Client
		c.DialPatience = 0
		b.Clients, b.PIDs = append(b.Clients, &c), append(b.PIDs, n.PID())
	}
	return b, stop, nil
}

func (o *Runner) measure(ctx context.Context, b *Bench, names []string, report *Report) error {
	memory := func() (*Memory, error) {
		if len(b.PIDs) == 0 || !report.names["w5"] {
			return nil, nil
		}
		m, err := MeasureMemory(b.PIDs)
		return &m, err
	}
	var err error
	if report.Idle, err = memory(); err != nil {
		return err
	}
	for _, name := range names {
		if name == "w5" {
			continue
		}
		results, err := b.Run(ctx, name)
		if err != nil {
			return err
		}
		report.Results = append(report.Results, results...)
	}
	if report.After, err = memory(); err != nil {
		return err
	}
	if o.Trace {
		report.Stages, err = b.Trace(ctx)
	}
	return err
}
