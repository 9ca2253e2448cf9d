package upgrade

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/config"
)

// defaultOnceWindow is the default of once_window=.
const defaultOnceWindow = 23 * time.Hour

// ChangedDefaults describes the code of a mesh that has had the defaults of version 0.6.0.
type ChangedDefaults struct {
	// Versions keep them until their next deploy. Modules are not deployed, and lose them at the upgrade.
	// Each entry also names its workspace.
	Versions, Modules []string
	// Editions are the modules whose project sets edition, which a deploy now refuses.
	Editions []string
	// Runs is the number of unfinished runs of Modules. They keep their defaults.
	Runs int
	// OnceKeys is the number of failed once= keys whose outcome becomes unknown under the default window.
	OnceKeys int
	// ImportCalls has an error for each module of this node that calls a task while it is imported.
	// Unchecked has those of the modules that cannot be imported for another reason.
	ImportCalls, Unchecked []string
}

// describeDefaults returns what the state shows about the change of defaults. oldest is the lowest
// schema number among the nodes.
func describeDefaults(view *state.View, oldest int, now time.Time) (c ChangedDefaults) {
	label := func(name, workspace string) string {
		return fmt.Sprintf("%s (workspace %s)", name, view.Workspace(workspace).Name)
	}
	// The rows of a deleted workspace remain until they are swept.
	exists := func(workspace string) bool { return view.Workspace(workspace) != nil }
	for d := range view.AllDeployments() {
		if exists(d.Workspace) && !d.Script && view.HasOldDefaults(d) {
			version := fmt.Sprintf("%s version %d", d.Name, d.Current().Number)
			c.Versions = append(c.Versions, label(version, d.Workspace))
		}
	}
	for w := range view.AllWorkflows() {
		if exists(w.Workspace) && w.HasEdition() {
			c.Editions = append(c.Editions, label(w.Module, w.Workspace))
		}
	}
	c.Editions = slices.Compact(c.Editions)
	if oldest >= state.SchemaPeriods {
		return c
	}
	isChanged := func(w *state.Workflow) bool {
		return w != nil && exists(w.Workspace) && !w.HasEdition() && view.CodeForModule(w.Workspace, w.Module) == ""
	}
	for w := range view.AllWorkflows() {
		if isChanged(w) {
			c.Modules = append(c.Modules, label(w.Module, w.Workspace))
		}
	}
	c.Modules = slices.Compact(c.Modules)
	runs := map[string]bool{}
	for e := range view.AllUnfinished() {
		if run := view.Run(e.Run); isChanged(view.Workflow(run.Workspace, run.Module, run.Target)) {
			runs[run.ID] = true
		}
	}
	c.Runs = len(runs)
	for k := range view.OldestOnceKeys() {
		isLate := now.Sub(time.UnixMilli(k.FirstTryAt)) >= defaultOnceWindow // 0 if it is unrecorded
		if k.Status == state.OnceFailed && k.Window == 0 && k.HasSentKey() && isLate {
			c.OnceKeys++
		}
	}
	return c
}

// checkImports imports the node's own modules, and records those that this version would not serve.
func (c *ChangedDefaults) checkImports(cfg config.Config) error {
	if len(cfg.Repos) == 0 || len(cfg.Adapter) > 0 {
		return nil
	}
	dir, err := os.MkdirTemp("", "coflux-check-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	settings := cfg.Settings
	settings.Executor = "spawn"
	settings.Concurrency = 0 // no warm processes
	settings.NoTaskReserves = true
	pool, err := settings.Pool(dir, 0, "check/"+rand.Text(), hclog.NewNullLogger(), nil)
	if err != nil {
		return err
	}
	ctx := context.Background()
	if err := pool.Start(ctx); err != nil {
		return err
	}
	found, err := pool.Catalog.Discover(ctx)
	for _, m := range found.Modules {
		if strings.Contains(m.Error, "CallDuringImport") {
			c.ImportCalls = append(c.ImportCalls, m.Name+": "+m.Error)
		} else if m.Error != "" {
			c.Unchecked = append(c.Unchecked, m.Name+": "+m.Error)
		}
	}
	return errors.Join(err, pool.Stop(ctx))
}
