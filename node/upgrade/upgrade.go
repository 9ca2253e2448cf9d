// Package upgrade reports what changes when this version opens the data of a node, for
// 'coflux-node check-upgrade'.
package upgrade

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/coflux-mesh/coflux/consensus"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/code/definition"
	"github.com/coflux-mesh/coflux/node/code/modules"
	"github.com/coflux-mesh/coflux/node/config"
	"github.com/coflux-mesh/coflux/node/mesh/keys"
	"github.com/coflux-mesh/coflux/scheduler/migrate"
	"github.com/coflux-mesh/coflux/scheduler/triggers"
)

// Upgrade describes what happens when this version of the program opens a node's data.
type Upgrade struct {
	// Version is the version that the node last ran, as a phrase such as "version 0.5.0".
	Version string
	// NeedsFullStop reports that a node is too old to share a mesh with this version.
	NeedsFullStop bool
	// UnrecordedRuns are the unfinished durable runs, if the mesh is too old to record the failures
	// that they handle. Such a run repeats its failed calls when it resumes.
	UnrecordedRuns []string
	// SecretParameters lists the workflows whose SecretStr parameters no longer get plain strings.
	SecretParameters []definition.SecretParameters
	// Nodes is the number of nodes in the mesh.
	Nodes int
	// MigratesOptions reports whether options that are currently stored only in workflow
	// definitions will be added to the workflows.
	MigratesOptions bool
	// Prerequisite describes what the operator must do first, or is nil.
	Prerequisite error
	// Schedules lists the schedules whose cron expressions will be rewritten.
	Schedules []ChangedSchedule
	// Defaults describes the code whose defaults change.
	Defaults ChangedDefaults
	// Triggers has a sentence for each finished() trigger whose behavior changes.
	Triggers []string
}

// ChangedSchedule is a schedule whose cron expression has a different meaning in this version.
type ChangedSchedule struct {
	Project, Workspace, Name string
	// Cron is the stored expression. Equivalent is an expression that keeps its old meaning.
	Cron, Equivalent string
	// IsDeclared reports that the expression comes from code, whose next registration restores it.
	IsDeclared bool
}

// Check inspects the data directory of a node, which may be running, without modifying it.
func Check(cfg config.Config) (u Upgrade, err error) {
	if _, err := os.Stat(filepath.Join(cfg.DataDir, "lineage")); err != nil {
		return u, fmt.Errorf("%s is not a node's data directory: check --data-dir", cfg.DataDir)
	}
	for range 3 { // a running node may write while its files are copied
		if u, err = checkCopy(cfg); err == nil {
			break
		}
	}
	if err != nil {
		return u, err
	}
	if err := u.Defaults.checkImports(cfg); err != nil {
		u.Defaults.Unchecked = append(u.Defaults.Unchecked, err.Error())
	}
	return u, nil
}

func checkCopy(c config.Config) (u Upgrade, err error) {
	tmpDir, err := os.MkdirTemp("", "coflux-check-")
	if err != nil {
		return u, err
	}
	defer os.RemoveAll(tmpDir)
	for _, name := range []string{"lineage", keys.SecretFile} {
		data, err := os.ReadFile(filepath.Join(c.DataDir, name))
		if err == nil {
			err = os.WriteFile(filepath.Join(tmpDir, name), data, 0o600)
		}
		if err != nil && !(name == keys.SecretFile && errors.Is(err, fs.ErrNotExist)) {
			return u, err
		}
	}
	if err := os.CopyFS(filepath.Join(tmpDir, "raft"), os.DirFS(filepath.Join(c.DataDir, "raft"))); err != nil {
		return u, err
	}
	tables := state.New()
	offline, err := consensus.OpenOffline(tmpDir, consensus.StoreMachine(tables), hclog.NewNullLogger())
	if err != nil {
		return u, err
	}
	offline.Close()
	if offline.Damage != "" {
		return u, errors.New("the log cannot be read completely: " + offline.Damage)
	}
	u = describeUpgrade(tables.View(), offline.NodeID)
	c.DataDir = tmpDir
	if !config.IsLoopback(c.BindAddress()) {
		_, u.Prerequisite = c.MeshSecrets()
	}
	return u, nil
}

// describeUpgrade returns what the state of a node shows about its upgrade.
func describeUpgrade(view *state.View, nodeID string) (u Upgrade) {
	live := slices.DeleteFunc(slices.Collect(view.Members()), func(m *state.Member) bool { return m.Removed })
	u.Nodes, u.MigratesOptions = len(live), len(modules.MigrateOptions(view)) > 0
	oldest := state.Baseline
	for _, m := range live {
		oldest = min(oldest, m.Schema)
	}
	u.NeedsFullStop = state.IsUnsupported(oldest)
	u.Version = describeVersion(view.Member(nodeID))
	u.Schedules = changedSchedules(view)
	u.Defaults = describeDefaults(view, oldest, time.Now())
	u.Triggers = changedTriggers(view)
	if oldest < state.SchemaHistory {
		u.UnrecordedRuns = unfinishedDurableRuns(view)
	}
	if oldest < state.SchemaSecretTypes {
		u.SecretParameters = definition.FindSecretParameters(view)
	}
	return u
}

func unfinishedDurableRuns(view *state.View) []string {
	runs := map[string]bool{}
	for e := range view.AllUnfinished() {
		if run := view.Run(e.ID().Run); run.Durable {
			runs[run.ID] = true
		}
	}
	return slices.Sorted(maps.Keys(runs))
}

func describeVersion(m *state.Member) string {
	switch {
	case m == nil:
		return "an unknown version"
	case state.IsUnsupported(m.Schema):
		return state.DescribeOlderRelease(m.Schema)
	}
	return "version " + m.Version
}

func changedSchedules(view *state.View) (changed []ChangedSchedule) {
	for _, s := range migrate.RewrittenSchedules(view) {
		if w := view.Workspace(s.Workspace); w != nil {
			changed = append(changed, ChangedSchedule{
				Project: w.Project, Workspace: w.Name, Name: s.Name,
				Cron: s.Plan.Cron, Equivalent: s.Equivalent, IsDeclared: s.Declared,
			})
		}
	}
	return changed
}

// changedTriggers describes the triggers that behave differently once the mesh records periods.
func changedTriggers(view *state.View) (changes []string) {
	if view.StoredSchema() >= state.SchemaPeriods {
		return nil
	}
	for t := range view.AllTriggers() {
		workspace := view.Workspace(t.Workspace) // the rows of a deleted one remain until they are swept
		if change := triggers.DescribeChange(view, t); change != "" && workspace != nil {
			changes = append(changes, fmt.Sprintf("%s (workspace %s) %s", t.Name(), workspace.Name, change))
		}
	}
	return changes
}
