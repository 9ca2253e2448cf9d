package pyexec

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"golang.org/x/sys/unix"
)

// valueModule returns a module whose task returns the variable VALUE, which the code defines.
func valueModule(code string) string {
	return "import coflux\n" + code + "\n@coflux.task(secrets=['DB_URL'])\ndef t():\n    return str(VALUE)\n"
}

func requirePackages(t *testing.T, packages string) {
	t.Helper()
	if _, python := scratch(t); exec.Command(python, "-c", "import "+packages).Run() != nil {
		t.Skip("needs " + packages)
	}
}

// expectNewValues serves the package p, and checks that two calls of each module's task differ.
func expectNewValues(t *testing.T, mode func(*Config), files, modules map[string]string) {
	t.Helper()
	files["p/__init__.py"] = ""
	files["site-packages/empty.py"] = ""
	for name, code := range modules {
		files["p/"+name+".py"] = valueModule(code)
	}
	dir := source(t, files)
	e := newEngine(t, func(c *Config) {
		mode(c)
		c.Path = []string{dir, dir + "/site-packages"}
		c.Modules = []string{"p"}
	})
	for name := range modules {
		var results []string
		for _, secret := range []string{"one", "two"} {
			h := e.start(protocol.Job{Module: "p." + name, Target: "t", Secrets: map[string]string{"DB_URL": secret}}).wait(t)
			if h.value == nil || len(h.logs) > 0 {
				t.Errorf("%s: %s, logged %q", name, h.summary(), h.logs)
			}
			results = append(results, string(h.value))
		}
		if results[0] == results[1] {
			t.Errorf("%s: both calls returned %s", name, results[0])
		}
	}
}

func TestEachProcessGetsItsOwnImportValues(t *testing.T) {
	forEachMode(t, func(t *testing.T, mode func(*Config)) {
		expectNewValues(t, mode, map[string]string{
			"site-packages/library.py": "import datetime, os\ndef now(): return datetime.datetime.now()\n" +
				"def connect(): return os.getenv('DB_URL')\n",
			"config.py": "import os\nURL = os.getenv('DB_URL', 'dev')\n",
			"middle.py": "from config import URL\n",
			"stamps.py": "import time\ndef stamp():\n    return time.time_ns()\n",
			"cached.py": "import functools, uuid\n@functools.cache\ndef batch():\n    return uuid.uuid4()\n",
		}, map[string]string{
			"clock":     "from datetime import datetime\nVALUE = datetime.now()",
			"alias":     "from time import time_ns as clock\nVALUE = clock()",
			"default":   "import datetime\ndef f(until=datetime.datetime.now()):\n    return until\nVALUE = f()",
			"attribute": "import uuid\nclass Batch:\n    id = uuid.uuid4().hex\nVALUE = Batch.id",
			"factory": "import dataclasses as d, uuid\n@d.dataclass\nclass Batch:\n" +
				"    id: object = d.field(default_factory=uuid.uuid4)\nVALUE = Batch()",
			"token":    "import secrets\nVALUE = secrets.token_hex(8)",
			"draw":     "import random\nVALUE = random.random()",
			"secret":   "import os\nVALUE = os.environ.get('DB_URL', 'dev')",
			"listing":  "import os\nVALUE = {k.lower(): v for k, v in os.environ.items()}.get('db_url')",
			"helper":   "from middle import URL as VALUE",
			"helper2":  "import middle\nVALUE = middle.URL",
			"computed": "import importlib\nVALUE = importlib.import_module('con' + 'fig').URL",
			"relative": "from . import clock\nVALUE = clock.VALUE",
			"function": "import stamps\nVALUE = stamps.stamp()",
			"library":  "import library\nVALUE = library.now()",
			"client":   "import library\nVALUE = library.connect()",
			"cached1":  "import cached\nVALUE = cached.batch()",
			"cached2":  "import cached\nVALUE = cached.batch()",
		})
	})
}

func TestImportValuesOfLibraries(t *testing.T) {
	t.Parallel()
	requirePackages(t, "pandas, pydantic")
	expectNewValues(t, func(c *Config) { c.Executor = modePreloaded }, map[string]string{}, map[string]string{
		"method": "import pandas as pd\nVALUE = pd.Timestamp.now()",
		"text":   "import pandas as pd\nVALUE = pd.to_datetime('now')",
		"day":    "import numpy, time\nnumpy.datetime64('today')\nVALUE = time.monotonic()",
		"model": "import pydantic, uuid\nclass Batch(pydantic.BaseModel):\n" +
			"    id: object = pydantic.Field(default_factory=uuid.uuid4)\nVALUE = Batch()",
	})
}

func TestSetupReadsDeclaredSecret(t *testing.T) {
	forEachMode(t, func(t *testing.T, mode func(*Config)) {
		expectNewValues(t, mode, map[string]string{
			"pyproject.toml": "[tool.coflux]\nsetup = 'settings:setup'\n",
			"settings.py":    "import os\ndef setup():\n    global URL\n    URL = os.getenv('DB_URL')\n",
		}, map[string]string{"m": "from settings import URL as VALUE"})
	})
}

// A process runs only the modules that it must, and the others keep the order of a script.
func TestImportValuesKeepOtherModulesPreloaded(t *testing.T) {
	t.Parallel()
	if !canFork {
		t.Skip("needs a fork server")
	}
	const library = "import os\nPID = eval('os.getpid()')\nMODE = os.getenv('MODE')\n"
	const report = "\nclass Report:\n    def __str__(self):\n        return str([lib.PID != os.getpid(), lib.MODE])\n" +
		"VALUE = Report()"
	cases := map[string]struct{ code, want string }{
		"library": {"import time\nNOW = time.time()\nimport lib_a as lib", "[True, None]"},
		"helper":  {"import time, helper_a as lib\nNOW = time.time()", "[True, None]"},
		"literal": {
			"import time\nos.environ['MODE'] = 'x'\nimport lib_b as lib\nNOW = time.time()",
			"[True, 'x']",
		},
		"computed": {
			"import time\nos.environ['SIZE'] = str(7)\nimport lib_c as lib\nNOW = time.time()",
			"[False, '7']",
		},
		"effect": {"import time\nos.environ['MODE'] = 'y'\nimport helper_b as lib\nNOW = time.time()", "[False, 'y']"},
		"stable": {"class lib:\n    PID = eval('os.getpid()')\n    MODE = None", "[True, None]"},
		"unrelated": {
			"import datetime, logging, time, lib_d\nclass lib:\n    PID = eval('os.getpid()')\n    MODE = None\n" +
				"os.getenv('NO_SECRET'), time.strftime('%Y', time.gmtime(0)), time.monotonic(), lib_d.connect()\n" +
				"class Formatter(logging.Formatter):\n    def format(self, record): return str(time.time())\n" +
				"log = logging.Logger('x')\nlog.addHandler(logging.StreamHandler())\n" +
				"log.handlers[0].setFormatter(Formatter())\nlog.error('imported')",
			"[True, None]",
		},
		"timed": {
			"import time\nSTART = time.time()\nclass lib:\n    PID = eval('os.getpid()')\n    MODE = None\n" +
				"print(f'loaded in {time.time() - START:.1f} s')",
			"[True, None]",
		},
	}
	libraries := source(t, map[string]string{
		"site-packages/lib_a.py": library, "site-packages/lib_b.py": library,
		"site-packages/lib_d.py": "import time, uuid\nLOADED = time.time()\ndef connect(): return uuid.uuid4()\n",
		"site-packages/lib_c.py": strings.Replace(library, "'MODE'", "'SIZE'", 1),
	})
	files := map[string]string{"p/__init__.py": "", "helper_a.py": library, "helper_b.py": library}
	for name, c := range cases {
		files["p/"+name+".py"] = valueModule("import os\n" + c.code + report + "\nos.environ.pop('MODE', None)")
	}
	dir := source(t, files)
	e := newEngine(t, func(c *Config) {
		c.Executor = modePreloaded
		c.Path = []string{dir, libraries + "/site-packages"}
		c.Modules = []string{"p"}
	})
	for name, c := range cases {
		if h := e.start(protocol.Job{Module: "p." + name, Target: "t"}).wait(t); !strings.Contains(string(h.value), c.want) {
			t.Errorf("%s: %s, want %s", name, h.summary(), c.want)
		}
	}
}

// The workflow that starts a run holds the lock of the import, for its tasks too.
func TestImportLockBelongsToTheRun(t *testing.T) {
	forEachMode(t, func(t *testing.T, mode func(*Config)) {
		dir := source(t, map[string]string{"m.py": `
import fcntl, coflux
lock = open(__file__ + ".lock", "a")
fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)

@coflux.task
def t():
    return 1
`})
		e := newEngine(t, func(c *Config) {
			mode(c)
			c.Path = []string{dir}
			c.Modules = []string{"m"}
		}).mustDiscover()
		root := protocol.Job{VisibleID: "R:1:1", FromClient: true, Module: "m", Target: "t"}
		e.expect(root, "1")
		otherRun, err := os.Open(dir + "/m.py.lock")
		if err != nil {
			t.Fatal(err)
		}
		defer otherRun.Close()
		if err := unix.Flock(int(otherRun.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
			t.Fatalf("the lock is held between runs: %v", err)
		}
		e.expect(protocol.Job{VisibleID: "R:2:1", Module: "m", Target: "t"}, "1")
		if h := e.start(root).wait(t); !strings.Contains(h.summary(), "BlockingIOError") {
			t.Errorf("a second run got %s", h.summary())
		}
	})
}

func TestImportIsRepeatedAfterItsFileHasChanged(t *testing.T) {
	t.Parallel()
	rates := source(t, map[string]string{"rates.txt": ""}) + "/rates.txt"
	dir := source(t, map[string]string{"a.py": valueModule("VALUE = open('" + rates + "').read()")})
	e := newEngine(t, func(c *Config) {
		c.Executor = modePreloaded
		c.Path = []string{dir}
		c.Modules = []string{"a"}
	})
	for _, rate := range []string{"1", "22", "333"} {
		if err := os.WriteFile(rates, []byte(rate), 0o600); err != nil {
			t.Fatal(err)
		}
		if h := e.start(protocol.Job{Module: "a", Target: "t"}).wait(t); string(h.value) != `"`+rate+`"` {
			t.Errorf("the file has %s: %s", rate, h.summary())
		}
	}
}

func TestImportGivesTasksItsDecimalContext(t *testing.T) {
	forEachMode(t, func(t *testing.T, mode func(*Config)) {
		const code = "import coflux, decimal\ndecimal.getcontext().prec = 3\n" +
			"@coflux.task\ndef t(): return decimal.getcontext().prec\n"
		dir := source(t, map[string]string{"a.py": code})
		e := newEngine(t, func(c *Config) {
			mode(c)
			c.Path = []string{dir}
			c.Modules = []string{"a"}
		})
		if h := e.start(protocol.Job{Module: "a", Target: "t"}).wait(t); string(h.value) != "3" {
			t.Error(h.summary())
		}
	})
}
