package pyexec

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/hashicorp/go-hclog"
)

const prefixModule = `
import sys
from coflux import task

@task()
def prefix():
    return sys.prefix

@task()
def other(module):
    import importlib
    return importlib.import_module(module).prefix()
`

// Modules on one node each run in their own environment, and can call each other.
func TestSeveralEnvironments(t *testing.T) { forEachMode(t, severalEnvironments) }

func severalEnvironments(t *testing.T, setMode func(*Config)) {
	dir := source(t, map[string]string{"shop/__init__.py": "", "shop/flows.py": prefixModule + "import shared\n", "shared.py": prefixModule, "stock.py": prefixModule, "plain.py": prefixModule})
	b, err := loadSharedSetup()
	if err != nil {
		t.Fatal(err)
	}
	for _, env := range []string{"one", "two"} {
		out, err := exec.Command(b.python, "-m", "venv", "--without-pip", filepath.Join(dir, env)).CombinedOutput()
		if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
	}
	one, two := filepath.Join(dir, "one"), filepath.Join(dir, "two")
	e := newEngine(t, func(c *Config) {
		setMode(c)
		c.Path, c.Modules = []string{dir}, []string{"shop", "stock", "plain"}
		c.Environments = map[string]string{"shop": one, "stock": filepath.Join(two, "bin", "python")}
	})
	if len(e.pool.servers.plainServers) != 3 {
		t.Errorf("%d environments", len(e.pool.servers.plainServers))
	}
	check := func(module, want string) {
		t.Helper()
		h := e.start(protocol.Job{Module: module, Target: "prefix"}).wait(t)
		got := strings.Trim(string(h.value), `"`)
		if want != "" && got != want || want == "" && (got == one || got == two || got == "") {
			t.Errorf("%s ran with %s (%s), want %q", module, got, h.summary(), want)
		}
	}
	for _, phase := range []string{"before", "after"} { // relative to discovery, after which executors are forked from their module's fork server
		check("shop.flows", one)
		check("stock", two)
		check("plain", "")
		if phase == "before" {
			d, err := e.pool.Catalog.Discover(context.Background())
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range d.Modules {
				if m.Error != "" {
					t.Errorf("%s: %s", m.Name, m.Error)
				}
			}
		}
	}
	check("shared", one) // it is served because shop.flows imports it
	if h := e.start(protocol.Job{Module: "shop.flows", Target: "other", Arguments: values(t, "stock")}).wait(t); string(h.value) != `"`+two+`"` {
		t.Errorf("a call into another environment: %s", h.summary())
	}
	// The executors of each fork server use its interpreter, including the idle ones.
	e.pool.mu.Lock()
	defer e.pool.mu.Unlock()
	for _, fs := range append(append([]*forkServer{}, e.pool.servers.plainServers...), e.pool.servers.recent...) {
		for _, x := range fs.idle {
			exe, err := os.ReadFile("/proc/" + strconv.Itoa(x.proc.PID()) + "/cmdline")
			if err == nil && !strings.HasPrefix(string(exe), fs.py.argv[0]+"\x00") {
				t.Errorf("an executor of %s is %q", fs.py.argv[0], exe)
			}
		}
	}
}

func TestInvalidEnvironment(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for env, want := range map[string]string{
		filepath.Join(dir, "absent"): "cannot use the environment of module m: " + dir + "/absent does not exist: create it with python3 -m venv",
		dir:                          "cannot use the environment of module m: directory " + dir + " is not a virtual environment",
		"/bin/true":                  "cannot use interpreter /bin/true: it does not appear to be a Python",
	} {
		_, err := New(Config{Modules: []string{"m"}, Environments: map[string]string{"m": env}, Scratch: dir, Logger: hclog.NewNullLogger()})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", env, err)
		}
	}
}
