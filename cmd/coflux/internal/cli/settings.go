package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/BurntSushi/toml"
	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/coflux-mesh/coflux/node/text/decode"
	"github.com/coflux-mesh/coflux/node/text/suggest"
)

// GlobalOptions holds the flags common to all commands and the settings derived from them.
type GlobalOptions struct {
	Config, Host, Project, Token, Workspace, output string
	RetryKey                                        string
	flagToken                                       string // from --token, which is refused
	Secure                                          *bool  // nil = depends on the host
	WorkspaceSet                                    bool   // by a flag, the environment or the config file
	hasSeveralWorkspaces                            bool   // --workspace was repeated with another name
	Help, Version                                   bool
}

// workspaceFlag is a string flag that records whether it gets different values.
type workspaceFlag struct {
	options *GlobalOptions
	isSet   bool
}

func (f *workspaceFlag) String() string { return f.options.Workspace }
func (f *workspaceFlag) Type() string   { return "string" }

func (f *workspaceFlag) Set(name string) error {
	if f.isSet && name != f.options.Workspace {
		f.options.hasSeveralWorkspaces = true
	}
	f.isSet = true
	f.options.Workspace = name
	return nil
}

// CheckOneWorkspace refuses a repeated --workspace for a command that serves code, because coflux-node
// would serve them all.
func (g *GlobalOptions) CheckOneWorkspace(command string) error {
	if !g.hasSeveralWorkspaces {
		return nil
	}
	return fmt.Errorf(
		"'coflux %s' serves one workspace, but --workspace is repeated: start one for each, or use coflux-node",
		command,
	)
}

func (g *GlobalOptions) Flags() *pflag.FlagSet {
	f := NewFlagSet("coflux")
	f.StringVarP(&g.Config, "config", "c", "coflux.toml", "read settings from this `FILE`")
	f.StringVar(&g.Host, "host", "localhost:7777", "connect to this node, `NAME[:PORT]`; any node of the mesh can be used. With a comma-separated list, the next node is tried if one does not respond. Defaults to the node saved by 'coflux login'")
	g.Workspace = "default"
	f.VarP(&workspaceFlag{options: g}, "workspace", "w", "use the workspace `NAME`")
	f.StringVarP(&g.output, "output", "o", "", "print a single `json` document to stdout")
	f.StringVar(&g.Project, "project", "", "use the project `ID`")
	f.StringVar(&g.RetryKey, "retry-key", "", "safely repeat a command whose outcome is unknown, with the `KEY` from its error")
	f.StringVar(&g.flagToken, "token", "", "")
	_ = f.MarkHidden("token") // cannot fail: the flag was just defined
	f.BoolVarP(&g.Help, "help", "h", false, "show help for the command")
	f.BoolVar(&g.Version, "version", false, "print the version")
	return f
}

// FileSettings is the content of a configuration file.
type FileSettings struct {
	Host, Project, Token, Workspace, Output string
	Secure                                  *bool
	Modules                                 []string // worker modules; the Coflux 0.11 docs also put them at the top level
	Worker                                  struct {
		Adapter, Modules, Provides, Accepts []string
		Concurrency                         int
	}
	Blobs struct { // for a worker
		Threshold int
		Stores    []struct{ Type string }
	}
}

// Configuration file keys, used to suggest corrections for misspelled ones.
var (
	settingKeys = []string{"host", "project", "token", "workspace", "output", "secure", "modules", "worker", "blobs"}
	workerKeys  = []string{"adapter", "modules", "provides", "accepts", "concurrency"}
	blobsKeys   = []string{"threshold", "stores"}
	// unusedKeys are other keys of Coflux 0.11. They are accepted and ignored.
	unusedKeys = []string{"team", "log_level", "logs", "metrics", "server", "session"}
)

// SettingsError is an error in the configuration file. A command that continued without the file
// could act on the wrong mesh or workspace.
type SettingsError struct{ error }

func (e SettingsError) Unwrap() error { return e.error }

// readSettings reads a configuration file. A missing file is an error only if required is set.
func readSettings(name string, required bool) (s FileSettings, err error) {
	text, err := decode.File(name)
	if errors.Is(err, fs.ErrNotExist) && !required {
		return s, nil
	}
	if err != nil {
		return s, SettingsError{fmt.Errorf("cannot read the configuration file: %w", err)}
	}
	meta, err := toml.Decode(text, &s)
	if err != nil {
		return s, SettingsError{fmt.Errorf("cannot read the configuration file %s: %w", name, err)}
	}
	for _, key := range meta.Undecoded() {
		known := settingKeys
		switch {
		case slices.Contains(unusedKeys, key[0]), key[0] == "blobs" && len(key) > 2:
			continue
		case len(key) > 1:
			known = map[string][]string{"worker": workerKeys, "blobs": blobsKeys}[key[0]]
		}
		unknown := fmt.Errorf("the configuration file %s has an unknown key %s", name, key)
		if suggestion := suggest.Closest(strings.ToLower(key[len(key)-1]), known); suggestion != "" {
			return s, SettingsError{clierr.WithHint(unknown, "did you mean "+suggestion+"?")}
		}
		return s, SettingsError{clierr.WithHint(unknown, "valid keys are "+strings.Join(settingKeys, ", "))}
	}
	return s, nil
}

// Resolve fills in the settings not set by flags, from the environment, then the configuration
// file, then the flag's default.
func (a *App) Resolve(flags *pflag.FlagSet) error {
	g := &a.Opts
	if flags.Changed("token") {
		return ErrTokenOnCommandLine
	}
	var err error
	if a.Saved, err = a.ReadContexts(); err != nil {
		a.Logf("warning: %v", err)
	}
	if !flags.Changed("host") {
		g.Host = a.Saved.host()
	}
	if v := a.Getenv("COFLUX_CONFIG"); v != "" && !flags.Changed("config") {
		g.Config = v
	}
	file, err := readSettings(g.Config, flags.Changed("config"))
	if err != nil {
		return err
	}
	for _, s := range []struct {
		flag string
		dest *string
		file string
	}{
		{"host", &g.Host, file.Host}, {"project", &g.Project, file.Project}, {"token", &g.Token, file.Token},
		{"workspace", &g.Workspace, file.Workspace}, {"output", &g.output, file.Output},
	} {
		v, set := a.lookupEnv("COFLUX_" + strings.ToUpper(s.flag))
		if s.flag == "workspace" {
			g.WorkspaceSet = flags.Changed(s.flag) || set || s.file != ""
		}
		switch {
		case flags.Changed(s.flag):
		case set:
			*s.dest = v
		case s.file != "":
			*s.dest = s.file
		}
	}
	a.File = file
	g.Secure = file.Secure
	g.Token, g.output = strings.TrimSpace(g.Token), strings.ToLower(g.output)
	if strings.HasPrefix(g.Token, trust.JoinPrefix) {
		return errors.New("COFLUX_TOKEN contains a join token, which only lets machines join; create a token for users and programs with 'coflux tokens create'")
	}
	if v := a.Getenv("COFLUX_SECURE"); v != "" {
		b, err := strconv.ParseBool(v)
		if err != nil {
			return fmt.Errorf("COFLUX_SECURE is %q: it must be true or false", v)
		}
		g.Secure = &b
	}
	if g.output != "" && g.output != "json" {
		return fmt.Errorf("unknown output format %q: use \"json\", or omit --output, COFLUX_OUTPUT and the output setting", g.output)
	}
	return nil
}

// Getenv returns the value of an environment variable, or "" if it is not set.
func (a *App) Getenv(name string) string {
	v, _ := a.Env(name)
	return decode.Value(v)
}

// FirstNonEmpty returns the first list that is not empty.
func FirstNonEmpty(lists ...[]string) []string {
	for _, l := range lists {
		if len(l) > 0 {
			return l
		}
	}
	return nil
}

// GetenvList returns the items of a comma-separated environment variable.
func (a *App) GetenvList(name string) (list []string) {
	for item := range strings.SplitSeq(a.Getenv(name), ",") {
		if item = strings.TrimSpace(item); item != "" {
			list = append(list, item)
		}
	}
	return list
}

// lookupEnv treats an empty variable as unset, except for COFLUX_WORKSPACE, where an empty value is
// an error.
func (a *App) lookupEnv(name string) (string, bool) {
	v, set := a.Env(name)
	v = decode.Value(v)
	return v, v != "" || set && name == "COFLUX_WORKSPACE"
}

// BaseURLs converts a comma-separated list of hosts to URLs.
func BaseURLs(hosts string, secure *bool) (urls []string, err error) {
	for host := range strings.SplitSeq(hosts, ",") {
		base, err := BaseURL(strings.TrimSpace(host), secure)
		if err != nil {
			return nil, err
		}
		urls = append(urls, base)
	}
	return urls, nil
}

// BaseURL converts "name[:port]" to a URL. It also accepts "https://name/path" for a mesh that a
// proxy serves under a path. Nodes of this version speak plain HTTP, so TLS is off unless secure or
// the scheme of host enables it (a proxy may terminate TLS).
func BaseURL(host string, secure *bool) (string, error) {
	invalid := func() (string, error) {
		return "", fmt.Errorf("the host %q is not of the form NAME[:PORT]: check --host, COFLUX_HOST or host in the configuration file", host)
	}
	name, useTLS := strings.TrimSuffix(host, "/"), false
	switch scheme, rest, found := strings.Cut(host, "://"); {
	case !found:
		useTLS = secure != nil && *secure
	case scheme == "http" || scheme == "https":
		name, useTLS = strings.TrimSuffix(rest, "/"), scheme == "https"
	default:
		return invalid()
	}
	name, path, hasPath := strings.Cut(name, "/")
	if name == "" || strings.ContainsAny(name+path, "?#@ \t") || hasPath && !strings.Contains(host, "://") {
		return invalid()
	}
	port := "7777"
	if hasPath {
		port = "80"
	}
	if h, p, err := net.SplitHostPort(name); err == nil {
		if n, err := strconv.Atoi(p); err != nil || n < 1 || n > 65535 || h == "" {
			return invalid()
		}
		name, port = h, p
	} else {
		if useTLS {
			port = "443"
		}
		if strings.Count(name, ":") == 1 {
			return invalid()
		}
		name = strings.Trim(name, "[]")
	}
	u := url.URL{Scheme: "http", Host: net.JoinHostPort(name, port)}
	if hasPath {
		u.Path = "/" + path
	}
	if useTLS {
		u.Scheme = "https"
	}
	return u.String(), nil
}
