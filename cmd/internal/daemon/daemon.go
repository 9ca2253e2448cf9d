// Package daemon implements the command line of a node. It is shared by the two programs that can
// run one.
package daemon

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/coflux-mesh/coflux/cmd/internal/flaghelp"
	"github.com/coflux-mesh/coflux/cmd/internal/output"
	"github.com/coflux-mesh/coflux/cmd/internal/version"
	"github.com/coflux-mesh/coflux/consensus"
	"github.com/coflux-mesh/coflux/consensus/logstore"
	"github.com/coflux-mesh/coflux/consensus/transport"
	"github.com/coflux-mesh/coflux/node"
	"github.com/coflux-mesh/coflux/node/config"
	"github.com/coflux-mesh/coflux/node/mesh/keys"
	"github.com/coflux-mesh/coflux/node/telemetry/support"
	"github.com/coflux-mesh/coflux/node/text/decode"
	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/pyexec/interpreter"
)

// hardStopTimeout is how long a node may take to stop after a second signal.
const hardStopTimeout = 2 * time.Second

// Exit statuses of a node. 2 is not used: the Go runtime exits with it after a panic, and a crashed
// node should be restarted.
const (
	exitFailed  = 1
	exitDamaged = 30
	exitRemoved = 31
	exitUsage   = 64 // EX_USAGE of sysexits.h
)

const helpHead = `coflux-node - one node of a mesh that runs Python tasks and workflows

On its own, a node is a complete engine; add more machines with --join. Every node serves clients.
On macOS, a node is for development, and listens only on loopback.

  coflux-node --repo example1.repo
  coflux-node --repo example1.repo --bind 10.0.0.1 --new-mesh          # prints how other machines join
  coflux-node --repo example1.repo --join 127.0.0.1:7946 --name second --data-dir second-data \
      --gossip-port 8946 --peer-port 8947 --http-port 8777

Security: all traffic between nodes is encrypted. On loopback, any program on this machine can run
any command as the node's user, without a password. Beyond loopback, clients use HTTPS and need a
token.
`

const helpTail = `
For unattended installations, 'coflux-node init --help' explains how to create the mesh secret in
advance. If all admin tokens are lost, 'coflux-node admin-token' creates a new one. Before an
upgrade, run 'coflux-node check-upgrade' with the new version to see what will happen. If a majority
of the voting nodes is permanently lost, 'coflux-node recover --help' explains how to recover from
one of the remaining nodes. 'coflux-node probe' is a health check for containers.

Every flag can also be set with an environment variable (--data-dir is COFLUX_NODE_DATA_DIR; lists
are comma-separated) or in the file specified by --config. Flags take precedence over environment
variables, and environment variables over the file.

On SIGTERM or Ctrl-C, the node stops accepting work. Durable workflows that are only waiting, for
example for an answer, resume on other nodes. The node waits for all other work (--drain-timeout)
and logs what it is waiting for, transfers leadership and stops. A second signal stops the node and
its Python processes immediately.

Exit status:
   0  stopped on request
   1  failed: the last line on stderr gives the reason
   2  crashed: this is a bug, and the node can be restarted
  30  the data directory is damaged and the node could not recover automatically: the message names
      the file and explains what to do
  31  removed from its mesh, or its mesh has a successor: the message explains how to rejoin
  64  invalid flags, environment variables or configuration file
A service manager should not restart the node after 30, 31 or 64: these need operator intervention.
`

// newestSchemaEnvVar is set by the harnesses of the end-to-end tests. It is not a public setting.
const newestSchemaEnvVar = "COFLUX_TEST_NEWEST_SCHEMA"

// commands maps subcommand names to their entry points.
var commands = map[string]func(program string, args []string, env func(string) (string, bool), stdout, stderr io.Writer) int{
	"recover": recoverMain, "admin-token": adminTokenMain, "init": initMain, "check-upgrade": checkUpgradeMain,
	"probe": probeMain, "pytest-node": testNodeMain,
}

// Main runs a node until it is stopped and returns the exit status. program is the name by which it
// was invoked, for use in messages; args are the flags.
func Main(program string, args []string, environment func(string) (string, bool), stdout, stderr io.Writer) int {
	links := serviceLinks(os.Environ())
	env := func(name string) (string, bool) {
		if slices.Contains(links, name) {
			return "", false
		}
		value, set := environment(name)
		return decode.Value(value), set
	}
	onTerminal := isTerminal(stdout)
	out := output.Stdout(stdout)
	out.OnError = func(err error) { fmt.Fprintln(stderr, err) }
	stdout = out
	if len(args) > 0 && commands[args[0]] != nil {
		return commandStatus(commands[args[0]](program+" "+args[0], args[1:], env, stdout, stderr), out)
	}
	if os.Getpid() == 1 {
		return RunAsInit(stderr)
	}
	s := newSettings()
	err := s.parse(args, env)
	switch {
	case err != nil:
	case s.help:
		s.printHelp(stdout)
		return commandStatus(0, out)
	case s.version:
		fmt.Fprintf(stdout, "coflux-node version %s\n", version.String())
		return commandStatus(0, out)
	default:
		err = s.check()
	}
	if err != nil {
		fmt.Fprintln(stderr, err)
		return exitUsage
	}
	s.cfg.Version = version.String()
	_, s.cfg.NewestSchema = env(newestSchemaEnvVar)
	s.cfg.Secret, _ = env(keys.SecretEnvVar)
	s.cfg.JoinToken, _ = env(keys.JoinEnvVar)
	os.Unsetenv(keys.SecretEnvVar) // task processes do not need them
	os.Unsetenv(keys.JoinEnvVar)
	s.announceAccess(stdout, onTerminal)
	if !s.cfg.LogJSON { // JSON output is read by a program
		s.cfg.OnStarted = func(url string) {
			fmt.Fprintf(stdout, "This node is running. The web UI is at %s/ and the documentation at %s/docs/\n", url, url)
		}
	}
	tuneGC(env)
	excess := s.cfg.Fit(confine.FindAllocation(), s.provided["concurrency"])
	s.cfg.Flags, s.cfg.RecentLog = s.values(), &support.Log{}
	logger := hclog.New(&hclog.LoggerOptions{
		Name: "coflux", Level: hclog.LevelFromString(s.cfg.LogLevel), Output: io.MultiWriter(s.cfg.RecentLog, stderr), JSONFormat: s.cfg.LogJSON,
	})
	for _, name := range slices.DeleteFunc(s.unknownEnvVars(os.Environ()), func(name string) bool { return slices.Contains(links, name) }) {
		logger.Warn("ignoring an environment variable that matches no setting: --help lists the settings", "variable", name)
	}
	if excess != "" {
		logger.Warn(excess)
	}
	if collision := interpreter.RepairHint(); collision != "" {
		logger.Warn(collision)
	}
	err = serve(s.cfg, logger)
	if err != nil {
		fmt.Fprintln(stderr, err)
	}
	return exitStatus(err)
}

// commandStatus turns the success of a command into a failure if its output was lost. It does not
// apply to a running node, whose output is not its result.
func commandStatus(status int, stdout *output.Writer) int {
	if status == 0 && stdout.Err() != nil {
		return exitFailed
	}
	return status
}

// exitStatus returns the exit status for the error that stopped a node.
func exitStatus(err error) int {
	var damage *logstore.DamageError
	var removed *consensus.RemovedError
	var replaced *consensus.ReplacedError
	switch {
	case err == nil:
		return 0
	case errors.As(err, &damage):
		return exitDamaged
	case errors.As(err, &removed), errors.As(err, &replaced):
		return exitRemoved
	}
	return exitFailed
}

// check validates the settings. Its error message is a single line.
func (s *settings) check() error {
	if hclog.LevelFromString(s.cfg.LogLevel) == hclog.NoLevel {
		return fmt.Errorf("unknown --log-level %q: use trace, debug, info, warn or error", s.cfg.LogLevel)
	}
	if s.cfg.BootstrapExpect == 1 {
		s.cfg.BootstrapExpect, s.cfg.NewMesh = 0, true
	}
	return s.cfg.Validate()
}

func (s *settings) printHelp(w io.Writer) {
	width := flaghelp.Width(w)
	fmt.Fprint(w, flaghelp.Prose(helpHead, width))
	for _, g := range s.groups {
		fmt.Fprintf(w, "\n%s:\n%s", g.title, flaghelp.Text(width, flaghelp.Visible(g.flags)...))
	}
	fmt.Fprint(w, "\n"+flaghelp.Prose(helpTail, width))
}

// maxQuarantines is the maximum number of times that one process restarts its node after data
// corruption. More than that indicates a faulty disk, which needs an operator.
const maxQuarantines = 3

// serve runs the node. If its data is corrupt and the mesh does not depend on that data, serve
// restarts the node with a new ID.
func serve(cfg config.Config, logger hclog.Logger) error {
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	defer signal.Stop(signals)
	if stopped, err := join(cfg, logger, signals); err != nil || stopped {
		return err
	}
	for range maxQuarantines {
		err := run(cfg, logger, signals)
		var damage *logstore.DamageError
		if !errors.As(err, &damage) {
			return err
		}
		if stopped, err := quarantine(cfg, damage, logger, signals); err != nil || stopped {
			return err
		}
	}
	return run(cfg, logger, signals)
}

// join waits for the network, and exchanges the join token, if any, for the mesh secret. A signal
// interrupts it.
func join(cfg config.Config, logger hclog.Logger, signals <-chan os.Signal) (stopped bool, err error) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	done := make(chan error, 1)
	go func() {
		config.AwaitNames(ctx, cfg, logger)
		done <- config.Join(ctx, cfg, logger)
	}()
	select {
	case err := <-done:
		return false, err
	case <-signals:
		cancel()
		<-done
		return true, nil
	}
}

// quarantine moves corrupt data aside. A signal interrupts it.
func quarantine(
	cfg config.Config,
	damage *logstore.DamageError,
	logger hclog.Logger,
	signals <-chan os.Signal,
) (stopped bool, err error) {
	secrets, err := cfg.MeshSecrets()
	if err != nil {
		return false, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	done := make(chan error, 1)
	go func() {
		done <- consensus.Quarantine(ctx, consensus.QuarantineConfig{Path: cfg.DataDir, Damage: damage, Network: transport.TCP(), Secrets: secrets, Logger: logger})
	}()
	select {
	case err := <-done:
		return false, err
	case <-signals:
		cancel()
		if err := <-done; err != nil {
			return true, damage
		}
		return true, nil
	}
}

// run starts the node and stops it when a signal arrives or when it fails.
func run(cfg config.Config, logger hclog.Logger, signals <-chan os.Signal) error {
	n, err := node.New(cfg, logger)
	if err != nil {
		return err
	}
	startCtx, cancel := context.WithCancel(context.Background())
	defer cancel()
	started := make(chan error, 1)
	go func() { started <- n.Start(startCtx) }()
	exited := make(chan error, 1)
	select {
	case err := <-started:
		if err != nil {
			return firstError(err, stop(n, signals, logger))
		}
		go func() { exited <- n.Wait() }()
	case <-signals:
		cancel()
		<-started
		return stop(n, signals, logger)
	}
	select {
	case err := <-exited:
		return firstError(err, stop(n, signals, logger))
	case s := <-signals:
		logger.Info("stopping", "signal", s.String())
		return stop(n, signals, logger)
	}
}

// firstError returns cause if it is not nil, and stopErr otherwise. Stopping after a failure may
// fail too, and must not hide the cause.
func firstError(cause, stopErr error) error {
	if cause != nil {
		return cause
	}
	return stopErr
}

// stop stops the node gracefully. A second signal forces it to stop.
func stop(n *node.Node, signals <-chan os.Signal, logger hclog.Logger) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- n.Stop(ctx) }()
	select {
	case err := <-done:
		return err
	case <-signals:
		logger.Warn("second signal: stopping immediately")
		cancel()
	}
	select {
	case err := <-done:
		return err
	case <-time.After(hardStopTimeout):
		return errors.New("terminated by a second signal while stopping")
	}
}
