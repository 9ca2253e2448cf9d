package modules

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/node/agent"
	"github.com/coflux-mesh/coflux/node/agent/values"
	"github.com/coflux-mesh/coflux/pyexec"
	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
)

// Settings configures which Python code runs and how.
type Settings struct {
	// Name is the display name. It defaults to the host name.
	Name string
	// Repos lists the Python modules to serve, each as MODULE or, with its own environment, as
	// MODULE@INTERPRETER or MODULE@DIRECTORY of a virtual environment. A node without any serves
	// only deployed code.
	Repos []string
	// Path is the module search path; empty = the current directory.
	Path []string
	// Python is the interpreter, and Adapter is another program that implements the adapter
	// protocol; empty = detected.
	Python  string
	Adapter []string
	// Executor selects how Python processes are started: fork or spawn; empty = what the adapter
	// supports.
	Executor string
	// RunAs names the Unix user that runs Python; empty = the node's user.
	RunAs string
	// Provides and Accepts are tags of the form name:value, or name for name:true.
	Provides, Accepts []string
	// Resources are of the form name=amount. They override the resources that the node detects.
	Resources []string
	// Limits are the resource limits of each process of an execution: memory=2G, cpu=60 (seconds),
	// files=1024.
	Limits []string
	// MemoryReserve is a size such as 256M. With less memory available, the largest execution is
	// killed; empty = the default reserve.
	MemoryReserve string
	// NoTaskReserves turns off the reserves that need no setting.
	NoTaskReserves bool
	// BlobThreshold is the maximum size, in bytes, of a value stored in the state. Larger values
	// become blobs. 0 = 4096, or 100 with an Adapter.
	BlobThreshold int
	// KillGrace is the time between SIGTERM and SIGKILL for an execution that is cancelled or has
	// timed out, and for processes that a function leaves running; 0 = no SIGTERM.
	KillGrace time.Duration
	// Linger is how long an execution's threads and exit handlers may keep running after it has
	// returned a value. They continue to occupy its slot.
	Linger time.Duration
	// Concurrency is the number of slots, that is, the maximum number of concurrent executions.
	Concurrency int
	// FitAllocation makes the default slots and resources follow the CPU quota or the Slurm
	// allocation. See Fit.
	FitAllocation bool
	// Workspace is the workspace that the node's agent serves. Project is the default for requests
	// that do not specify a project.
	Workspace, Project string
	// Register registers the workflows of the repos at each start and reload, so that they can be
	// submitted from then on, even while no node serves them.
	Register bool
	// PauseSchedules keeps the schedules in the repos' code paused until a user resumes them.
	PauseSchedules bool
	// Reload watches the files of the repos.
	Reload bool
	// nodeSlots is 0 except in the settings of a secondary workspace, where it is the node's Concurrency.
	nodeSlots int
}

// isSecondary reports whether these are the settings of a workspace other than the node's first.
func (c Settings) isSecondary() bool { return c.nodeSlots > 0 }

// Getenv looks up a secret that the mesh does not have.
func (c Settings) Getenv(name string) string {
	if c.isSecondary() {
		return ""
	}
	return os.Getenv(name)
}

// DefaultKillGrace is the default KillGrace. It is long enough for a client such as docker run to
// stop what it has started elsewhere.
const DefaultKillGrace = 5 * time.Second

// DefaultLinger is the default Linger.
const DefaultLinger = 5 * time.Minute

// Threshold returns the maximum size, in bytes, of a value stored in the state.
func (c Settings) Threshold() int {
	if c.BlobThreshold == 0 && len(c.Adapter) > 0 {
		return values.AdapterInline
	}
	return c.BlobThreshold
}

// maxKillGrace limits how long a cancelled execution may hold its slot.
const maxKillGrace = 10 * time.Minute

// nodeName matches valid node names.
var nodeName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`)

// moduleName matches a dotted Python name.
var moduleName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*(\.[A-Za-z_][A-Za-z0-9_]*)*$`)

// Validate returns a one-sentence error if the settings are invalid.
func (c Settings) Validate() error {
	if err := c.checkRepos(); err != nil {
		return err
	}
	if _, _, err := agent.Resources(c.Resources); err != nil {
		return err
	}
	if _, err := query.ParseTags(c.Provides); err != nil {
		return fmt.Errorf("--provides: %w", err)
	}
	if _, err := query.ParseTags(c.Accepts); err != nil {
		return fmt.Errorf("--accepts: %w", err)
	}
	if _, err := confine.ParseLimits(c.Limits); err != nil {
		return fmt.Errorf("--limit: %w", err)
	}
	if _, err := confine.ParseReserves(c.MemoryReserve, c.NoTaskReserves); err != nil {
		return fmt.Errorf("--memory-reserve: %w", err)
	}
	if err := pyexec.CheckExecutor(c.Executor); err != nil {
		return err
	}
	if c.RunAs != "" {
		if _, err := confine.FindUser(c.RunAs); err != nil {
			return fmt.Errorf("--run-as: %w", err)
		}
	}
	if c.BlobThreshold < 0 || c.BlobThreshold > values.MaxInline {
		return fmt.Errorf("--blob-threshold %d is out of range: use 0 to %d bytes", c.BlobThreshold, values.MaxInline)
	}
	switch {
	case !nodeName.MatchString(c.Name):
		return fmt.Errorf("--name %q is not a valid node name: use at most 63 letters, digits, dots, _ and -", c.Name)
	case c.Concurrency < 1 || c.Concurrency > 10_000:
		return fmt.Errorf("--concurrency %d is out of range: use 1 to 10000", c.Concurrency)
	case c.KillGrace < 0 || c.KillGrace > maxKillGrace:
		return fmt.Errorf("--kill-grace %s is out of range: use 0 to kill immediately, or a duration up to %s, for example 5s", c.KillGrace, maxKillGrace)
	case c.Linger < 5*time.Second || c.Linger > 24*time.Hour:
		return fmt.Errorf("--linger %s is out of range: use a duration from 5s to 24h", c.Linger)
	case !query.ValidWorkspace(c.Workspace):
		return fmt.Errorf("--workspace %q is not a valid workspace name: use letters, digits, _ and - in slash-separated segments", c.Workspace)
	case strings.TrimSpace(c.Project) == "":
		return errors.New("--project must not be empty")
	}
	return nil
}

// checkRepos returns an error if Repos is invalid.
func (c Settings) checkRepos() error {
	seen := map[string]bool{}
	for _, r := range c.Repos {
		module, env, hasEnv := strings.Cut(r, "@")
		switch {
		case !moduleName.MatchString(module):
			return fmt.Errorf("--repo %q is not a valid Python module name: write it as in an import statement, for example example1.repo, or example1.repo@./envs/example1 to use a separate environment", r)
		case hasEnv && env == "":
			return fmt.Errorf("--repo %q has no environment after the @: specify an interpreter or a virtual environment directory", r)
		case hasEnv && len(c.Adapter) > 0:
			return fmt.Errorf("--repo %q has its own environment, which cannot be combined with --adapter: remove one or the other", r)
		case seen[module]:
			return fmt.Errorf("--repo %q: module %s is specified twice", r, module)
		}
		seen[module] = true
	}
	return nil
}

// names returns the module names in Repos, and the environments of those that have their own.
func (c Settings) names() (names []string, environments map[string]string) {
	environments = map[string]string{}
	for _, r := range c.Repos {
		module, env, _ := strings.Cut(r, "@")
		names = append(names, module)
		if env != "" {
			environments[module] = env
		}
	}
	return names, environments
}

// Session returns the request that describes an agent with these settings to the leader, and the
// machine's GPUs.
func (c Settings) Session(node, boot string) (open sessions.OpenSession, gpus []string, err error) {
	open = sessions.OpenSession{Project: c.Project, Workspace: c.Workspace, Node: node, NodeName: c.Name, Boot: boot, Slots: c.Concurrency}
	open.NodeSlots = c.nodeSlots
	if open.Provides, err = query.ParseTags(c.Provides); err != nil {
		return open, nil, fmt.Errorf("--provides: %w", err)
	}
	if open.Accepts, err = query.ParseTags(c.Accepts); err != nil {
		return open, nil, fmt.Errorf("--accepts: %w", err)
	}
	open.Resources, gpus, err = agent.Resources(c.Resources)
	return open, gpus, err
}
