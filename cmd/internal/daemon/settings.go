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
	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/coflux-mesh/coflux/node"
	"github.com/coflux-mesh/coflux/node/mesh/keys"
	"github.com/coflux-mesh/coflux/pyexec/interpreter"
)

// envPrefix is the prefix of a node's environment variables: --data-dir is COFLUX_NODE_DATA_DIR.
const envPrefix = "COFLUX_NODE_"

// settings holds the flags of a node.
type settings struct {
	cfg           node.Config
	config        string
	help, version bool
	groups        []group
	deprecations  []string // warnings about deprecated flag names
}

// group is a section of flags in the help.
type group struct {
	title string
	flags *pflag.FlagSet
}

// newSettings declares all flags, grouped and ordered as in the help.
func newSettings() *settings {
	s := &settings{cfg: node.Default()}
	c := &s.cfg

	f := s.group("Python")
	f.StringSliceVar(&c.Repos, "repo", c.Repos, "serve the tasks and workflows of this `MODULE` (repeatable); MODULE@ENV runs it with an interpreter, or the directory of a virtual environment, of its own; what is deployed needs none")
	f.StringSliceVar(&c.Path, "path", c.Path, "look for modules in this `DIRECTORY` (repeatable); the current directory if not given")
	f.StringVar(&c.Python, "python", c.Python, "run this `INTERPRETER`; "+interpreter.Help)
	f.StringSliceVar(&c.Adapter, "adapter", c.Adapter, "run this `COMMAND` (words separated by commas) that speaks the adapter protocol, instead of Python")
	f.StringVar(&c.Executor, "executor", c.Executor, "how to start the process of an execution, `WAY`: fork, from a process that has imported its module, or spawn, a new interpreter; if not given: fork, or spawn with an --adapter")
	f.StringVar(&c.RunAs, "run-as", c.RunAs, "run Python as this `USER`, who can read neither the data directory nor what other executions are given; the node has to be root, or a service with the capabilities CAP_SETUID, CAP_SETGID and CAP_KILL. If not given: as the user of the node")
	f.StringSliceVar(&c.Limits, "limit", c.Limits, "bound what each process of an execution may use, `NAME=VALUE`: memory=2G, cpu=60 (seconds of processor time), files=1024 (repeatable, or with commas). A task can set tighter limits")
	f.IntVar(&c.BlobThreshold, "blob-threshold", c.BlobThreshold, "keep values of up to so many `BYTES` in the replicated state, and larger ones as blobs; 0 means 4096, or 100 with an --adapter")
	f.DurationVar(&c.KillGrace, "kill-grace", c.KillGrace, "ask an execution that is cancelled or out of time to end, and programs that a function has left running, with SIGTERM, and kill them after this `DURATION`; 0s means to kill them at once. What a node has to kill because it lost the mesh is always killed at once")
	f.DurationVar(&c.Linger, "linger", c.Linger, "let threads and exit handlers of an execution go on for this `DURATION` after it has returned a value, at most until its timeout; the execution keeps its slot meanwhile")
	f.IntVar(&c.Concurrency, "concurrency", c.Concurrency, "run at most `N` executions at once. Those that wait for others do not count")
	f.StringSliceVar(&c.Provides, "provides", c.Provides, "offer this tag, `NAME:VALUE` (NAME alone is NAME:true; repeatable, or with commas), to tasks and workflows that require it")
	f.StringSliceVar(&c.Accepts, "accepts", c.Accepts, "offer this tag, `NAME:VALUE`, and run only what requires it; several values of a name are alternatives")
	f.StringSliceVar(&c.Resources, "resource", c.Resources, "have so much of a resource for tasks that need it, `NAME=AMOUNT`: memory=64G, gpu=2, licence=1 (repeatable, or with commas); if not given: all memory, processors (cpu) and NVIDIA GPUs (gpu) of the machine")
	f.BoolVar(&c.PauseSchedules, "pause-schedules", false, "let new schedules and triggers in the code start nothing until they are resumed; 'coflux dev' sets this")
	f.BoolVar(&c.Register, "register", c.Register, "register the workflows when the node starts or reloads them, so that they can be submitted even while no node serves them. With --register=false, use 'coflux manifests register'")
	f.BoolVar(&c.Reload, "reload", c.Reload, "watch the modules' files: new executions use the new code, broken code leaves the last good one serving")

	f = s.group("Mesh")
	f.StringSliceVar(&c.Join, "join", c.Join, "join the mesh of the node with this gossip address, `HOST:PORT` (repeatable; names are resolved at every dial)")
	f.BoolVar(&c.NewMesh, "new-mesh", c.NewMesh, "create a mesh, unless this node belongs to one already. On loopback, a node without --join does so by itself")
	f.StringVar(&c.JoinTokenFile, "join-token-file", c.JoinTokenFile, "read the token that lets this machine join from this `FILE`, if the variable COFLUX_JOIN_TOKEN does not have it; 'coflux join-token' makes one. It is needed once, and not on loopback")
	f.StringVar(&c.SecretFile, "secret-file", c.SecretFile, "read the secret of the mesh from this `FILE` instead of using a join token; 'coflux-node init' makes it. The variable COFLUX_MESH_SECRET can hold the secret itself")
	f.StringVar(&c.Name, "name", c.Name, "`NAME` of this node, for people")
	f.IntVar(&c.BootstrapExpect, "bootstrap-expect", c.BootstrapExpect, "create the mesh together, as soon as `N` nodes with one secret and without state have found each other")
	f.DurationVar(&c.ArchiveAfter, "archive-after", c.ArchiveAfter, "archive finished runs after `TIME`. Only the node that creates the mesh uses this; 'coflux history set' changes it later")
	flaghint.Alias(f, "pack-after", "archive-after")
	f.IntVar(&c.Voters, "voters", c.Voters, "let `N` nodes of the mesh vote. Only the node that creates the mesh uses this")
	f.StringVar(&c.Workspace, "workspace", c.Workspace, "serve this `WORKSPACE`")
	f.StringVar(&c.Project, "project", c.Project, "use the project `ID` for requests that name none")

	f = s.group("Network")
	f.StringVar(&c.Bind, "bind", c.Bind, "listen on this `ADDRESS`; if not given: the one from which the nodes of --join, or the known members of the mesh, can be reached, or else loopback")
	f.StringVar(&c.Advertise, "advertise", c.Advertise, "tell others to reach this node at this `ADDRESS`; if not given: that of --bind, or one that is chosen if --bind is 0.0.0.0 or ::")
	f.IntVar(&c.GossipPort, "gossip-port", c.GossipPort, "`PORT` (UDP and TCP) on which the nodes know each other; 0 = any free one")
	f.IntVar(&c.PeerPort, "peer-port", c.PeerPort, "`PORT` for replication and calls between nodes; 0 = any free one")
	f.IntVar(&c.HTTPPort, "http-port", c.HTTPPort, "`PORT` for clients; 0 means any free one")
	f.StringSliceVar(&c.AllowHosts, "allow-host", c.AllowHosts, "answer clients that call this node by this `NAME`, beside its addresses and its own name (repeatable)")
	f.StringSliceVar(&c.AllowOrigins, "allow-origin", c.AllowOrigins, "let web pages of this `ORIGIN` use this node, for example https://flows.example.com; one * may stand in it (repeatable)")
	f.StringVar(&c.SuperTokenHash, "super-token-hash", c.SuperTokenHash, "`HASH` (SHA-256 in hex) of the token that allows administrative requests: /api/rotate_epoch and /api/rotate_logs, kept for scripts that call them, which have nothing to do here")
	f.StringVar(&c.TLSCert, "tls-cert", c.TLSCert, "show clients the certificate in this `FILE` (PEM, with the chain), instead of that of the mesh, which browsers do not know; it is read again when it changes")
	f.StringVar(&c.TLSKey, "tls-key", c.TLSKey, "the key of --tls-cert, in this `FILE` (PEM)")
	f.StringSliceVar(&c.BehindProxy, "behind-proxy", c.BehindProxy, "clients come through a proxy that speaks HTTPS with them and plain HTTP with this node, from this `ADDRESS` (repeatable); they need tokens, on loopback too")
	f.BoolVar(&c.Insecure, "insecure", c.Insecure, "let clients beyond loopback speak plain HTTP without tokens: every machine that reaches the HTTP port can run any command as the user of this node")

	f = s.group("Process")
	f.StringVar(&c.DataDir, "data-dir", c.DataDir, "keep the state in this `DIRECTORY`")
	f.StringSliceVar(&c.BlobStores, "blob-store", c.BlobStores, "keep values, files and archived runs in this bucket, `s3://BUCKET[/PREFIX]`, and on nodes only what was written or read within two hours; the variables of AWS say how it is reached. Repeated: the first is written, all are read in order. All nodes need the same first one")
	f.StringVar(&c.BlobArchive, "blob-archive", c.BlobArchive, "keep a copy of every value, file and archived run in this bucket too, `s3://BUCKET[/PREFIX]`, and read from there what no node has; the variables of AWS say how it is reached. All nodes should have the same")
	f.StringVar(&c.DiskReserve, "disk-reserve", c.DiskReserve, "keep `SIZE` of the disk free for the state: values, files, archived runs and log lines that would leave less are refused, and so are new runs when a majority of the voters has less")
	f.DurationVar(&c.DrainTimeout, "drain-timeout", c.DrainTimeout, "when the node stops, wait for running work, at most for this `DURATION`; 0s means for ever")
	f.StringVar(&c.LogLevel, "log-level", c.LogLevel, "`LEVEL` of the log on stderr: trace, debug, info, warn, error")
	f.BoolVar(&c.LogJSON, "log-json", c.LogJSON, "log JSON lines")
	f.BoolVar(&c.Profile, "pprof", c.Profile, "serve Go's profiles of this node at /debug/pprof/ of the HTTP port")
	f.StringVarP(&s.config, "config", "c", "", "read settings from this TOML `FILE`; its keys are the flags' names without --")
	f.BoolVarP(&s.help, "help", "h", false, "print this text")
	f.BoolVar(&s.version, "version", false, "print the version")
	return s
}

func (s *settings) group(title string) *pflag.FlagSet {
	f := pflag.NewFlagSet(title, pflag.ContinueOnError)
	f.SortFlags = false
	s.groups = append(s.groups, group{title, f})
	return f
}

// parse reads the settings. Flags take precedence over the environment, then the configuration
// file, then the defaults.
func (s *settings) parse(args []string, env func(string) (string, bool)) error {
	all := pflag.NewFlagSet("node", pflag.ContinueOnError)
	all.SetOutput(io.Discard)
	all.Usage = func() {}
	for _, g := range s.groups {
		all.AddFlagSet(g.flags)
	}
	if slices.ContainsFunc(args, trust.InText) {
		return fmt.Errorf("do not write a token on the command line, where every user of this machine can read it: put it into the variable %s, or into a file for --join-token-file", keys.JoinVariable)
	}
	if err := all.Parse(args); err != nil {
		return fmt.Errorf("%w; --help explains the flags", flaghint.Explain(all, err))
	}
	if all.NArg() > 0 {
		return fmt.Errorf("the argument %q is not expected: modules are given with --repo", all.Arg(0))
	}
	if s.help || s.version {
		return nil
	}
	given := map[string]bool{}
	all.Visit(func(f *pflag.Flag) { s.given(f, given) })
	var bad error
	all.VisitAll(func(f *pflag.Flag) {
		name := envName(f.Name)
		v, ok := env(name)
		if given[flaghint.Name(f)] || !ok || v == "" || !configurable(f.Name) && f.Name != "config" || bad != nil {
			return
		}
		s.given(f, given)
		if err := f.Value.Set(v); err != nil {
			bad = fmt.Errorf("%s=%q does not fit --%s: %w", name, v, f.Name, err)
		}
	})
	if bad != nil || s.config == "" {
		return bad
	}
	return s.readFile(all, given)
}

// given records that a setting was given, and adds a warning if its name is deprecated.
func (s *settings) given(f *pflag.Flag, given map[string]bool) {
	given[flaghint.Name(f)] = true
	if notice := flaghint.DeprecationWarning(f); notice != "" {
		s.deprecations = append(s.deprecations, notice)
	}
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

// readFile reads the settings not already given from the TOML file. Keys may be written with - or
// _.
func (s *settings) readFile(all *pflag.FlagSet, given map[string]bool) error {
	var file map[string]any
	if _, err := toml.DecodeFile(s.config, &file); err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("the configuration file %s does not exist: check --config and %sCONFIG", s.config, envPrefix)
		}
		return fmt.Errorf("the configuration file %s cannot be read: %w", s.config, err)
	}
	keys := make([]string, 0, len(file))
	for k := range file {
		keys = append(keys, k)
	}
	sort.Strings(keys)
	for _, key := range keys {
		f := all.Lookup(strings.ReplaceAll(key, "_", "-"))
		if f == nil || !configurable(f.Name) {
			return fmt.Errorf("the key %q in %s is unknown%s: the keys are the names of the flags, see --help", key, s.config, flaghint.Key(all, strings.ReplaceAll(key, "_", "-")))
		}
		if given[flaghint.Name(f)] {
			continue
		}
		s.given(f, given)
		if err := setFromTOML(f, file[key]); err != nil {
			return fmt.Errorf("the key %q in %s does not fit --%s: %w", key, s.config, f.Name, err)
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
		return errors.New("a list is not possible here")
	}
	switch v := v.(type) {
	case string, int64, bool:
		return f.Value.Set(fmt.Sprint(v))
	}
	return fmt.Errorf("%v is neither text nor number nor true or false", v)
}
