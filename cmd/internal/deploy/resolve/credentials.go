package resolve

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/BurntSushi/toml"
	"github.com/jdx/go-netrc"
)

// credentials holds the usernames and passwords for private registries. uv finds them itself when
// it resolves packages, but omits them from the URLs that it writes. They are read from the sources
// listed in uv's documentation (https://docs.astral.sh/uv/concepts/authentication/http): index
// URLs, the environment variables of named indexes, .netrc, and uv's own store.
type credentials struct {
	hosts map[string]*url.Userinfo // by scheme and host
	netrc *netrc.Netrc             // may be nil
	tool  uvTool

	mu     sync.Mutex
	stored map[string]http.Header // uv's responses, by scheme and host
}

var (
	urlWithUserinfo = regexp.MustCompile(`https?://[^\s"'<>]+@[^\s"'<>]+`)
	envVarReference = regexp.MustCompile(`\$\{([A-Z0-9_]+)\}`)
	invalidEnvChars = regexp.MustCompile(`[^A-Za-z0-9]`)
)

// indexVariables lists the environment variables from which uv reads index URLs and directories.
var indexVariables = []string{"UV_INDEX", "UV_DEFAULT_INDEX", "UV_INDEX_URL", "UV_EXTRA_INDEX_URL", "UV_FIND_LINKS"}

// findCredentials collects the credentials that apply in a project's directory, and any that are
// embedded in its package list.
func findCredentials(t uvTool, packages []byte) *credentials {
	c := &credentials{hosts: map[string]*url.Userinfo{}, tool: t, stored: map[string]http.Header{}}
	sources := []string{string(packages)}
	for _, name := range indexVariables {
		sources = append(sources, os.Getenv(name))
	}
	for _, file := range settingsFiles(t.dir) {
		content, _ := os.ReadFile(file) // uv reports any problem with it
		sources = append(sources, string(content))
		c.addNamedIndexes(content)
	}
	for _, field := range strings.Fields(os.Getenv("UV_INDEX")) {
		if name, indexURL, named := strings.Cut(field, "="); named && !strings.Contains(name, "/") {
			c.addFromEnv(name, indexURL)
		}
	}
	for _, text := range sources {
		for _, indexURL := range urlWithUserinfo.FindAllString(text, -1) {
			indexURL = envVarReference.ReplaceAllStringFunc(indexURL, func(v string) string { return os.Getenv(strings.Trim(v, "${}")) })
			if u, err := url.Parse(indexURL); err == nil && u.User != nil {
				c.hosts[urlOrigin(u)] = u.User
			}
		}
	}
	file := os.Getenv("NETRC")
	if home, err := os.UserHomeDir(); file == "" && err == nil {
		file = filepath.Join(home, ".netrc")
	}
	c.netrc, _ = netrc.Parse(file) // most users have none
	return c
}

// credentials collects the credentials for a Source and for the registries that it has added.
func (s *Source) credentials(t uvTool, indexes []namedIndex) *credentials {
	var text []byte
	for _, file := range append(slices.Clone(s.inputs), s.file) {
		if filepath.Ext(file) != ".whl" {
			text = append(append(text, readOptional(file)...), '\n')
		}
	}
	for _, index := range indexes {
		text = append(text, index.URL+"\n"...)
	}
	if s.workspace.root.Dir != "" { // uv reads its settings there
		t.dir = s.workspace.root.Dir
		text = append(text, readOptional(s.projects[0].File())...)
	}
	c := findCredentials(t, text)
	c.addNamedIndexes(readOptional(s.projects[0].File()))
	for _, index := range indexes {
		c.addFromEnv(index.Name, index.URL)
	}
	for _, source := range s.projects[0].Tool.Poetry.Source {
		c.addFromEnv(source.Name, source.URL)
	}
	return c
}

// settingsFiles returns the uv settings files that apply in a directory.
func settingsFiles(dir string) []string {
	files := []string{"/etc/uv/uv.toml"}
	if config, err := os.UserConfigDir(); err == nil {
		files = append(files, filepath.Join(config, "uv", "uv.toml"))
	}
	return append(files, filepath.Join(dir, "uv.toml"), filepath.Join(dir, "pyproject.toml"))
}

type namedIndex struct{ Name, URL string }

// addNamedIndexes adds the credentials of the indexes named in settings.
func (c *credentials) addNamedIndexes(settings []byte) {
	var s struct {
		Index []namedIndex
		Tool  struct{ UV struct{ Index []namedIndex } }
	}
	if toml.Unmarshal(settings, &s) != nil {
		return
	}
	for _, index := range append(s.Index, s.Tool.UV.Index...) {
		c.addFromEnv(index.Name, index.URL)
	}
}

// addFromEnv adds the credentials in UV_INDEX_NAME_USERNAME and UV_INDEX_NAME_PASSWORD.
func (c *credentials) addFromEnv(name, indexURL string) {
	prefix := "UV_INDEX_" + strings.ToUpper(invalidEnvChars.ReplaceAllString(name, "_"))
	user, password := os.Getenv(prefix+"_USERNAME"), os.Getenv(prefix+"_PASSWORD")
	if u, err := url.Parse(indexURL); err == nil && name != "" && user+password != "" {
		c.hosts[urlOrigin(u)] = url.UserPassword(user, password)
	}
}

func urlOrigin(u *url.URL) string { return u.Scheme + "://" + u.Host }

// authorize sets the credentials for the request's URL, if there are any.
func (c *credentials) authorize(req *http.Request) {
	if c == nil || req.URL.User != nil {
		return
	}
	if user := c.hosts[urlOrigin(req.URL)]; user != nil {
		password, _ := user.Password()
		req.SetBasicAuth(user.Username(), password)
		return
	}
	if c.netrc != nil {
		if m := c.netrc.Machine(req.URL.Hostname()); m != nil {
			req.SetBasicAuth(m.Get("login"), m.Get("password"))
		}
	}
}

// fromStore queries uv, once per host, for the credentials that 'uv auth login' has stored. It
// returns nil if the installed version of uv does not support the query.
func (c *credentials) fromStore(ctx context.Context, u *url.URL) http.Header {
	if c == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	host := urlOrigin(u)
	if headers, ok := c.stored[host]; ok {
		return headers
	}
	var response struct{ Headers http.Header }
	query, err := json.Marshal(map[string]string{"uri": u.String()})
	if err == nil {
		var out []byte
		if out, err = c.tool.run(ctx, string(query), "auth", "helper", "--protocol", "bazel", "get"); err == nil {
			err = json.Unmarshal(bytes.TrimSpace(out), &response)
		}
	}
	if err != nil {
		response.Headers = nil
	}
	c.stored[host] = response.Headers
	return response.Headers
}
