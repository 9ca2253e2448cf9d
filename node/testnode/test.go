package testnode

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/node/agent"
	"github.com/coflux-mesh/coflux/node/code/modules"
	"github.com/coflux-mesh/coflux/pyexec"
	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

// test holds the resources of one test. Its workspace isolates it from other tests: caches, limits,
// secrets, state and events are all scoped to a workspace.
type test struct {
	agent     *agent.Agent
	threads   *pyexec.Threads
	targets   []protocol.Target
	manifests []core.ModuleManifest
	dir       string
	// environment holds the test process's environment variables that targets declare as secrets.
	environment sync.Map
}

func (t *test) getenv(name string) string {
	value, _ := t.environment.Load(name)
	text, _ := value.(string)
	return text
}

// begin creates the workspace and the agent of a test.
func (s *server) begin() (any, error) {
	if s.test != nil {
		return nil, errors.New("another test is still using the node")
	}
	dir, err := os.MkdirTemp(s.Dir, "test")
	if err != nil {
		return nil, err
	}
	s.tests++
	s.Clock.reset()
	cfg := s.Agent
	t := &test{dir: dir, threads: pyexec.NewThreads(pyexec.ThreadsConfig{
		Dir: dir, Send: s.send, Logger: cfg.Log,
		AfterFunc: func(d time.Duration, f func()) func() bool { return s.Clock.AfterFunc(d, f).Stop },
	})}
	cfg.Open.Workspace, cfg.Runner, cfg.AfterFunc = fmt.Sprintf("test-%d", s.tests), t.threads, s.Clock.AfterFunc
	cfg.Getenv = t.getenv
	t.agent = agent.New(cfg)
	declared := t.agent.Declare(nil, nil)
	t.agent.Start()
	s.test = t
	if err := s.wait(declared); err != nil {
		return nil, err
	}
	return map[string]string{"workspace": cfg.Open.Workspace, "workspace_id": t.agent.Workspace()}, nil
}

// declare registers a target with the test's agent.
func (s *server) declare(target protocol.Target) (any, error) {
	if err := modules.CheckTarget(target); err != nil {
		return nil, err
	}
	// Nothing starts automatically, and the machine does not need the target's tags or resources.
	target.Schedule, target.Schedules, target.Trigger, target.Watch, target.Requires, target.Needs = nil, nil, nil, nil, nil, nil
	t := s.test
	t.targets = append(slices.DeleteFunc(t.targets, func(other protocol.Target) bool {
		return other.Module == target.Module && other.Name == target.Name
	}), target)
	d := protocol.Discovery{Modules: []protocol.Module{{Name: t.targets[0].Module, Targets: t.targets}}}
	return nil, s.wait(t.agent.Declare(modules.DeclaredTargets(d), modules.UpdateManifests(s.Agent.Log, d, &t.manifests)))
}

// setEnvironment updates the environment variables that the test's agent uses as a fallback for
// missing secrets.
func (s *server) setEnvironment(variables map[string]string) (any, error) {
	for name, value := range variables {
		s.test.environment.Store(name, value)
	}
	return nil, nil
}

func (s *server) wait(done <-chan struct{}) error {
	select {
	case <-done:
		return nil
	case <-s.ctx.Done():
		return s.ctx.Err()
	}
}

// end archives the test's workspace, which ends its unfinished runs. The plugin stops the threads.
func (s *server) end() error {
	t := s.test
	s.test = nil
	t.agent.Stop()
	if _, err := s.decide(&workspaces.ArchiveWorkspace{Workspace: t.agent.Workspace()}); err != nil {
		return err
	}
	if _, err := s.settle(nil); err != nil {
		return err
	}
	return confine.RemoveTree(t.dir)
}
