package daemon

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"sort"
	"strings"

	"github.com/BurntSushi/toml"
	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/internal/flaghint"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/coflux-mesh/coflux/node/config"
	"github.com/coflux-mesh/coflux/node/mesh/keys"
	"github.com/coflux-mesh/coflux/node/text/decode"
	"github.com/coflux-mesh/coflux/pyexec/interpreter"
)

// envPrefix is the prefix of a node's environment variables: --data-dir is COFLUX_NODE_DATA_DIR.
const envPrefix = "COFLUX_NODE_"

// settings holds the flags of a node.
type settings struct {
	cfg           config.Config
	config        string
	help, version bool
	printTokens   bool
	workspaces    []string // the values of --workspace
	users         []string // the values of --run-as
	groups        []group
	provided      map[string]bool // the flags that are set, by any means
}

// group is a section of flags in the help.
type group struct {
	title string
	flags *pflag.FlagSet
}

// newSettings declares all flags, grouped and ordered as in the help.
func newSettings() *settings {
	s := &settings{cfg: config.Default()}
	c := &s.cfg

	f := s.group("Python")
	f.StringSliceVar(&c.Repos, "repo", c.Repos, "serve the tasks and workflows of this `MODULE` (repeatable); MODULE@ENV runs it with its own interpreter or virtual environment directory; not needed for deployed code")
	f.StringSliceVar(&c.Path, "path", c.Path, "look for modules in this `DIRECTORY` (repeatable); defaults to the current directory")
	f.StringVar(&c.Python, "python", c.Python, "run this `INTERPRETER`; "+interpreter.Help)
	f.StringSliceVar(&c.Adapter, "adapter", c.Adapter, "run this `COMMAND` (comma-separated arguments), which speaks the adapter protocol, instead of Python")
	f.StringVar(&c.Executor, "executor", c.Executor, "the `METHOD` used to start an execution's process: fork, from a process that has imported its module, or spawn, a new interpreter; defaults to fork, or spawn with --adapter. macOS has only spawn")
	f.StringSliceVar(&s.users, "run-as", nil, "run Python as this `USER`, who can read neither the data directory "+
		"nor the data passed to other executions; the node must be root, or a service with the capabilities "+
		"CAP_SETUID, CAP_SETGID and CAP_KILL. Defaults to the node's user. A second one is for the workspaces "+
		"after the first, and defaults to USER-secondary if that user exists")
	f.StringSliceVar(&c.Limits, "limit", c.Limits, "set a resource limit for each process of an execution, `NAME=VALUE`: memory=2G, cpu=60 (seconds of CPU time), files=1024 (repeatable or comma-separated). A task can set tighter limits")
	f.IntVar(&c.BlobThreshold, "blob-threshold", c.BlobThreshold, "store values of up to this many `BYTES` in the replicated state, and larger values as blobs; 0 means 4096, or 100 with --adapter")
	f.StringVar(&c.MemoryReserve, "memory-reserve", "", "kill the largest execution when less than this `SIZE` of memory is available, such as 256M, before the kernel kills the whole container; defaults to 128M, or a tenth of a small machine's memory")
	f.BoolVar(&c.NoTaskReserves, "no-task-reserves", false, "let tasks use up the memory, processes, CPU time and disk space that this node otherwise keeps for itself; an explicit --memory-reserve still applies")
	human.DurationVar(f, &c.KillGrace, "kill-grace", c.KillGrace, "interrupt an execution that is cancelled or timed out, send SIGTERM to programs that a function has left running, and kill them after this `DURATION`; 0s kills them immediately. Processes that a node must kill because it lost contact with the mesh are always killed immediately")
	human.DurationVar(f, &c.Linger, "linger", c.Linger, "let an execution's threads and exit handlers keep running for this `DURATION` after it has returned a value, at most until its timeout; the execution keeps its slot in the meantime")
	f.IntVar(&c.Concurrency, "concurrency", c.Concurrency, "run at most `N` executions concurrently. Executions that are waiting for others do not count")
	f.StringSliceVar(&c.Provides, "provides", c.Provides, "offer this tag, `NAME:VALUE` (NAME alone is NAME:true; repeatable or comma-separated), to tasks and workflows that require it")
	f.StringSliceVar(&c.Accepts, "accepts", c.Accepts, "offer this tag, `NAME:VALUE`, and run only work that requires it; multiple values for a name are alternatives")
	f.StringSliceVar(&c.Resources, "resource", c.Resources, "offer this amount of a resource to tasks that need it, `NAME=AMOUNT`: memory=64G, gpu=2, licence=1 (repeatable or comma-separated); defaults to all of the machine's memory, CPUs (cpu) and NVIDIA GPUs (gpu)")
	f.BoolVar(&c.FitAllocation, "fit-allocation", false, "derive the defaults of --concurrency and --resource from the container's CPU quota or the Slurm allocation, instead of the machine")
	f.BoolVar(&c.PauseSchedules, "pause-schedules", false, "keep new schedules and triggers declared in code paused until they are resumed; 'coflux dev' sets this")
	f.BoolVar(&c.Register, "register", c.Register, "register the workflows when the node starts or reloads them, so that they can be submitted even while no node serves them. With --register=false, use 'coflux manifests register'")
	f.BoolVar(&c.Reload, "reload", c.Reload, "reload modules when their files change; new executions use the new code, or the last working version if the new code is broken")

	f = s.group("Mesh")
	f.StringSliceVar(&c.Join, "join", c.Join, "join the mesh of the node with this gossip address, `HOST:PORT` (repeatable; names are resolved at every dial)")
	f.BoolVar(&c.Temporary, "temporary", false, "declare that the mesh's data is disposable: if all nodes do, 'coflux doctor' does not require a backup; 'coflux dev' sets this")
	f.BoolVar(&c.NewMesh, "new-mesh", c.NewMesh, "create a mesh, unless this node already belongs to one. On loopback, a node without --join does this automatically")
	f.StringVar(&c.JoinTokenFile, "join-token-file", c.JoinTokenFile, "read the join token for this machine from this `FILE`, unless COFLUX_JOIN_TOKEN is set; 'coflux join-token' creates one. It is needed only once, and not on loopback")
	f.StringVar(&c.SecretFile, "secret-file", c.SecretFile, "read the mesh secret from this `FILE` instead of using a join token; 'coflux-node init' creates it. Alternatively, set COFLUX_MESH_SECRET to the secret itself")
	f.StringVar(&c.Name, "name", c.Name, "display `NAME` of this node")
	f.IntVar(&c.BootstrapExpect, "bootstrap-expect", c.BootstrapExpect, "create the mesh as soon as `N` nodes with the same secret and no state have found each other")
	human.DurationVar(f, &c.ArchiveAfter, "archive-after", c.ArchiveAfter, "archive finished runs after `TIME`. Only the node that creates the mesh uses this; 'coflux history set' changes it later")
	f.IntVar(&c.Voters, "voters", c.Voters, "use `N` voting nodes in the mesh. Only the node that creates the mesh uses this")
	f.StringSliceVar(&s.workspaces, "workspace", []string{c.Workspace}, "serve this `WORKSPACE` (repeatable). Those "+
		"after the first may be patterns such as 'pr/*'. They run deployed code on demand, in at most half of the "+
		"slots, without the credentials in the node's environment")
	f.Lookup("workspace").DefValue = c.Workspace // without the brackets of a list
	f.StringVar(&c.Project, "project", c.Project, "use the project `ID` for requests that do not specify one")

	f = s.group("Network")
	f.StringVar(&c.Bind, "bind", c.Bind, "listen on this `ADDRESS`; defaults to the address from which the --join nodes, or the known members of the mesh, can be reached, or else loopback")
	f.StringVar(&c.Advertise, "advertise", c.Advertise, "advertise this `ADDRESS` for reaching this node; defaults to the --bind address, or is chosen automatically if --bind is 0.0.0.0 or ::")
	f.IntVar(&c.GossipPort, "gossip-port", c.GossipPort, "`PORT` (UDP and TCP) for gossip between nodes; 0 = any free port")
	f.IntVar(&c.PeerPort, "peer-port", c.PeerPort, "`PORT` for replication and calls between nodes; 0 = any free port")
	f.IntVar(&c.HTTPPort, "http-port", c.HTTPPort, "`PORT` for clients; 0 = any free port")
	f.StringSliceVar(&c.AllowHosts, "allow-host", c.AllowHosts, "accept requests for this host `NAME`, in addition to the node's addresses and its own name (repeatable)")
	f.StringSliceVar(&c.AllowOrigins, "allow-origin", c.AllowOrigins, "allow web pages from this `ORIGIN` to use this node, for example https://flows.example.com; it may contain one * (repeatable)")
	f.StringVar(&c.SuperTokenHash, "super-token-hash", c.SuperTokenHash, "`HASH` (SHA-256 in hex) of the token that allows the administrative requests /api/rotate_epoch and /api/rotate_logs, which are no-ops kept for scripts that call them")
	f.StringVar(&c.TLSCert, "tls-cert", c.TLSCert, "serve the certificate in this `FILE` (PEM, with the chain) to clients, instead of the mesh's certificate, which browsers do not trust; it is reloaded when it changes")
	f.StringVar(&c.TLSKey, "tls-key", c.TLSKey, "read the key for --tls-cert from this `FILE` (PEM)")
	f.StringSliceVar(&c.BehindProxy, "behind-proxy", c.BehindProxy, "clients connect through a proxy at this `ADDRESS` (repeatable), which terminates HTTPS and speaks plain HTTP to this node; they need tokens, even on loopback")
	f.BoolVar(&c.Insecure, "insecure", c.Insecure, "allow non-loopback clients to use plain HTTP without tokens: any machine that can reach the HTTP port can run any command as this node's user")

	f = s.group("Process")
	f.StringVar(&c.DataDir, "data-dir", c.DataDir, "keep the state in this `DIRECTORY`")
	f.StringSliceVar(&c.BlobStores, "blob-store", c.BlobStores, "store values, files and archived runs in this bucket, `s3://BUCKET[/PREFIX]`, and keep only data written or read in the last two hours on the nodes; access is configured by the AWS environment variables. If repeated, the first is written to and all are read in order. All nodes need the same first bucket")
	f.StringVar(&c.BlobArchive, "blob-archive", c.BlobArchive, "also keep a copy of every value, file and archived run in this bucket, `s3://BUCKET[/PREFIX]`, and fall back to it for data that no node has; access is configured by the AWS environment variables. All nodes should use the same bucket")
	f.StringVar(&c.DiskReserve, "disk-reserve", c.DiskReserve, "keep `SIZE` of disk space free for the state: values, files, archived runs and log lines that would use the reserve are refused, as are new runs when a majority of the voters have less free space. A task that fills the disk is stopped")
	human.DurationVar(f, &c.DrainTimeout, "drain-timeout", c.DrainTimeout, "when the node stops, wait up to this `DURATION` for running work; 0s waits indefinitely")
	f.StringVar(&c.LogLevel, "log-level", c.LogLevel, "`LEVEL` of the log on stderr: trace, debug, info, warn, error")
	f.BoolVar(&c.LogJSON, "log-json", c.LogJSON, "log JSON lines")
	f.BoolVar(&s.printTokens, "print-tokens", true, "print the first admin token and a join token when the mesh "+
		"is created, if the output is a terminal. Set it explicitly to print them to any output, "+
		"or to false to never print them")
	f.BoolVar(&c.Profile, "pprof", c.Profile, "serve this node's Go profiles at /debug/pprof/ on the HTTP port")
	f.StringVarP(&s.config, "config", "c", "", "read settings from this TOML `FILE`; its keys are the flag names without --")
	f.BoolVarP(&s.help, "help", "h", false, "print this help")
	f.BoolVar(&s.version, "version", false, "print the version")
	return s
}

func (s *settings) group(title string) *pflag.FlagSet {
	f := pflag.NewFlagSet(title, pflag.ContinueOnError)
	f.SortFlags = false
	s.groups = append(s.groups, group{title, f})
	return f
}

// values returns the effective value of each setting, keyed by flag name. Settings that hold
// credentials are masked.
func (s *settings) values() map[string]string {
	values := map[string]string{}
	for _, g := range s.groups {
		g.flags.VisitAll(func(f *pflag.Flag) {
			if !configurable(f.Name) {
				return
			}
			if values[f.Name] = f.Value.String(); values[f.Name] != "" && strings.Contains(f.Name, "token") {
				values[f.Name] = "***"
			}
		})
	}
	return values
}

// parse reads the settings. Flags take precedence over the environment, then the configuration
// file, then the defaults.
func (s *settings) parse(args []string, env func(string) (string, bool)) error {
	if err := s.parseSources(args, env); err != nil {
		return err
	}
	if len(s.users) > 2 {
		return errors.New("--run-as has more than two users: name one for the first workspace, and one for all others")
	}
	users := append(s.users, "", "")
	s.cfg.RunAs = users[0]
	s.cfg.SecondaryRunAs = users[1]
	if len(s.workspaces) == 0 {
		return errors.New("--workspace is empty: name a workspace, such as default")
	}
	s.cfg.Workspace = s.workspaces[0]
	if strings.HasSuffix(s.cfg.Workspace, "*") {
		const format = "the first --workspace cannot be a pattern: write --workspace default --workspace '%s'"
		return fmt.Errorf(format, s.cfg.Workspace)
	}
	if len(s.workspaces) > 1 {
		s.cfg.SecondaryWorkspaces = s.workspaces[1:]
	}
	return nil
}

func (s *settings) parseSources(args []string, env func(string) (string, bool)) error {
	flagSet := pflag.NewFlagSet("node", pflag.ContinueOnError)
	flagSet.SetOutput(io.Discard)
	flagSet.Usage = func() {}
	for _, g := range s.groups {
		flagSet.AddFlagSet(g.flags)
	}
	if slices.ContainsFunc(args, trust.ContainsToken) {
		return fmt.Errorf("do not pass a token on the command line, where every user of this machine can read it: put it in the environment variable %s, or in a file for --join-token-file", keys.JoinEnvVar)
	}
	if err := flagSet.Parse(args); err != nil {
		return fmt.Errorf("%w; see --help for usage", flaghint.Explain(flagSet, err))
	}
	if flagSet.NArg() > 0 {
		return fmt.Errorf("unexpected argument %q: specify modules with --repo", flagSet.Arg(0))
	}
	if s.help || s.version {
		return nil
	}
	defer flaghint.TrimLists(flagSet) // after the environment and the file
	provided := map[string]bool{}
	s.provided = provided
	flagSet.Visit(func(f *pflag.Flag) { provided[f.Name] = true })
	var envErr error
	flagSet.VisitAll(func(f *pflag.Flag) {
		name := envName(f.Name)
		v, ok := env(name)
		isSetting := configurable(f.Name) || f.Name == "config"
		if provided[f.Name] || !ok || v == "" || !isSetting || envErr != nil {
			return
		}
		provided[f.Name] = true
		if err := f.Value.Set(v); err != nil {
			envErr = fmt.Errorf("%s=%q is not valid for --%s: %w", name, v, f.Name, err)
		}
	})
	if envErr != nil || s.config == "" {
		return envErr
	}
	return s.readFile(flagSet, provided)
}

// unknownEnvVars returns the environment variables that start with envPrefix but match no setting.
func (s *settings) unknownEnvVars(environment []string) (names []string) {
	known := map[string]bool{envName("config"): true}
	for _, g := range s.groups {
		g.flags.VisitAll(func(f *pflag.Flag) { known[envName(f.Name)] = configurable(f.Name) || known[envName(f.Name)] })
	}
	for _, variable := range environment {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, envPrefix) && !known[name] {
			names = append(names, name)
		}
	}
	return names
}

func envName(flag string) string {
	return envPrefix + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// configurable reports whether flag is a setting, as opposed to a flag that only makes sense on the
// command line.
func configurable(flag string) bool { return flag != "help" && flag != "version" && flag != "config" }

// readFile reads, from the TOML file, the settings that are not already set. Keys may be written
// with hyphens or underscores.
func (s *settings) readFile(flagSet *pflag.FlagSet, provided map[string]bool) error {
	var file map[string]any
	text, err := decode.File(s.config)
	if err == nil {
		_, err = toml.Decode(text, &file)
	}
	if err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("the configuration file %s does not exist: check --config and %sCONFIG", s.config, envPrefix)
		}
		return fmt.Errorf("cannot read the configuration file %s: %w", s.config, err)
	}
	keys := make([]string, 0, len(file))
	for k := range file {
		keys = append(keys, k)
	}
	sort.Strings(keys)
	for _, key := range keys {
		f := flagSet.Lookup(strings.ReplaceAll(key, "_", "-"))
		if f == nil || !configurable(f.Name) {
			return fmt.Errorf("unknown key %q in %s%s: the keys are the flag names, see --help", key, s.config, flaghint.Key(flagSet, strings.ReplaceAll(key, "_", "-")))
		}
		if provided[f.Name] {
			continue
		}
		provided[f.Name] = true
		if err := setFromTOML(f, file[key]); err != nil {
			return fmt.Errorf("the value of key %q in %s is not valid for --%s: %w", key, s.config, f.Name, err)
		}
	}
	return nil
}

func setFromTOML(f *pflag.Flag, v any) error {
	list, isList := v.([]any)
	slice, wantsList := f.Value.(pflag.SliceValue)
	switch {
	case isList && wantsList:
		items := make([]string, len(list))
		for i, item := range list {
			text, ok := item.(string)
			if !ok {
				return fmt.Errorf("%v is not a string", item)
			}
			items[i] = text
		}
		return slice.Replace(items)
	case isList:
		return errors.New("a list is not allowed here")
	}
	switch v := v.(type) {
	case string, int64, bool:
		return f.Value.Set(fmt.Sprint(v))
	}
	return fmt.Errorf("%v is not a string, a number or a boolean", v)
}

// CheckListenAddress returns an error if this program's nodes must not be reachable at a flag's
// host:port.
func CheckListenAddress(flag, address string) error { return config.CheckListenAddress(flag, address) }
