package main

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

// globalOptions holds the flags common to all commands and the settings derived from them.
type globalOptions struct {
	config, host, project, token, workspace, output string
	retryKey                                        string
	flagToken                                       string // from --token, which is refused
	secure                                          *bool  // nil = depends on the host
	workspaceSet                                    bool   // by a flag, the environment or the config file
	help, version                                   bool
}

func (g *globalOptions) flags() *pflag.FlagSet {
	f := newFlagSet("coflux")
	f.StringVarP(&g.config, "config", "c", "coflux.toml", "read settings from this `FILE`")
	f.StringVar(&g.host, "host", "localhost:7777", "connect to this node, `NAME[:PORT]`; any node of the mesh can be used. With a comma-separated list, the next node is tried if one does not respond. Defaults to the node saved by 'coflux login'")
	f.StringVarP(&g.workspace, "workspace", "w", "default", "use the workspace `NAME`")
	f.StringVarP(&g.output, "output", "o", "", "print a single `json` document to stdout")
	f.StringVar(&g.project, "project", "", "use the project `ID`")
	f.StringVar(&g.retryKey, "retry-key", "", "safely repeat a command whose outcome is unknown, with the `KEY` from its error")
	f.StringVar(&g.flagToken, "token", "", "")
	_ = f.MarkHidden("token") // cannot fail: the flag was just defined
	f.BoolVarP(&g.help, "help", "h", false, "show help for the command")
	f.BoolVar(&g.version, "version", false, "print the version")
	return f
}

// fileSettings is the content of a configuration file.
type fileSettings struct {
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

// settingsError is an error in the configuration file. A command that continued without the file
// could act on the wrong mesh or workspace.
type settingsError struct{ error }

func (e settingsError) Unwrap() error { return e.error }

// readSettings reads a configuration file. A missing file is an error only if required is set.
func readSettings(name string, required bool) (s fileSettings, err error) {
	text, err := decode.File(name)
	if errors.Is(err, fs.ErrNotExist) && !required {
		return s, nil
	}
	if err != nil {
		return s, settingsError{fmt.Errorf("cannot read the configuration file: %w", err)}
	}
	meta, err := toml.Decode(text, &s)
	if err != nil {
		return s, settingsError{fmt.Errorf("cannot read the configuration file %s: %w", name, err)}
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
			return s, settingsError{clierr.WithHint(unknown, "did you mean "+suggestion+"?")}
		}
		return s, settingsError{clierr.WithHint(unknown, "valid keys are "+strings.Join(settingKeys, ", "))}
	}
	return s, nil
}

// resolve fills in the settings not set by flags, from the environment, then the configuration
// file, then the flag's default.
func (a *app) resolve(flags *pflag.FlagSet) error {
	g := &a.opts
	if flags.Changed("token") {
		return errTokenOnCommandLine
	}
	var err error
	if a.saved, err = a.readContexts(); err != nil {
		a.logf("warning: %v", err)
	}
	if !flags.Changed("host") {
		g.host = a.saved.host()
	}
	if v := a.getenv("COFLUX_CONFIG"); v != "" && !flags.Changed("config") {
		g.config = v
	}
	file, err := readSettings(g.config, flags.Changed("config"))
	if err != nil {
		return err
	}
	for _, s := range []struct {
		flag string
		dest *string
		file string
	}{
		{"host", &g.host, file.Host}, {"project", &g.project, file.Project}, {"token", &g.token, file.Token},
		{"workspace", &g.workspace, file.Workspace}, {"output", &g.output, file.Output},
	} {
		v, set := a.lookupEnv("COFLUX_" + strings.ToUpper(s.flag))
		if s.flag == "workspace" {
			g.workspaceSet = flags.Changed(s.flag) || set || s.file != ""
		}
		switch {
		case flags.Changed(s.flag):
		case set:
			*s.dest = v
		case s.file != "":
			*s.dest = s.file
		}
	}
	a.file = file
	g.secure = file.Secure
	g.token, g.output = strings.TrimSpace(g.token), strings.ToLower(g.output)
	if strings.HasPrefix(g.token, trust.JoinPrefix) {
		return errors.New("COFLUX_TOKEN contains a join token, which only lets machines join; create a token for users and programs with 'coflux tokens create'")
	}
	if v := a.getenv("COFLUX_SECURE"); v != "" {
		b, err := strconv.ParseBool(v)
		if err != nil {
			return fmt.Errorf("COFLUX_SECURE is %q: it must be true or false", v)
		}
		g.secure = &b
	}
	if g.output != "" && g.output != "json" {
		return fmt.Errorf("unknown output format %q: use \"json\", or omit --output, COFLUX_OUTPUT and the output setting", g.output)
	}
	return nil
}

// getenv returns the value of an environment variable, or "" if it is not set.
func (a *app) getenv(name string) string {
	v, _ := a.env(name)
	return decode.Value(v)
}

// firstNonEmpty returns the first list that is not empty.
func firstNonEmpty(lists ...[]string) []string {
	for _, l := range lists {
		if len(l) > 0 {
			return l
		}
	}
	return nil
}

// getenvList returns the items of a comma-separated environment variable.
func (a *app) getenvList(name string) (list []string) {
	for item := range strings.SplitSeq(a.getenv(name), ",") {
		if item = strings.TrimSpace(item); item != "" {
			list = append(list, item)
		}
	}
	return list
}

// lookupEnv treats an empty variable as unset, except for COFLUX_WORKSPACE, where an empty value is
// an error.
func (a *app) lookupEnv(name string) (string, bool) {
	v, set := a.env(name)
	v = decode.Value(v)
	return v, v != "" || set && name == "COFLUX_WORKSPACE"
}

// baseURLs converts a comma-separated list of hosts to URLs.
func baseURLs(hosts string, secure *bool) (urls []string, err error) {
	for host := range strings.SplitSeq(hosts, ",") {
		base, err := baseURL(strings.TrimSpace(host), secure)
		if err != nil {
			return nil, err
		}
		urls = append(urls, base)
	}
	return urls, nil
}

// baseURL converts "name[:port]" to a URL. It also accepts "https://name/path" for a mesh that a
// proxy serves under a path. Nodes of this version speak plain HTTP, so TLS is off unless secure or
// the scheme of host enables it (a proxy may terminate TLS).
func baseURL(host string, secure *bool) (string, error) {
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
