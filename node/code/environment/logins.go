package environment

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"

	"github.com/BurntSushi/toml"
	"github.com/jdx/go-netrc"
)

// logins are the names and passwords for private registries. uv finds them by itself when it chooses packages, but leaves them out of the addresses that it writes. They are looked for
// where uv's documentation says (https://docs.astral.sh/uv/concepts/authentication/http): in the addresses of indexes, in the variables of named ones, in .netrc, and in uv's own store.
type logins struct {
	hosts map[string]*url.Userinfo // by scheme and host
	netrc *netrc.Netrc             // may be nil
	tool  tool

	mu     sync.Mutex
	stored map[string]http.Header // what uv has said, by scheme and host
}

var (
	withLogin    = regexp.MustCompile(`https?://[^\s"'<>]+@[^\s"'<>]+`)
	variable     = regexp.MustCompile(`\$\{([A-Z0-9_]+)\}`)
	notInEnvName = regexp.MustCompile(`[^A-Za-z0-9]`)
)

// indexVariables are those in which uv takes addresses of indexes and folders.
var indexVariables = []string{"UV_INDEX", "UV_DEFAULT_INDEX", "UV_INDEX_URL", "UV_EXTRA_INDEX_URL", "UV_FIND_LINKS"}

// findLogins looks for the logins that hold in the directory of a project, and for those in the text that names its packages.
func findLogins(t tool, packages []byte) *logins {
	l := &logins{hosts: map[string]*url.Userinfo{}, tool: t, stored: map[string]http.Header{}}
	texts := []string{string(packages)}
	for _, name := range indexVariables {
		texts = append(texts, os.Getenv(name))
	}
	for _, file := range settingsOf(t.dir) {
		text, _ := os.ReadFile(file) // uv says what is wrong with it
		texts = append(texts, string(text))
		l.named(text)
	}
	for _, field := range strings.Fields(os.Getenv("UV_INDEX")) {
		if name, address, named := strings.Cut(field, "="); named && !strings.Contains(name, "/") {
			l.variables(name, address)
		}
	}
	for _, text := range texts {
		for _, address := range withLogin.FindAllString(text, -1) {
			address = variable.ReplaceAllStringFunc(address, func(v string) string { return os.Getenv(strings.Trim(v, "${}")) })
			if u, err := url.Parse(address); err == nil && u.User != nil {
				l.hosts[hostOf(u)] = u.User
			}
		}
	}
	file := os.Getenv("NETRC")
	if home, err := os.UserHomeDir(); file == "" && err == nil {
		file = filepath.Join(home, ".netrc")
	}
	l.netrc, _ = netrc.Parse(file) // most people have none
	return l
}

// settingsOf are the files with uv's settings that hold in a directory.
func settingsOf(dir string) []string {
	files := []string{"/etc/uv/uv.toml"}
	if config, err := os.UserConfigDir(); err == nil {
		files = append(files, filepath.Join(config, "uv", "uv.toml"))
	}
	return append(files, filepath.Join(dir, "uv.toml"), filepath.Join(dir, "pyproject.toml"))
}

type namedIndex struct{ Name, URL string }

// named takes over the logins of the indexes that settings name.
func (l *logins) named(settings []byte) {
	var s struct {
		Index []namedIndex
		Tool  struct{ UV struct{ Index []namedIndex } }
	}
	if toml.Unmarshal(settings, &s) != nil {
		return
	}
	for _, index := range append(s.Index, s.Tool.UV.Index...) {
		l.variables(index.Name, index.URL)
	}
}

// variables takes over UV_INDEX_NAME_USERNAME and UV_INDEX_NAME_PASSWORD.
func (l *logins) variables(name, address string) {
	prefix := "UV_INDEX_" + strings.ToUpper(notInEnvName.ReplaceAllString(name, "_"))
	user, password := os.Getenv(prefix+"_USERNAME"), os.Getenv(prefix+"_PASSWORD")
	if u, err := url.Parse(address); err == nil && name != "" && user+password != "" {
		l.hosts[hostOf(u)] = url.UserPassword(user, password)
	}
}

func hostOf(u *url.URL) string { return u.Scheme + "://" + u.Host }

// add gives a request the login that is known for its address.
func (l *logins) add(req *http.Request) {
	if l == nil || req.URL.User != nil {
		return
	}
	if user := l.hosts[hostOf(req.URL)]; user != nil {
		password, _ := user.Password()
		req.SetBasicAuth(user.Username(), password)
		return
	}
	if l.netrc != nil {
		if m := l.netrc.Machine(req.URL.Hostname()); m != nil {
			req.SetBasicAuth(m.Get("login"), m.Get("password"))
		}
	}
}

// fromStore asks uv for what 'uv auth login' has stored, once for each host. Versions that cannot say it have nothing.
func (l *logins) fromStore(ctx context.Context, u *url.URL) http.Header {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	host := hostOf(u)
	if headers, known := l.stored[host]; known {
		return headers
	}
	var answer struct{ Headers http.Header }
	question, err := json.Marshal(map[string]string{"uri": u.String()})
	if err == nil {
		var out []byte
		if out, err = l.tool.run(ctx, string(question), "auth", "helper", "--protocol", "bazel", "get"); err == nil {
			err = json.Unmarshal(bytes.TrimSpace(out), &answer)
		}
	}
	if err != nil {
		answer.Headers = nil
	}
	l.stored[host] = answer.Headers
	return answer.Headers
}
